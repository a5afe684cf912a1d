import {
  localVolumeMounts,
  MOVED_MESSAGE,
  restartPolicy,
  runningSince,
  type Task,
  type TaskId,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import { hasCapacityFor, isDesired, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/** The node notices the stall within 24 s, and the leader then waits for 10 s. Store time may run at half speed. */
const MOVED_WITHIN = ms(50_000);

/** Time after another fault until the node has a session and the cluster has a leader again. */
const RECOVERY_TIME = ms(20_000);

/** Checks that services converge while a node sends heartbeats but starts no containers, and that this harms no task. */
export const brokenNodesContained: Invariant = {
  name: 'broken-nodes-contained',
  description: 'a task that a live node cannot start moves to a node that has room, and a task that has run never does',
  observe: (world) => {
    const movableSince = new Map<TaskId, Micros>();
    return {
      onCommit: ({ changes }, view) => {
        for (const { table, before, after } of changes) {
          if (table !== 'task' || after?.Status.Message !== MOVED_MESSAGE) continue;
          if (before === undefined || before.Status.Message === MOVED_MESSAGE) continue;
          world.count('branch stuck task moved');
          if (runningSince(before) !== undefined || (before.Status.ContainerStatus?.PID ?? 0) > 0)
            world.fail('broken-nodes-contained', `a condition stopped the running task of ${slotName(view, after)}`);
        }
      },
      onTick: (view) => {
        const broken = [...world.hosts.values()].filter(({ startGate }) => startGate.isClosed);
        const earlier = new Map(movableSince);
        movableSince.clear();
        if (view === undefined) return;
        for (const host of broken)
          for (const task of view.tasksOfNode(host.nodeId)) {
            if (!isMovable(view, task)) continue;
            const since = earlier.get(task.ID) ?? world.timeline.now;
            movableSince.set(task.ID, since);
            if (world.timeline.now - Math.max(since, undisturbedSince(world, host)) > MOVED_WITHIN)
              world.fail('broken-nodes-contained', `${slotName(view, task)} still waits for ${host.name} to start it`);
          }
      },
    };
  },
};

/** Reports whether a task waits for its container to start, is not tied to its node, and fits on another one. */
function isMovable(view: View, task: Task): boolean {
  const template = templateOf(view, task);
  const isWaiting = task.Status.State === 'starting' && isDesired(task) && !task.Status.ContainerStatus?.PID;
  if (template === undefined || !isWaiting || task.Slot === 0) return false;
  if (localVolumeMounts(template.Spec).length > 0 || restartPolicy(template.Spec).condition === 'none') return false;
  return [...view.list('node')].some(
    (node) => node.ID !== task.NodeID && hasCapacityFor(node, nodeUsage(view, node.ID), template),
  );
}

function undisturbedSince(world: World, broken: Host): Micros {
  const involved = [...world.hosts.values()].filter((host) => host === broken || host.isManager);
  return (
    Math.max(...involved.map(({ otherFaultsUntil, startedAt }) => Math.max(otherFaultsUntil, startedAt))) +
    RECOVERY_TIME
  );
}
