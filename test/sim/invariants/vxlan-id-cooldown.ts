import { chosenVxlanIds, compareStates, isTerminal, type NetworkId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Invariant } from './invariant.ts';

/** With the VXLAN id of a network that was removed, another one's traffic would reach what still runs in it. */
export const vxlanIdsRest: Invariant = {
  name: 'vxlan-ids-rest',
  about: 'no network gets a VXLAN id with which tasks of another, also of a removed one, may still run',
  observe: (world) => {
    /** Who ever had an id: also before the manager's last start. */
    const owners = new Map<number, Set<NetworkId>>();
    return {
      committed: ({ changes }, view) => {
        for (const { table, before, after } of changes) {
          if (table !== 'network' || after === undefined || before?.Allocated === after.Allocated) continue;
          for (const id of chosenVxlanIds(after.Allocated?.Options)) {
            const had = owners.get(id) ?? new Set();
            owners.set(id, had.add(after.ID));
            const other = runningIn(view, had, after.ID);
            if (had.size > 1) world.count('branch VXLAN id had by another network before');
            if (other !== undefined)
              world.fail('vxlan-ids-rest', `${after.Spec.Name} has VXLAN id ${id}, with which ${other} may still run`);
          }
        }
      },
    };
  },
};

/** A task that was told to run in one of the networks but `own`, and of whose end nothing is known. */
function runningIn(view: View, networks: ReadonlySet<NetworkId>, own: NetworkId): string | undefined {
  for (const { ID, NetworksAttachments = [], Status } of view.list('task')) {
    if (isTerminal(Status.State) || compareStates(Status.State, 'assigned') < 0) continue;
    if (NetworksAttachments.some(({ Network }) => Network !== own && networks.has(Network))) return `task ${ID}`;
  }
  return undefined;
}
