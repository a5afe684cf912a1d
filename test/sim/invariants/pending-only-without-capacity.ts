import type { Node, NodeId, Task, TaskId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { type Held, hasRoomFor, heldOn, isWanted, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** How long a task may wait for a node that would take it, once managers are left alone: they place it at the next commit. */
const PLACED_WITHIN = ms(10_000);

/** A task waits for a node only while there is none that may take it. */
export const waitsOnlyForRoom: Invariant = {
  name: 'waits-only-for-room',
  about: 'no task waits to be placed while a node that meets its wishes has room for it',
  observe: (world) => {
    const pending = new Set<TaskId>();
    /** Since when there is a node for them. */
    const since = new Map<TaskId, Micros>();
    return {
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const isPending = changed.after?.Status.State === 'pending' && isWanted(changed.after);
          if (isPending) pending.add(changed.after.ID);
          else pending.delete(changed.id as TaskId);
        }
      },
      served: (_before, view) => {
        pending.clear();
        for (const task of view.list('task'))
          if (task.Status.State === 'pending' && isWanted(task)) pending.add(task.ID);
      },
      looked: (view) => {
        for (const id of since.keys()) if (!pending.has(id)) since.delete(id);
        if (view === undefined || pending.size === 0) return;
        const held = new Map<NodeId, Held>();
        for (const id of pending) {
          const task = view.get('task', id);
          const node = task === undefined ? undefined : nodeFor(view, task, held);
          if (task === undefined || node === undefined) {
            since.delete(id);
            continue;
          }
          const first = since.get(id) ?? world.timeline.now;
          since.set(id, first);
          if (world.timeline.now - Math.max(first, world.calmSince()) <= PLACED_WITHIN) continue;
          const { Message, Err = '' } = task.Status;
          const text = `${placeText(view, task)} waits, and ${node.Description?.Hostname} would take it`;
          world.fail('waits-only-for-room', `${text}: ${Message}, ${Err}`);
        }
      },
    };
  },
};

function nodeFor(view: View, task: Task, held: Map<NodeId, Held>): Node | undefined {
  const template = templateOf(view, task);
  if (template === undefined) return undefined;
  for (const node of view.list('node')) {
    if (task.NodeID !== undefined && task.NodeID !== node.ID) continue;
    const there = held.get(node.ID) ?? heldOn(view, node.ID);
    held.set(node.ID, there);
    if (hasRoomFor(node, there, template)) return node;
  }
  return undefined;
}
