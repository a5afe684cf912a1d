import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { clusterObject } from '../../test/support/store/fixtures.ts';
import { StoreClock } from './store-clock.ts';

const DAY_MS = 24 * 3_600_000;
const START = 1_000 * DAY_MS;

function setUp(errorMs: number) {
  const state = { errorMs, offsetMs: 0 };
  const timers = new ManualClock(START);
  const clock = Object.assign(timers, { wall: () => timers.now() + state.errorMs });
  const cluster = clusterObject();
  const storeClock = new StoreClock(clock, {
    storeTime: START,
    cluster: () => ({ ...cluster, Internal: { ...cluster.Internal, ClockOffsetMs: state.offsetMs } }),
  });
  const lead = () => storeClock.start((offsetMs) => Object.assign(state, { offsetMs }));
  return { state, clock, storeClock, lead };
}

test.each([-3, 3, 4_000])('keeps its speed and corrects timestamps after a boot that was %i days off', (days) => {
  const { state, clock, storeClock, lead } = setUp(days * DAY_MS);
  lead();
  const before = storeClock.now();
  clock.advance(5_000);
  state.errorMs = 0;
  clock.advance(10_000);
  expect(storeClock.now() - before).toBe(15_000);
  expect(storeClock.now() + state.offsetMs).toBe(clock.wall());
});

test.each([-3, 3])('continues the time of the previous leader if the new one is %i days off', (days) => {
  const { clock, storeClock, lead } = setUp(days * DAY_MS);
  storeClock.onApplied(true);
  clock.advance(60_000);
  lead();
  expect(storeClock.now()).toBe(START + 60_000);
});

test.each([
  [200, 200],
  [400, 0],
])('counts a downtime of %i days as %i days', (days, counted) => {
  const { storeClock, lead } = setUp(days * DAY_MS);
  storeClock.onApplied(false);
  lead();
  expect(storeClock.now()).toBe(START + counted * DAY_MS);
});

test('corrects drift without a write', () => {
  const { state, clock, storeClock, lead } = setUp(-500);
  lead();
  clock.advance(60_000);
  expect([storeClock.now(), state.offsetMs]).toEqual([clock.wall(), 0]);
});
