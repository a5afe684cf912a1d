import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { SeededRandom } from '../support/base/seeded-random.ts';
import { bugs, seamsWith } from './bugs/index.ts';
import { defaultPlan, drawScenario, planOf, unmixed } from './plan/index.ts';
import { runScenario } from './run.ts';
import { type Seams, untouched } from './world/seams.ts';

/** Short, so that the whole room is tested in seconds; `npm run sim` plays long ones. */
const plan = { ...unmixed(defaultPlan), turmoilMs: 15_000 };

test('a seed gives the same trace, byte for byte, also from its scenario written down as a plan', async () => {
  const scenario = drawScenario(plan, 1);
  const written = drawScenario(planOf(scenario), 1);
  expect(written.events).toEqual(scenario.events);
  const first = await runScenario({ scenario });
  expect(first).toMatchObject({ failure: undefined, isAborted: false });
  expect(first.settledMs).toBeDefined();
  expect(first.events).toBeGreaterThan(1_000);
  const again = await runScenario({ scenario: written });
  expect([again.digest, again.events]).toEqual([first.digest, first.events]);
});

test.each([2, 3])('nothing breaks in seed %i, and the cluster comes to what its specs say', async (seed) => {
  const { failure, settledMs } = await runScenario({ scenario: drawScenario(plan, seed) });
  expect(failure).toBeUndefined();
  expect(settledMs).toBeDefined();
});

// Found by the simulator, seed 4443: the invariant took what the reaper must keep for too much.
test('a roll-out that is resumed, and fails again, leaves a history within its limit', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(unmixed(defaultPlan), 4443) });
  expect(failure).toBeUndefined();
});

// Found by the simulator: the invariant missed that the daemon had been back.
test.each([
  [952, 250_000],
  [1873, 125_000],
])('a node that loses its power again within a second of its return has its time anew: seed %i', async (seed, untilMs) => {
  const { failure } = await runScenario({ scenario: drawScenario(defaultPlan, seed), untilMs });
  expect(failure).toBeUndefined();
});

// Found by the simulator, seed 2546: the invariant took the task that leaves for the one that stays.
test('a task waits on its drained node for a replacement also when the spec of that one is rolled back', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(defaultPlan, 2546), untilMs: 100_000 });
  expect(failure).toBeUndefined();
});

// Found by the simulator, seed 9630: fifteen looks in a row never found all news arrived.
test('a cluster converges beside a service with a published port that fails four times a second', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(defaultPlan, 9630) });
  expect(failure).toBeUndefined();
});

// No fault of an ordered connection leads to it: what is lost there ends the session.
test.each([2, 3])('parts of complete sets that are lost are asked for again: seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  let lost = 0;
  const seams: Seams = {
    ...untouched,
    toAgent: (message) => {
      const isLater = message.kind === 'assignments' && (message.assignments.part?.number ?? 1) > 1;
      const isLost = isLater && random.below(4) === 0;
      if (isLost) lost++;
      return isLost ? undefined : message;
    },
  };
  const { failure, counts } = await runScenario({ scenario: drawScenario(plan, seed), seams });
  expect(failure).toBeUndefined();
  expect(counts.get('message needComplete')).toBeGreaterThan(0);
  expect(counts.get('message needComplete')).toBeLessThanOrEqual(lost);
});

test('nothing of a run stays in memory once it is over: one process plays thousands', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = runInNewContext('gc');
  // In seed 3 a registry stays silent when a machine dies.
  const play = async (seed: number) => {
    // Every part of a run's world knows the seams.
    const seams: Seams = { ...untouched };
    await runScenario({ scenario: drawScenario(plan, seed), seams });
    return new WeakRef(seams);
  };
  const seams = await play(3);
  await play(1);
  await new Promise((resolve) => setImmediate(resolve));
  collectGarbage();
  expect(seams.deref()).toBeUndefined();
});

test('a run that is aborted ends and says so', async () => {
  const result = await runScenario({ scenario: drawScenario(plan, 1), signal: AbortSignal.abort() });
  expect(result).toMatchObject({ isAborted: true, failure: undefined });
});

test('a run may end before its time, and says nothing of what follows', async () => {
  const result = await runScenario({ scenario: drawScenario(plan, 1), untilMs: 5_000 });
  expect(result).toMatchObject({ isAborted: false, failure: undefined, settledMs: undefined });
  expect(Math.round(result.virtualMs / 1_000)).toBe(5);
});

test('bugs have names of their own', () => {
  expect(new Set(bugs.map(({ name }) => name)).size).toBe(bugs.length);
});

test.each([
  ['silent-states', 'states-go-forward'],
  ['double-replacement', 'one-task-per-slot'],
])('the bug %s breaks %s', async (name, invariant) => {
  const bug = bugs.find((one) => one.name === name);
  let broken: string | undefined;
  for (let seed = 1; seed <= 10 && bug !== undefined && broken === undefined; seed++)
    broken = (await runScenario({ scenario: drawScenario(plan, seed), seams: seamsWith(bug, seed) })).failure
      ?.invariant;
  expect(broken).toBe(invariant);
});
