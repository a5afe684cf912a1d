import { compareStates, isTerminal, type NetworkId, requestedVxlanIds } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Invariant } from './invariant.ts';

/**
 * Checks that a VXLAN ID is not reused too early. Otherwise the new network's traffic would reach tasks that still run
 * in the removed network.
 */
export const vxlanIdCooldown: Invariant = {
  name: 'vxlan-id-cooldown',
  description: 'no network gets a VXLAN ID that tasks of another network, including a removed one, may still use',
  observe: (world) => {
    /** All networks that have ever had each ID, including before the last manager restart. */
    const owners = new Map<number, Set<NetworkId>>();
    return {
      onCommit: ({ changes }, view) => {
        for (const { table, before, after } of changes) {
          if (table !== 'network' || after === undefined || before?.Allocated === after.Allocated) continue;
          for (const id of requestedVxlanIds(after.Allocated?.Options)) {
            const idOwners = owners.get(id) ?? new Set();
            owners.set(id, idOwners.add(after.ID));
            const other = findLiveTask(view, idOwners, after.ID);
            if (idOwners.size > 1) world.count('branch VXLAN ID reused');
            if (other !== undefined)
              world.fail('vxlan-id-cooldown', `${after.Spec.Name} has VXLAN ID ${id}, which ${other} may still use`);
          }
        }
      },
    };
  },
};

/** Finds an assigned, non-terminal task in any of `networks` other than `excluded`. */
function findLiveTask(view: View, networks: ReadonlySet<NetworkId>, excluded: NetworkId): string | undefined {
  for (const { ID, NetworksAttachments = [], Status } of view.list('task')) {
    if (isTerminal(Status.State) || compareStates(Status.State, 'assigned') < 0) continue;
    if (NetworksAttachments.some(({ Network }) => Network !== excluded && networks.has(Network))) return `task ${ID}`;
  }
  return undefined;
}
