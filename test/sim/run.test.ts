// @slow

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { bugs, seamsWith } from './bugs/index.ts';
import { defaultPlan, generateScenario, scenarioToPlan, withoutMixes } from './plan/index.ts';
import { runScenario } from './run.ts';
import { searchSeeds } from './seed-search.ts';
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

// Network faults cannot cause this, because a lost message on an ordered connection ends the session.
test('requests the full assignment set again when a chunk is lost', async () => {
  const requests = await searchSeeds('an agent requests the full set', async (seed) => {
    // Only one chunk is lost, because the invariants do not count the loss as a fault and keep their deadlines.
    let hasLostChunk = false;
    const seams: Seams = {
      ...defaultSeams,
      toAgent: (message) => {
        const isLaterChunk = message.kind === 'assignments' && (message.assignments.chunk?.number ?? 1) > 1;
        if (!isLaterChunk || hasLostChunk) return message;
        hasLostChunk = true;
        return undefined;
      },
    };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed), seams });
    expect(failure, `seed ${seed}`).toBeUndefined();
    return hasLostChunk && counts.get('message needComplete');
  });
  expect(requests).toBe(1);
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
  const bug = bugs.find((candidate) => candidate.name === name) ?? expect.unreachable('no such bug');
  const violated = await searchSeeds('an invariant is violated', async (seed) => {
    const { failure } = await runScenario({ scenario: generateScenario(plan, seed), seams: seamsWith(bug, seed) });
    return failure?.invariant;
  });
  expect(violated).toBe(invariant);
});
