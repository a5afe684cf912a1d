import { describe, expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import { dataPlan } from './plan/named-plans.ts';
import { runScenario } from './run.ts';
import { searchSeeds } from './seed-search.ts';
import { failedRelease, lifeOfStandby, operationUnderFault, poolOperationUnderFault } from './workload/data.ts';

const faults = [
  { kind: 'crash', node: 'leader', forMs: 2_000 },
  { kind: 'powerLoss', node: 'worker1', forMs: 2_000 },
] as const;

// The plan `data` mixes the same operations with random faults, but a given seed may not complete each of them.
describe.each([
  ['node', 'move'],
  ['snapshot', 'restore'],
  ['dump', 'load'],
  ['upload', 'import'],
] as const)('an operation whose source is a %s', (source, action) => {
  test.each(faults)('keeps all invariants, and can complete after a $kind of $node', async (fault) => {
    await searchSeeds('the operation completes', async (seed) => {
      const events = operationUnderFault(action, fault, 700 * seed);
      const workload = { everyMs: 1_000_000, services: 0 };
      const plan = { ...dataPlan, faultPhaseMs: 70_000, workload, faults: [], events };
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
      expect(failure).toBeUndefined();
      const started = counts.get(`branch operation from ${source} staging`) ?? 0;
      return started > 0 && counts.get(`branch operation from ${source} complete`) === started;
    });
  });
});

describe.each([
  ['conversion', 'convert', 2],
  ['node', 'move', 2],
  ['local-snapshot', 'rewind', 1],
] as const)('an operation in the pool whose source is a %s', (source, action, count) => {
  test.each(faults)('keeps all invariants with a $kind of $node at any time', async (fault) => {
    let completed = 0;
    for (const seed of [1, 2, 4, 7]) {
      const events = poolOperationUnderFault(action, fault, 900 * seed);
      const workload = { everyMs: 1_000_000, services: 0 };
      const plan = { ...dataPlan, faultPhaseMs: 90_000, workload, faults: [], events };
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
      expect(failure).toBeUndefined();
      if (counts.get(`branch operation from ${source} complete`) === count) completed++;
    }
    expect(completed).toBeGreaterThan(0);
  });
});

test.each(faults)('a failed release returns with all acknowledged entries after a $kind of $node', async (fault) => {
  await searchSeeds('both the automatic and the manual rollback restore the data', async (seed) => {
    const workload = { everyMs: 1_000_000, services: 0 };
    // The run outlasts the time within which all holds must end.
    const plan = { ...dataPlan, faultPhaseMs: 300_000, workload, faults: [], events: failedRelease(fault, 700 * seed) };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
    expect(failure).toBeUndefined();
    return counts.get('branch operation from local-snapshot complete') === 2;
  });
});

test.each(faults)(
  'a standby follows moves and a restore, and ends with its label, after a $kind of $node',
  async (fault) => {
    await searchSeeds('the standby gets each generation', async (seed) => {
      const workload = { everyMs: 1_000_000, services: 0 };
      // The run outlasts the time within which all holds must end.
      const plan = { ...dataPlan, faultPhaseMs: 340_000, workload, faults: [], events: lifeOfStandby(fault) };
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
      expect(failure).toBeUndefined();
      return (
        counts.has('branch standby got a new generation') && counts.has('branch operation from local-snapshot complete')
      );
    });
  },
);
