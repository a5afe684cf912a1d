import { beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { EngineInfo } from '../../../api/index.ts';
import { EngineFacts, PATIENCE_MS } from './engine-info.ts';

const START = Date.UTC(2026, 0, 1);
const first: EngineInfo = { Name: 'hive', NCPU: 4, Containers: 1, Warnings: ['WARNING: No swap limit support'] };
const never = new AbortController().signal;
let clock: ManualClock;
let questions: PromiseWithResolvers<EngineInfo>[];
let facts: EngineFacts;

beforeEach(() => {
  clock = new ManualClock(START);
  questions = [];
  const ask = () => {
    const question = Promise.withResolvers<EngineInfo>();
    questions.push(question);
    return question.promise;
  };
  facts = new EngineFacts(first, { clock, ask, hang: (ms) => new Error(`the engine hangs (${ms} ms).`) });
});

const warningsOf = async (info: Promise<EngineInfo>) => (await info).Warnings ?? [];

test('an engine that answers is shown as it is, each time', async () => {
  for (const Containers of [2, 3]) {
    const info = facts.current(never);
    questions.at(-1)?.resolve({ Name: 'hive', Containers });
    expect(await info).toEqual({ Name: 'hive', Containers });
  }
  expect(clock.nextAlarm()).toBeUndefined();
});

test('of one that hangs is shown what it said last, with a warning, in bounded time', async () => {
  const known = facts.current(never);
  questions[0]?.resolve({ ...first, Containers: 7 });
  await known;
  clock.advance(60_000);
  const info = facts.current(never);
  clock.advance(PATIENCE_MS);
  const { Warnings, ...rest } = await info;
  expect(rest).toEqual({ Name: 'hive', NCPU: 4, Containers: 7, SystemTime: '2026-01-01T00:01:02.000Z' });
  expect(Warnings).toEqual([
    'WARNING: the engine hangs (2000 ms). What is shown of the engine is what it said at 2026-01-01T00:00:00.000Z.',
    'WARNING: No swap limit support',
  ]);
});

test('who asks while it hangs waits no longer than since it was asked', async () => {
  const info = facts.current(never);
  clock.advance(PATIENCE_MS - 500);
  const second = facts.current(never);
  clock.advance(500);
  expect(await warningsOf(info)).toHaveLength(2);
  expect(await warningsOf(second)).toHaveLength(2);
  const third = facts.current(never);
  clock.advance(0);
  expect(await warningsOf(third)).toHaveLength(2);
  expect(questions).toHaveLength(1);
});

test('one that answers late is believed, and asked again', async () => {
  const info = facts.current(never);
  clock.advance(PATIENCE_MS);
  await info;
  questions[0]?.resolve({ Name: 'hive', Containers: 8 });
  await questions[0]?.promise;
  const again = facts.current(never);
  expect(questions).toHaveLength(2);
  clock.advance(PATIENCE_MS);
  expect(await again).toMatchObject({ Containers: 8 });
});

test('one that is away is said at once, and asked again by the next', async () => {
  for (const at of [0, 1]) {
    const info = facts.current(never);
    questions[at]?.reject(new Error('nobody serves it.'));
    expect((await warningsOf(info))[0]).toMatch(/^WARNING: nobody serves it\. What is shown/);
  }
  expect(clock.nextAlarm()).toBeUndefined();
});

test('a caller that gives up gets its own reason', async () => {
  const stop = new AbortController();
  const info = facts.current(stop.signal);
  stop.abort(new Error('went away'));
  await expect(info).rejects.toThrow('went away');
  await expect(facts.current(stop.signal)).rejects.toThrow('went away');
});
