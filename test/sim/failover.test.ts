import { describe, expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import type { Plan, ScenarioEvent } from './plan/plan.ts';
import { runScenario } from './run.ts';
import { searchSeeds } from './seed-search.ts';
import {
  activeJob,
  afterSetUp,
  duringOverlap,
  faultAfter,
  forgottenFailover,
  lossAfterRestore,
  lossOfPrimary,
  lossWithOldCopy,
  READY_MS,
  returnWithOlderDisk,
  withoutForeignChecks,
} from './workload/failovers.ts';
import {
  deadDiskOfSlowDatabase,
  deploymentBeforeThirdManager,
  lateKillDuringPartition,
  OUTAGE_MS,
  QUIET_MS,
  restartsDuringPartition,
  scriptedOutage,
} from './workload/outages.ts';
import { defaultSeams } from './world/seams.ts';

/** Runs a plan under all invariants, and expects these numbers of promotions. */
async function expectFailovers(plan: Plan, { automatic = 0, manual = 0, handovers = 0, drains = 0 }): Promise<void> {
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
  expect(failure).toBeUndefined();
  expect(counts.has('branch move through the standby')).toBe(true);
  const branches = [
    'automatic failover',
    'manual failover',
    'move from a host that is shutting down',
    'drained task ran through the first pass',
  ];
  expect(branches.map((branch) => counts.get(`branch ${branch}`) ?? 0)).toEqual([automatic, manual, handovers, drains]);
}

const promoteAfter = (delayMs: number): ScenarioEvent => ({
  atMs: READY_MS + delayMs,
  command: 'volume move bank_db worker2 --accept-data-loss',
});

test.each(['powerLoss', 'partition'] as const)(
  'the standby takes over after a %s, also without the first leader',
  async (kind) => {
    const leaderCrash = faultAfter(39_000, { kind: 'crash', node: 'leader', forMs: 2_000 });
    await expectFailovers(afterSetUp([lossOfPrimary(kind), leaderCrash]), { automatic: 1 });
  },
);

describe('a job that uses the volume', () => {
  test.each(['short', 'long'] as const)('is fenced by a partition if its runs are %s', async (kind) => {
    await expectFailovers(afterSetUp([activeJob(kind), lossOfPrimary('partition', 21_000)]), { automatic: 1 });
  });

  test('does not complete on the old copy after a manual failover', async () => {
    const events = [activeJob('long', false), lossOfPrimary('partition', 21_000), promoteAfter(70_000)];
    await expectFailovers(afterSetUp(events, false), { manual: 1 });
  });
});

describe('a service that starts first', () => {
  test('runs both tasks on the node of its data', async () => {
    const { failure, counts } = await runScenario({ scenario: generateScenario(duringOverlap([]), 1) });
    expect(failure).toBeUndefined();
    expect(counts.get('branch tasks overlap')).toBe(1);
  });

  test.each([
    ['powerLoss', 1_000],
    ['partition', 300],
    ['partition', 1_000],
    ['partition', 5_000],
    ['partition', 30_000],
  ] as const)('fails over after a %s that begins %i ms into a release', async (kind, delayMs) => {
    await expectFailovers(duringOverlap([lossOfPrimary(kind, delayMs)]), { automatic: 1 });
  });

  test('hands over if its host shuts down during a release', async () => {
    await expectFailovers(duringOverlap([lossOfPrimary('shutdown', 1_000)]), { handovers: 1 });
  });
});

test('the former primary becomes the standby, and takes over in turn', async () => {
  const second = faultAfter(130_000, { kind: 'powerLoss', node: 'worker2', forMs: 80_000 });
  await expectFailovers(afterSetUp([lossOfPrimary('powerLoss'), second]), { automatic: 2 });
});

test('after a quick second failure, the service waits for the node with the newest data', async () => {
  const second = faultAfter(75_000, { kind: 'powerLoss', node: 'worker2', forMs: 100_000 });
  await expectFailovers(afterSetUp([lossOfPrimary('powerLoss'), second]), { automatic: 1 });
});

test('a primary that returns during the failover keeps its data', async () => {
  await searchSeeds('the failover is abandoned', async (seed) => {
    // The failover starts about 23 seconds after the power failure, and promotes the standby 8 seconds later.
    const events = [lossOfPrimary('powerLoss', 0, 25_000 + 500 * seed)];
    const { failure, counts } = await runScenario({ scenario: generateScenario(afterSetUp(events), seed) });
    expect(failure).toBeUndefined();
    return counts.has('branch operation from standby failed') && !counts.has('branch automatic failover');
  });
});

test.each(['crash', 'pause', 'restart'] as const)('no standby takes over after a %s of the daemon', async (kind) => {
  await expectFailovers(afterSetUp([lossOfPrimary(kind)]), {});
});

test('a host that shuts down hands over with nothing lost, also without the first leader', async () => {
  const leaderCrash = faultAfter(1_000, { kind: 'crash', node: 'leader', forMs: 2_000 });
  await expectFailovers(afterSetUp([lossOfPrimary('shutdown'), leaderCrash]), { handovers: 1 });
});

test('a drain sends its first pass while the service runs', async () => {
  const drain: ScenarioEvent = { atMs: READY_MS, request: { kind: 'availability', node: 'worker1', to: 'drain' } };
  await expectFailovers(afterSetUp([drain]), { drains: 1 });
});

test('the data stays if the standby shuts down too', async () => {
  await expectFailovers(afterSetUp([faultAfter(0, { kind: 'shutdown', node: 'allWorkers', forMs: 60_000 })]), {});
});

test('a standby gets no sync after a constraint has excluded it', async () => {
  // The database may run only on workers.
  const promotion: ScenarioEvent = { atMs: READY_MS, request: { kind: 'role', node: 'worker2', to: 'manager' } };
  await searchSeeds('the standby is excluded', async (seed) => {
    const { failure, counts } = await runScenario({ scenario: generateScenario(afterSetUp([promotion]), seed) });
    expect(failure).toBeUndefined();
    return counts.has('branch standby excluded');
  });
});

test('a copy from before a restore is not promoted', async () => {
  await expectFailovers(afterSetUp(lossAfterRestore), {});
});

test('only a user promotes a copy that is far behind', async () => {
  await expectFailovers(afterSetUp([...lossWithOldCopy, promoteAfter(170_000)]), { manual: 1 });
});

test('only a user promotes the copy of a service without a lease', async () => {
  await expectFailovers(afterSetUp([lossOfPrimary('partition'), promoteAfter(70_000)], false), { manual: 1 });
});

describe('a host that responds although its node is down', () => {
  const lock = faultAfter(0, { kind: 'lock', node: 'worker1', forMs: 90_000 });
  const rejoin = (after: 'leave' | 'wipe' | 'reboot', forMs: number) =>
    faultAfter(0, { kind: 'rejoin', node: 'worker1', after, forMs });

  test.each([8_000, 25_000])('fails over if it is locked after a power loss of %i ms', async (forMs) => {
    await expectFailovers(afterSetUp([lock, lossOfPrimary('powerLoss', 0, forMs)]), { automatic: 1 });
  });

  test('does not fail over if it is locked while its tasks run', async () => {
    await expectFailovers(
      afterSetUp([lock, lossOfPrimary('partition', 0, 8_000), lossOfPrimary('crash', 1_000, 1_000)]),
      {},
    );
  });

  test.each([
    ['leave', 5_000],
    ['leave', 90_000],
    ['reboot', 5_000],
    ['reboot', 22_000],
  ] as const)('fails over after a %s, if it joins again after %i ms', async (after, forMs) => {
    await expectFailovers(afterSetUp([rejoin(after, forMs)]), { automatic: 1 });
  });

  test('does not fail over if it has joined again while its old tasks run', async () => {
    const { failure, counts } = await runScenario({
      scenario: generateScenario(afterSetUp([rejoin('wipe', 5_000)]), 1),
    });
    expect(counts.has('branch operation from standby failed')).toBe(true);
    expect(counts.has('branch automatic failover')).toBe(false);
    // Only a user can stop the old task.
    expect(failure?.invariant).toBe('no-stuck-task');
  });
});

describe('a failure that is not a dead machine', () => {
  /** Runs a plan under all invariants, and expects that it reaches a branch once. */
  async function expectBranch(plan: Plan, branch: string): Promise<void> {
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
    expect(failure).toBeUndefined();
    expect(counts.get(`branch ${branch}`)).toBe(1);
  }
  const poolFault = (kind: 'poolDead' | 'poolReadOnly' | 'poolErrors', node: string, delayMs = 0): ScenarioEvent => ({
    atMs: QUIET_MS + delayMs,
    fault: { kind, node, forMs: 2 * OUTAGE_MS - delayMs },
  });

  test('the standby takes over from a read-only pool', async () => {
    await expectBranch(scriptedOutage([poolFault('poolReadOnly', 'primary')]), 'promised failover after poolReadOnly');
  });

  test('the standby takes over from a dead disk whose node cannot report a stop', async () => {
    await expectBranch(deadDiskOfSlowDatabase(), 'promised failover after poolDead');
  });

  test('a pool with new errors hands over in a move', async () => {
    await expectBranch(scriptedOutage([poolFault('poolErrors', 'primary')]), 'move through the standby');
  });

  test('the successor of a standby with a dead pool takes over', async () => {
    const events = [poolFault('poolDead', 'standby'), poolFault('poolReadOnly', 'primary', OUTAGE_MS)];
    await expectBranch(scriptedOutage(events), 'promised failover after poolReadOnly');
  });

  test('the fencing delay covers a kill that is 7 seconds late', async () => {
    await expectBranch(lateKillDuringPartition(), 'automatic failover');
  });

  test.each([
    ['its label', undefined],
    ['the leader', deploymentBeforeThirdManager],
  ])('restarts during a partition do not extend a lease that a task has from %s', async (_origin, setUp) => {
    const plan = scriptedOutage(restartsDuringPartition(QUIET_MS, 'primary'), setUp);
    await expectBranch(plan, 'promised failover after partition');
  });
});

describe('a primary that returns with an older disk', () => {
  async function expectChoice(events: readonly ScenarioEvent[], choice: string): Promise<void> {
    await searchSeeds('the user chooses a copy', async (seed) => {
      const plan = afterSetUp([...returnWithOlderDisk, ...events]);
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
      expect(failure).toBeUndefined();
      expect(counts.has('branch automatic failover')).toBe(false);
      return counts.has(choice);
    });
  }

  test('starts no task, and does not fail over, until a user chooses the standby', async () => {
    await expectChoice([lossOfPrimary('powerLoss', 70_000, 60_000), promoteAfter(150_000)], 'branch manual failover');
  });

  test('continues if a user chooses its data', async () => {
    const reset: ScenarioEvent = { atMs: READY_MS + 100_000, data: { kind: 'reset', host: '', slot: 1 } };
    await expectChoice([reset], 'branch ruche volume reset succeeded');
  });

  test('never overwrites the copy of a standby that is silent at first', async () => {
    const silence = faultAfter(25_000, { kind: 'partition', node: 'worker2', forMs: 40_000 });
    await expectChoice([silence, promoteAfter(150_000)], 'branch diverged copy chosen');
  });
});

describe.each(['powerLoss', 'partition'] as const)('a failover after a %s that the cluster forgets', (loss) => {
  test('starts no task until a user has chosen the data', async () => {
    const choice: ScenarioEvent = { atMs: READY_MS + 110_000, command: 'volume reset bank_ledger1 --to worker2' };
    const plan = afterSetUp([...forgottenFailover(loss), choice]);
    // The first sync after the set-up can need a full stream, and nothing fails over until that has ended.
    await searchSeeds('the standby takes over', async (seed) => {
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
      expect(failure).toBeUndefined();
      expect(counts.get('branch ruche volume reset succeeded')).toBe(1);
      return counts.get('branch automatic failover') === 1;
    });
  });

  test('does not start a task that was assigned before the leader has noticed', async () => {
    const { failure, counts } = await runScenario({
      scenario: generateScenario(afterSetUp(forgottenFailover(loss)), 1),
      seams: { ...defaultSeams, jobs: withoutForeignChecks },
      untilMs: READY_MS + 130_000,
    });
    expect(failure).toBeUndefined();
    expect(counts.has('branch task assigned to older data')).toBe(true);
  });
});

test('a stack whose volumes were removed while a node was down comes back from the trash', async () => {
  const events: ScenarioEvent[] = [
    faultAfter(0, { kind: 'powerLoss', node: 'standby', forMs: 90_000 }),
    { atMs: READY_MS + 10_000, command: 'stack rm bank --volumes' },
    { atMs: READY_MS + 20_000, command: 'restore bank --from-trash' },
  ];
  const { failure, counts } = await runScenario({ scenario: generateScenario(afterSetUp(events), 1) });
  expect(failure).toBeUndefined();
  // A node with only a standby's copy does not hold up the removal.
  expect(counts.get('branch ruche stack rm succeeded')).toBe(1);
  expect(counts.get('branch volume of a removed stack restored')).toBe(1);
  expect(counts.get('branch ruche restore succeeded')).toBe(1);
});
