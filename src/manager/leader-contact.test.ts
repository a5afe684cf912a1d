import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { settle } from '../../test/support/replication/fixtures.ts';
import { storeError } from '../store/index.ts';
import { LeaderContact } from './leader-contact.ts';
import { AwakeTime } from './uptime-clock.ts';

function contact() {
  const clock = new ManualClock();
  const awake = new AwakeTime(clock);
  const heard: string[] = [];
  let answer: () => Promise<void> = () => Promise.resolve();
  const made = new LeaderContact({
    log: { readBarrier: () => answer() },
    clock,
    awakeNow: () => awake.now(),
    onMade: () => heard.push('made'),
    onLost: () => heard.push('lost'),
  });
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 500) {
      clock.advance(500);
      await settle(1);
    }
  };
  return { made, heard, pass, answerWith: (next: () => Promise<void>) => (answer = next) };
}

test('a manager without an answer of a leader for 5 s has no contact, and has it again with the next answer', async () => {
  const { made, heard, pass, answerWith } = contact();
  await made.begin();
  expect(heard).toEqual(['made']);
  answerWith(() => Promise.reject(storeError('no-leader')));
  await pass(4_500);
  expect(made.isMade).toBe(true);
  await pass(500);
  expect(heard).toEqual(['made', 'lost']);
  answerWith(() => Promise.resolve());
  await pass(1_000);
  expect(heard).toEqual(['made', 'lost', 'made']);
  made.stop();
});

test('an answer that took long says nothing of now', async () => {
  const { made, heard, pass, answerWith } = contact();
  const slow = Promise.withResolvers<void>();
  answerWith(() => slow.promise);
  const begun = made.begin();
  await pass(6_000);
  answerWith(() => Promise.reject(storeError('no-leader')));
  slow.resolve();
  await begun;
  await pass(2_000);
  expect(heard).toEqual([]);
  made.stop();
});

test('time in which the process stood still counts for a moment', () => {
  let now = 0;
  const awake = new AwakeTime({ now: () => now, after: () => () => undefined });
  now += 400;
  expect(awake.now()).toBe(400);
  now += 20_000;
  expect(awake.now()).toBe(1_400);
});
