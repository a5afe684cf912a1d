import { expect } from 'vitest';
import { applyFault } from './faults/apply.ts';
import { defaultPlan, type Fault, type Plan } from './plan/index.ts';
import { drive, ms } from './virtual/index.ts';
import { defaultSeams } from './world/seams.ts';
import { World } from './world/world.ts';

/** Starts three managers and some workers, with the default heartbeat period. */
export async function startCluster(
  workers: number,
  seams = defaultSeams,
  cluster: Pick<Plan['cluster'], 'heartbeatMsPerNode'> = {},
) {
  const sizes = { managers: 3, workers, heartbeatMs: 1_000, snapshotEntries: 10_000 };
  const plan = {
    ...defaultPlan,
    cluster: { ...defaultPlan.cluster, ...sizes, ...cluster },
    workload: { ...defaultPlan.workload, services: 0 },
  };
  const world = new World({ scenario: { seed: 1, plan, events: [] }, seams });
  /** The host name of a node, for each time that it was marked as down. */
  const markedDown: (string | undefined)[] = [];
  world.observers.push({
    onCommit: ({ changes }) => {
      for (const { table, before, after } of changes)
        if (table === 'node' && after?.Status.State === 'down' && before?.Status.State !== 'down')
          markedDown.push(after.Description?.Hostname);
    },
  });
  const run = async (seconds: number, action: () => void = () => undefined) => {
    const end = world.timeline.now + ms(seconds * 1_000);
    world.timeline.after(0, action);
    await drive(world.timeline, {
      isDone: () => world.timeline.now >= end,
      onError: (error) => world.fail('no-uncaught-error', String(error)),
    });
    expect(world.failure).toBeUndefined();
  };
  const inject = (seconds: number, fault: Fault) => run(seconds, () => applyFault(world, fault));
  const sessionCounts = () => [...world.managers()].map(({ manager }) => manager.dispatcher.sessionCount);
  await run(10, () => world.startCluster());
  return { world, markedDown, run, inject, sessionCounts };
}
