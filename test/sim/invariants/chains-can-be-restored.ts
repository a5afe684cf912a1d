import { messageOf } from '../../../src/base/index.ts';
import { findChain, planChain } from '../../../src/control/index.ts';
import { backupChainId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'chains-can-be-restored';

/** This allows for several failures of the storage in a row, with their backoff. */
const CATCH_UP_DEADLINE = ms(240_000);

export const chainsCanBeRestored: Invariant = {
  name,
  description:
    'each listed state of a continuous backup can be restored with the data of its snapshot, no expiry breaks a chain, and each chain resumes',
  observe: (world) => {
    let checkedVersion = 0;
    let countedExpiries = 0;
    const progress = new Map<string, { readonly key: string; readonly since: number }>();
    return {
      onCommit: (commit) => {
        for (const { table, before, after } of commit.changes) {
          const source = table === 'volumeOperation' && before === undefined ? after?.Spec.Source : undefined;
          if (source?.Kind === 'snapshot' && source.Snapshots.some(({ Chain }) => Chain))
            world.count('branch chain restored');
        }
      },
      onTick: (view) => {
        if (world.data.chains.version !== checkedVersion) checkStates(world);
        if (world.data.chains.expiries > countedExpiries) world.count('branch links expired');
        countedExpiries = world.data.chains.expiries;
        checkedVersion = world.data.chains.version;
        if (view === undefined || view.count('backupRepository') === 0) return;
        checkTips(world, view);

        const { now } = world.timeline;
        const quietFrom = Math.max(...Array.from(world.hosts.values(), (host) => host.faultFreeFrom));
        for (const { ID, Name } of view.list('volumeRecord')) {
          const plan = planChain(view, backupChainId(ID));
          const key = JSON.stringify([plan, plan && findChain(view, plan.chainId)?.Confirmed?.At]);
          const last = progress.get(ID);
          if (plan === undefined || last?.key !== key) progress.set(ID, { key, since: now });
          else if (now > Math.max(last.since, quietFrom) + CATCH_UP_DEADLINE)
            world.fail(name, `the backup of ${Name} has stopped: ${findChain(view, plan.chainId)?.Error}`);
        }
      },
    };
  },
};

function checkStates(world: World): void {
  const { chains } = world.data;
  const { graph } = chains;
  for (const { ID, Volume, Time } of chains.list()) {
    try {
      const { entries, original } = chains.receive(ID, graph);
      if (entries.join() !== original.join()) world.fail(name, `the state of ${Volume} at ${Time} has other data`);
    } catch (error) {
      world.fail(name, `the state of ${Volume} at ${Time} cannot be restored: ${messageOf(error)}`);
    }
  }
  const newest = graph.links.at(-1);
  if (newest !== undefined)
    world.count(`branch ${newest.parent === undefined ? 'full' : newest.isHourly ? 'hourly' : 'interval'} link stored`);
}

/** The simulated storage loses nothing, so only an expiry could remove what the store promises. */
function checkTips(world: World, view: View): void {
  // An older state of the cluster names links that have expired since.
  if (world.data.isStoreOlder) return;
  for (const { ID, Spec } of view.list('backupChain')) {
    const states = Spec.Tip === undefined ? [] : [Spec.Tip.Hourly, Spec.Tip.Newest];
    if (Spec.IsBroken || !states.every((state) => world.data.chains.graph.canRestore(state.ID)))
      world.fail(name, `${ID} has lost a link`);
  }
}
