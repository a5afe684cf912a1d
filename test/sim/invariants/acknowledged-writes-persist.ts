import { equalCanonical, kindNames } from '../../../src/model/index.ts';
import { idOf, type View } from '../../../src/store/index.ts';
import { requestLabel } from '../workload/service-spec.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/**
 * Checks that acknowledged writes are durable. A restarted manager must have every entry that was applied before, and
 * the store must always match the responses that clients received.
 */
export const acknowledgedWritesPersist: Invariant = {
  name: 'acknowledged-writes-persist',
  description: 'no restart, power loss or full disk loses an applied entry or an acknowledged write',
  observe: (world) => {
    /**
     * Index of the last observed commit. The previous leader's view cannot provide it, because that manager may have
     * applied more since.
     */
    let observedIndex = 0;
    return {
      onCommit: ({ changes, index }) => {
        observedIndex = index;
        for (const changed of changes) {
          if (changed.table !== 'service' || changed.after?.UpdateStatus?.State !== 'rollback_started') continue;
          if (changed.before?.Spec !== changed.after.Spec)
            world.ledger.recordRollback(`service ${changed.after.Spec.Name}`, requestLabel(changed.after.Spec));
        }
      },
      onLeaderServing: (before, after) => {
        recordRollbacks(world, observedIndex, after);
        if (before !== undefined) compareAcrossRestart(world, before, after);
        compareLedger(world, after);
      },
      onTick: (view) => {
        if (view !== undefined) compareLedger(world, view);
      },
    };
  },
};

/**
 * Records rollbacks in entries after `observedIndex`. These were not observed on the leader, because it exited first or
 * a follower applied them sooner.
 */
export function recordRollbacks({ ledger }: World, observedIndex: number, after: View): void {
  for (const { Spec, UpdateStatus, Internal } of after.list('service')) {
    const isRolledBack = UpdateStatus?.State?.startsWith('rollback') === true;
    if (isRolledBack && Internal.Revision > observedIndex)
      ledger.recordRollback(`service ${Spec.Name}`, requestLabel(Spec));
  }
}

/**
 * Compares the store with the responses that clients received.
 *
 * With several managers, a follower can apply and acknowledge a write before a slow leader applies it, so the
 * comparison waits until the store has caught up. `convergence` checks that it eventually does.
 */
function compareLedger(world: World, view: View): void {
  if (world.hasSeveralManagers && view.index < world.ledger.lastAcknowledgedIndex) return;
  const [first] = world.ledger.differences(view);
  if (first !== undefined) world.fail('acknowledged-writes-persist', first);
}

function compareAcrossRestart(world: World, before: View, after: View): void {
  // The previous leader may have applied entries as a follower that the new leader has not applied yet.
  if (world.hasSeveralManagers && after.index < before.index) return;
  const isSameIndex = after.index === before.index;
  world.count(
    isSameIndex ? 'branch recovered to the last applied entry' : 'branch recovered past the last applied entry',
  );
  const lost = findLostWrite(before, after);
  if (lost !== undefined) world.fail('acknowledged-writes-persist', lost);
}

function findLostWrite(before: View, after: View): string | undefined {
  if (after.index < before.index) return `entry ${before.index} was applied, but the Raft log ends at ${after.index}`;
  if (after.storeTime < before.storeTime) return 'store time went backward across a restart';
  for (const table of kindNames) {
    for (const object of before.list(table)) {
      const id = idOf(object);
      const found = after.get(table, id);
      // Entries that were durable but not yet applied may have changed the object.
      const isNewer = after.index > before.index && (found === undefined || found.Internal.Revision > before.index);
      if (!isNewer && !equalCanonical(found, object)) return `${table} ${id} changed across the restart`;
    }
    if (after.index === before.index && after.count(table) !== before.count(table))
      return `found ${after.count(table)} ${table} objects, but there were ${before.count(table)} before the restart`;
  }
  return undefined;
}
