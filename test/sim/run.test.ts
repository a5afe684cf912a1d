import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { SeededRandom } from '../support/base/seeded-random.ts';
import { bugs, seamsWith } from './bugs/index.ts';
import { defaultPlan, generateScenario, scenarioToPlan, withoutMixes } from './plan/index.ts';
import { runScenario } from './run.ts';
import { defaultSeams, type Seams } from './world/seams.ts';

/** A short plan, so that these tests finish in seconds. `npm run sim` runs longer ones. */
const plan = { ...withoutMixes(defaultPlan), faultPhaseMs: 15_000 };

test('produces an identical trace for the same seed, including from a scenario exported as a plan', async () => {
  const scenario = generateScenario(plan, 1);
  const exported = generateScenario(scenarioToPlan(scenario), 1);
  expect(exported.events).toEqual(scenario.events);
  const first = await runScenario({ scenario });
  expect(first).toMatchObject({ failure: undefined, isAborted: false });
  expect(first.settledMs).toBeDefined();
  expect(first.events).toBeGreaterThan(1_000);
  const replayed = await runScenario({ scenario: exported });
  expect([replayed.digest, replayed.events]).toEqual([first.digest, first.events]);
});

test.each([2, 3])('holds all invariants and converges with seed %i', async (seed) => {
  const { failure, settledMs } = await runScenario({ scenario: generateScenario(plan, seed) });
  expect(failure).toBeUndefined();
  expect(settledMs).toBeDefined();
});

// Regression test for seed 4443: the invariant counted tasks that the reaper must retain as excess history.
test('keeps task history within the limit when a resumed update fails again', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(withoutMixes(defaultPlan), 4443) });
  expect(failure).toBeUndefined();
});

// Regression test: the invariant missed that the daemon had briefly come back.
test.each([
  [952, 250_000],
  [1873, 125_000],
])('restarts the node timeout when a node loses power again within a second of booting: seed %i', async (seed, untilMs) => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, seed), untilMs });
  expect(failure).toBeUndefined();
});

// Regression test for seed 2546: the invariant confused the outgoing task with its replacement.
test("keeps a task on a drained node until it is replaced, even if the replacement's spec is rolled back", async () => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, 2546), untilMs: 100_000 });
  expect(failure).toBeUndefined();
});

// Regression test for seed 9630: an update was always in flight during one of 15 consecutive convergence checks.
test('converges while a service with a published port fails four times a second', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, 9630) });
  expect(failure).toBeUndefined();
});

/** The losses must end, because the invariants do not count them as a fault and keep their deadlines. */
const MAX_LOST_CHUNKS = 4;

// Network faults cannot cause this, because a lost message on an ordered connection ends the session.
test.each([1, 3])('requests the full assignment set again when a chunk is lost: seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  let lost = 0;
  const seams: Seams = {
    ...defaultSeams,
    toAgent: (message) => {
      const isLaterChunk = message.kind === 'assignments' && (message.assignments.chunk?.number ?? 1) > 1;
      const isLost = isLaterChunk && lost < MAX_LOST_CHUNKS && random.below(4) === 0;
      if (isLost) lost++;
      return isLost ? undefined : message;
    },
  };
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed), seams });
  expect(failure).toBeUndefined();
  expect(counts.get('message needComplete')).toBeGreaterThan(0);
  expect(counts.get('message needComplete')).toBeLessThanOrEqual(lost);
});

test('releases all memory of a finished run, so that one process can run thousands', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = runInNewContext('gc');
  // In seed 3, a registry request is still hanging when a host dies.
  const runSeed = async (seed: number) => {
    // Every component of the simulated world references the seams, so a leak of any component retains them.
    const seams: Seams = { ...defaultSeams };
    await runScenario({ scenario: generateScenario(plan, seed), seams });
    return new WeakRef(seams);
  };
  const seams = await runSeed(3);
  await runSeed(1);
  await new Promise((resolve) => setImmediate(resolve));
  collectGarbage();
  expect(seams.deref()).toBeUndefined();
});

test('stops an aborted run and reports it as aborted', async () => {
  const result = await runScenario({ scenario: generateScenario(plan, 1), signal: AbortSignal.abort() });
  expect(result).toMatchObject({ isAborted: true, failure: undefined });
});

test('stops at untilMs without checking convergence', async () => {
  const result = await runScenario({ scenario: generateScenario(plan, 1), untilMs: 5_000 });
  expect(result).toMatchObject({ isAborted: false, failure: undefined, settledMs: undefined });
  expect(Math.round(result.virtualMs / 1_000)).toBe(5);
});

test('gives every injected bug a unique name', () => {
  expect(new Set(bugs.map(({ name }) => name)).size).toBe(bugs.length);
});

test.each([
  ['missing-status-message', 'states-are-monotonic'],
  ['double-replacement', 'one-task-per-slot'],
])('detects the injected bug %s with the invariant %s', async (name, invariant) => {
  const bug = bugs.find((candidate) => candidate.name === name);
  let violated: string | undefined;
  for (let seed = 1; seed <= 10 && bug !== undefined && violated === undefined; seed++)
    violated = (await runScenario({ scenario: generateScenario(plan, seed), seams: seamsWith(bug, seed) })).failure
      ?.invariant;
  expect(violated).toBe(invariant);
});
