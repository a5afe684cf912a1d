import { findHold, slotKeyOf } from '../../../src/control/index.ts';
import {
  dataQueryOf,
  findAwaitedRestore,
  locateData,
  nodesWithNewerData,
} from '../../../src/control/volumes/records/index.ts';
import type { Node, NodeId, Task, TaskId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { hasCapacityFor, isDesired, type NodeUsage, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';
import { isStoppingOn, requiredDataNode } from './tasks-stay-with-volumes.ts';

/**
 * How long a task may stay pending while a node could accept it and no fault affects a manager. The scheduler normally
 * assigns it on the next commit.
 */
const PLACED_WITHIN = ms(10_000);

/** Checks that a task only stays pending while no node can accept it. */
export const pendingOnlyWithoutCapacity: Invariant = {
  name: 'pending-only-without-capacity',
  description: 'no task stays pending while a node meets its requirements and has capacity for it',
  observe: (world) => {
    const pending = new Set<TaskId>();
    /** Time since which a suitable node has existed for each pending task. */
    const schedulableSince = new Map<TaskId, Micros>();
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const isPending = changed.after?.Status.State === 'pending' && isDesired(changed.after);
          if (isPending) pending.add(changed.after.ID);
          else pending.delete(changed.id as TaskId);
        }
      },
      onLeaderServing: (_before, view) => {
        pending.clear();
        for (const task of view.list('task'))
          if (task.Status.State === 'pending' && isDesired(task)) pending.add(task.ID);
      },
      onTick: (view) => {
        for (const id of schedulableSince.keys()) if (!pending.has(id)) schedulableSince.delete(id);
        if (view === undefined || pending.size === 0) return;
        const usageByNode = new Map<NodeId, NodeUsage>();
        for (const id of pending) {
          const task = view.get('task', id);
          const node = task === undefined ? undefined : findSuitableNode(view, task, usageByNode);
          if (task === undefined || node === undefined) {
            schedulableSince.delete(id);
            continue;
          }
          const first = schedulableSince.get(id) ?? world.timeline.now;
          schedulableSince.set(id, first);
          if (world.timeline.now - Math.max(first, world.faultFreeSince()) <= PLACED_WITHIN) continue;
          const { Message, Err = '' } = task.Status;
          const text = `${slotName(view, task)} is pending although ${node.Description?.Hostname} could accept it`;
          world.fail('pending-only-without-capacity', `${text}: ${Message}, ${Err}`);
        }
      },
    };
  },
};

function findSuitableNode(view: View, task: Task, usageByNode: Map<NodeId, NodeUsage>): Node | undefined {
  const template = templateOf(view, task);
  if (template === undefined || findHold(view, slotKeyOf(task)) !== undefined) return undefined;
  // A new user of a volume waits for the data that is on its way. An abandoned upload ends only after a minute.
  if (findAwaitedRestore(view, task) !== undefined) return undefined;
  const data = locateData(view, dataQueryOf(view, task));
  if (data.kind === 'node' && data.records.some((record) => nodesWithNewerData(view, record).length > 0))
    return undefined;
  const dataNode = requiredDataNode(view, task);
  for (const node of view.list('node')) {
    if (dataNode !== undefined && (dataNode !== node.ID || isStoppingOn(view, node))) continue;
    if (task.NodeID !== undefined && task.NodeID !== node.ID) continue;
    const usage = usageByNode.get(node.ID) ?? nodeUsage(view, node.ID);
    usageByNode.set(node.ID, usage);
    if (hasCapacityFor(node, usage, template)) return node;
  }
  return undefined;
}
