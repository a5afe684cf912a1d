import type { Node } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** Time for a manager that was briefly unreachable to report its sessions again after it is marked reachable. */
const SESSION_REPORT_DELAY = ms(5_000);

/**
 * Checks that a node is not marked down while it has a session with a reachable manager, which would evict its tasks
 * needlessly.
 */
export const connectedNodesStayUp: Invariant = {
  name: 'connected-nodes-stay-up',
  description: 'no node is marked down while it has a session with a manager that the leader can reach',
  observe: (world) => {
    /** Time since which each manager has been marked reachable. */
    const reachableSince = new Map<string, Micros>();
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'node') continue;
          const { before, after } = changed;
          const isReachable = after?.ManagerStatus?.Reachability === 'reachable';
          if (after !== undefined && !isReachable) reachableSince.delete(after.ID);
          else if (after !== undefined && !reachableSince.has(after.ID))
            reachableSince.set(after.ID, world.timeline.now);
          if (after?.Status.State !== 'down' || before === undefined || before.Status.State === 'down') continue;
          const since = reachableSince.get(before.Internal.SessionOwner ?? '');
          if (
            since === undefined ||
            world.timeline.now - since < SESSION_REPORT_DELAY ||
            !hasOpenSession(world, before)
          )
            continue;
          world.fail(
            'connected-nodes-stay-up',
            `${after.Description?.Hostname} was marked down while it had a session with its manager`,
          );
        }
      },
      onLeaderServing: (_before: View | undefined, view) => {
        reachableSince.clear();
        for (const { ID, ManagerStatus } of view.list('node'))
          if (ManagerStatus?.Reachability === 'reachable') reachableSince.set(ID, world.timeline.now);
      },
    };
  },
};

/**
 * Returns whether the session recorded on the node is still open. A session with a different ID was opened just as the
 * node was marked down.
 */
function hasOpenSession(world: World, { ID, Internal }: Node): boolean {
  for (const { host, manager } of world.managers())
    if (host.nodeId === Internal.SessionOwner) return manager.dispatcher.sessionOf(ID) === Internal.SessionID;
  return false;
}
