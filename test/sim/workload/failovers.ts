/** Scripted failures of a database that has a standby. */
import { failoverPlan } from '../plan/named-plans.ts';
import type { Plan, ScenarioEvent } from '../plan/plan.ts';
import { imageReference } from '../world/images.ts';
import type { Seams } from '../world/seams.ts';
import { deploymentWith, deploymentWithJob, overlappingRelease } from './data.ts';

type Fault = NonNullable<ScenarioEvent['fault']>;
type Loss = 'powerLoss' | 'partition' | 'crash' | 'pause' | 'restart' | 'shutdown';

/** By this time, the database runs on `worker1`, and its standby on `worker2` is current. */
export const READY_MS = 100_000;

/** Returns a plan with only these events, after the database has moved to `worker2` and then to `worker1`. */
export function afterSetUp(
  events: readonly ScenarioEvent[],
  failsOver = true,
  stack = deploymentWith({ hasStandby: true, failsOver, isOnWorkers: true }),
): Plan {
  const setUp: ScenarioEvent[] = [
    { atMs: 500, stack },
    // The first action sets the repository.
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 30_000, data: { kind: 'move', host: 'worker2', slot: 1 } },
    { atMs: 60_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
  ];
  const workload = { everyMs: 1_000_000, services: 0 };
  return {
    ...failoverPlan,
    name: 'scripted-failover',
    faultPhaseMs: 330_000,
    workload,
    faults: [],
    events: [...setUp, ...events],
  };
}

export const faultAfter = (delayMs: number, fault: Fault): ScenarioEvent => ({ atMs: READY_MS + delayMs, fault });
export const lossOfPrimary = (kind: Loss, delayMs = 0, forMs = 90_000): ScenarioEvent =>
  faultAfter(delayMs, { kind, node: 'worker1', forMs });

/** Keeps the standby from accepting any sync for some time. */
function fullStandby(durationMs: number): ScenarioEvent[] {
  return Array.from({ length: durationMs / 10_000 }, (_, at) => ({
    atMs: READY_MS + at * 10_000,
    data: { kind: 'fill', host: 'worker2', slot: 0 },
  }));
}

/** The primary fails after its standby has missed the syncs of 100 seconds. */
export const lossWithOldCopy: ScenarioEvent[] = [...fullStandby(100_000), lossOfPrimary('powerLoss', 100_000)];

/** The primary fails after a restore that has not reached the standby, whose copy is otherwise recent enough. */
export const lossAfterRestore: ScenarioEvent[] = [
  ...fullStandby(30_000),
  { atMs: READY_MS + 1_000, data: { kind: 'import', host: 'worker1', slot: 1 } },
  lossOfPrimary('powerLoss', 25_000),
];

/** The primary is back within its lease, with a disk that lacks the writes of 20 seconds. */
export const returnWithOlderDisk: ScenarioEvent[] = [
  faultAfter(0, { kind: 'diskImage', node: 'worker1' }),
  faultAfter(20_000, { kind: 'olderDisk', node: 'worker1', forMs: 10_000 }),
];

/** The cluster returns to its state from before a failover, of which the former primary has never heard. */
export function forgottenFailover(loss: 'powerLoss' | 'partition'): ScenarioEvent[] {
  return [
    faultAfter(-1_000, { kind: 'backup', node: 'leader' }),
    lossOfPrimary(loss, 0, 71_000),
    faultAfter(70_000, { kind: 'restore', node: 'leader', forMs: 5_000 }),
  ];
}

/** Keeps the leader from asking other nodes for newer data, as if the standby had yet to open its session. */
export const withoutForeignChecks: Seams['jobs'] = (jobs) =>
  jobs.map((job) => {
    if (job.name !== 'volume-checks') return job;
    return { ...job, perform: (input, ...rest) => job.perform({ ...(input as object), foreign: [] }, ...rest) };
  });

/** A scheduled job is using the volume from `READY_MS` on. */
export function activeJob(kind: 'short' | 'long', failsOver = true): ScenarioEvent {
  return {
    atMs: READY_MS - 15_000,
    stack: deploymentWithJob({ hasStandby: true, failsOver, isOnWorkers: true }, kind),
  };
}

/** The service starts first, and is released at `READY_MS`. Its old task is slow to stop, which makes the overlap longer. */
export function duringOverlap(events: readonly ScenarioEvent[]): Plan {
  const release = (image: string) => deploymentWith({ ...overlappingRelease(image), isOnWorkers: true });
  const update = { atMs: READY_MS, stack: release(imageReference('steady', 1)) };
  return afterSetUp([update, ...events], true, release(imageReference('stubborn', 0)));
}
