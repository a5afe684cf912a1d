import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { settle } from '../../test/support/replication/fixtures.ts';
import { storeError } from '../store/index.ts';
import { LeaderContact } from './leader-contact.ts';
import { UptimeClock } from './uptime-clock.ts';

function setup() {
  const clock = new ManualClock();
  const uptime = new UptimeClock(clock);
  const events: string[] = [];
  let respond: () => Promise<void> = () => Promise.resolve();
  const contact = new LeaderContact({
    log: { readBarrier: () => respond() },
    clock,
    uptimeNow: () => uptime.now(),
    onEstablished: () => events.push('established'),
    onLost: () => events.push('lost'),
  });
  const advance = async (ms: number) => {
    for (let elapsed = 0; elapsed < ms; elapsed += 500) {
      clock.advance(500);
      await settle(1);
    }
  };
  return { contact, events, advance, respondWith: (next: () => Promise<void>) => (respond = next) };
}

test('loses contact after 5 s without a leader response and regains it with the next one', async () => {
  const { contact, events, advance, respondWith } = setup();
  await contact.start();
  expect(events).toEqual(['established']);
  respondWith(() => Promise.reject(storeError('no-leader')));
  await advance(4_500);
  expect(contact.isEstablished).toBe(true);
  await advance(500);
  expect(events).toEqual(['established', 'lost']);
  respondWith(() => Promise.resolve());
  await advance(1_000);
  expect(events).toEqual(['established', 'lost', 'established']);
  contact.stop();
});

test('does not establish contact from a response that arrives too late', async () => {
  const { contact, events, advance, respondWith } = setup();
  const slow = Promise.withResolvers<void>();
  respondWith(() => slow.promise);
  const started = contact.start();
  await advance(6_000);
  respondWith(() => Promise.reject(storeError('no-leader')));
  slow.resolve();
  await started;
  await advance(2_000);
  expect(events).toEqual([]);
  contact.stop();
});

test('counts a process suspension as only one second of uptime', () => {
  let now = 0;
  const uptime = new UptimeClock({ now: () => now, after: () => () => undefined });
  now += 400;
  expect(uptime.now()).toBe(400);
  now += 20_000;
  expect(uptime.now()).toBe(1_400);
});
