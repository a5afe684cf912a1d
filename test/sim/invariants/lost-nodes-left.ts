import { staysUntil } from '../../../src/control/index.ts';
import { compareStates, isTerminal, type Node, type NodeId, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** By when the tasks of a node that is down are told to stop, and replaced. */
const LEFT_WITHIN = ms(8_000);

/** What a node that is down was to run is not waited for: it is told to stop, and others take its place. */
export const lostNodesLeft: Invariant = {
  name: 'lost-nodes-left',
  about: 'no task is still wanted on a node that has been down for a while',
  observe: (world) => {
    const downSince = new Map<NodeId, Micros>();
    return {
      committed: ({ changes }) => {
        // A drain ends the patience with its tasks: the time counts from there.
        for (const { table, before, after } of changes)
          if (table === 'node' && after?.Spec.Availability === 'drain' && before?.Spec.Availability !== 'drain')
            downSince.delete(after.ID);
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const node of view.list('node')) {
          if (node.Status.State !== 'down') {
            downSince.delete(node.ID);
            continue;
          }
          const since = downSince.get(node.ID) ?? world.timeline.now;
          downSince.set(node.ID, since);
          if (world.timeline.now - Math.max(since, world.calmSince()) <= LEFT_WITHIN) continue;
          for (const task of view.tasksOfNode(node.ID))
            if (isWanted(task) && !isLeftThere(view, task, node))
              world.fail(
                'lost-nodes-left',
                `${placeText(view, task)} is still wanted on ${node.Description?.Hostname}, which is down`,
              );
        }
      },
    };
  },
};

/** Its service asks for patience, or many nodes were lost at once. Store time may stand still for as long as nothing is written. */
function isLeftThere(view: View, task: Task, node: Node): boolean {
  const service = view.get('service', task.ServiceID);
  return service !== undefined && view.storeTime < staysUntil(view, service, node, task) + LEFT_WITHIN / 1_000;
}

function isWanted({ DesiredState, Status }: Task): boolean {
  return compareStates(DesiredState, 'complete') <= 0 && !isTerminal(Status.State);
}
