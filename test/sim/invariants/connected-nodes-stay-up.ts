import type { Node } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** A manager that was missed for a moment tells of its nodes again as soon as that is written. */
const TOLD_AGAIN = ms(5_000);

/** Who is called down while its manager has a session with it, and the leader hears that manager, loses its tasks for nothing. */
export const heldNodesStayUp: Invariant = {
  name: 'held-nodes-stay-up',
  about: 'no node is called down while a manager that the leader hears holds its session',
  observe: (world) => {
    /** Since when managers are shown as reachable. */
    const reachableSince = new Map<string, Micros>();
    return {
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'node') continue;
          const { before, after } = changed;
          const isReachable = after?.ManagerStatus?.Reachability === 'reachable';
          if (after !== undefined && !isReachable) reachableSince.delete(after.ID);
          else if (after !== undefined && !reachableSince.has(after.ID))
            reachableSince.set(after.ID, world.timeline.now);
          if (after?.Status.State !== 'down' || before === undefined || before.Status.State === 'down') continue;
          const since = reachableSince.get(before.Internal.Holder ?? '');
          if (since === undefined || world.timeline.now - since < TOLD_AGAIN || !isHeld(world, before)) continue;
          world.fail(
            'held-nodes-stay-up',
            `${after.Description?.Hostname} is called down, and its manager holds its session`,
          );
        }
      },
      served: (_before: View | undefined, view) => {
        reachableSince.clear();
        for (const { ID, ManagerStatus } of view.list('node'))
          if (ManagerStatus?.Reachability === 'reachable') reachableSince.set(ID, world.timeline.now);
      },
    };
  },
};

/** Another session than the node shows is one that was opened in the moment in which the node was given up. */
function isHeld(world: World, { ID, Internal }: Node): boolean {
  for (const { host, manager } of world.managers())
    if (host.nodeId === Internal.Holder) return manager.dispatcher.sessionOf(ID) === Internal.SessionID;
  return false;
}
