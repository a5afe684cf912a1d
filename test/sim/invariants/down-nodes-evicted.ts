import { evictionTime } from '../../../src/control/index.ts';
import { compareStates, isTerminal, type Node, type NodeId, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/** Time limit for shutting down and replacing the tasks of a down node. */
const EVICTED_WITHIN = ms(8_000);

/** Checks that the tasks of a down node are shut down, so that they can be replaced elsewhere. */
export const downNodesEvicted: Invariant = {
  name: 'down-nodes-evicted',
  description: 'tasks are evicted from a node that has been down for a while',
  observe: (world) => {
    const downSince = new Map<NodeId, Micros>();
    return {
      onCommit: ({ changes }, view) => {
        // A drain ends the eviction delay of a task, and so does the removal of its service. The time limit restarts then.
        for (const { table, before, after } of changes) {
          if (table === 'node' && after?.Spec.Availability === 'drain' && before?.Spec.Availability !== 'drain')
            downSince.delete(after.ID);
          if (table !== 'service' || before === undefined || after !== undefined) continue;
          for (const { NodeID } of view.tasksOfService(before.ID)) if (NodeID) downSince.delete(NodeID);
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const node of view.list('node')) {
          if (node.Status.State !== 'down') {
            downSince.delete(node.ID);
            continue;
          }
          const since = downSince.get(node.ID) ?? world.timeline.now;
          downSince.set(node.ID, since);
          if (world.timeline.now - Math.max(since, world.faultFreeSince()) <= EVICTED_WITHIN) continue;
          for (const task of view.tasksOfNode(node.ID))
            if (isActive(task) && !isEvictionDelayed(view, task, node))
              world.fail(
                'down-nodes-evicted',
                `${slotName(view, task)} has not been evicted from ${node.Description?.Hostname}, which is down`,
              );
        }
      },
    };
  },
};

/**
 * Returns whether eviction is delayed by the service's settings or by an eviction pause. Uses store time, which may not
 * advance while nothing is written.
 */
function isEvictionDelayed(view: View, task: Task, node: Node): boolean {
  const service = view.get('service', task.ServiceID);
  return service !== undefined && view.storeTime < evictionTime(view, service, node, task) + EVICTED_WITHIN / 1_000;
}

function isActive({ DesiredState, Status }: Task): boolean {
  return compareStates(DesiredState, 'complete') <= 0 && !isTerminal(Status.State);
}
