import { latestRecord, listOperations } from '../../../src/control/index.ts';
import { hasOperationEnded, isChainHolder, isStandbyHolder, type StoredStack } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'holds-match-needs';

/** A hold ends with the second list of the minute that omits it. The rest is for a list that fails. */
const RELEASE_DEADLINE = ms(150_000);

/** It also runs the maintenance of each pool, because it must see every snapshot that is deleted. */
export const holdsMatchNeeds: Invariant = {
  name,
  description:
    'no pool deletes a snapshot that a release needs for its rollback, or the last state of any data, and no hold outlasts all needs',
  observe: (world) => {
    let lastNeededAt = 0;
    let lastChainAt = 0;
    return {
      onTick: (view) => {
        const pools = [...world.hosts.values()].filter(({ data }) => data.pool.exists);
        if (pools.length === 0) return;
        const { now } = world.timeline;
        if (view === undefined || mayNeedSnapshots(view)) lastNeededAt = now;
        if (view === undefined || view.count('backupChain') > 0) lastChainAt = now;
        const needed = [...(view?.list('stack') ?? [])].flatMap(snapshotsForRollback);
        const quietFrom = Math.max(lastNeededAt, ...Array.from(world.hosts.values(), (host) => host.faultFreeFrom));
        const isLasting = (holder: string) =>
          isStandbyHolder(holder) || (isChainHolder(holder) && now < lastChainAt + RELEASE_DEADLINE);
        for (const host of pools.filter((each) => world.daemon(each) !== undefined)) {
          const { pool } = host.data;
          // The deletions take effect after this tick, and the next one examines them.
          void host.data.maintainPool();
          checkDeletions(world, host, needed);
          const held = [...pool.snapshots.values()].find(({ holds }) => !holds.every(isLasting));
          if (held !== undefined && now > quietFrom + RELEASE_DEADLINE)
            world.fail(name, `${held.id} on ${host.name} is still held for ${held.holds.join(', ')}`);
        }
      },
    };
  },
};

function checkDeletions(world: World, host: Host, needed: ReturnType<typeof snapshotsForRollback>): void {
  for (const { id, expiresAt, trashedAt, wasLastState, wasPoolFull } of host.data.deleted.splice(0)) {
    if (trashedAt !== undefined) world.count('branch copy deleted from the trash');
    else world.count(`branch local snapshot ${expiresAt <= host.wall() ? 'expired' : 'deleted early'}`);
    if (trashedAt === undefined && wasLastState && !wasPoolFull)
      world.fail(name, `${host.name} has deleted ${id}, which had no newer state there`);
    // A standby's copy has the ID of its original, which is the one that a rollback restores.
    const isNeeded = needed.some(({ NodeID, IDs }) => NodeID === host.nodeId && IDs.includes(id));
    if (isNeeded) world.fail(name, `${host.name} has deleted ${id}, which a release needs`);
  }
}

const isSettled = (stack: StoredStack) => ['succeeded', 'rolled-back'].includes(latestRecord(stack).State);

function mayNeedSnapshots(view: View): boolean {
  return ![...view.list('stack')].every(isSettled) || !listOperations(view).every(hasOperationEnded);
}

/** Returns the snapshots that the newest release has taken, unless it has succeeded or returned. */
function snapshotsForRollback(stack: StoredStack) {
  if (isSettled(stack)) return [];
  const { State, Snapshots = [] } = latestRecord(stack);
  const preReleaseSnapshots = State.endsWith('failed') ? [] : (stack.Deployment.Checkpoints ?? []);
  return [...Snapshots, ...preReleaseSnapshots.map(({ Snapshot }) => Snapshot)].filter(
    (snapshot) => snapshot.State === 'taken',
  );
}
