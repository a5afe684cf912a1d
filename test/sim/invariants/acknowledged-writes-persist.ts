import { equalCanonical, kindNames } from '../../../src/model/index.ts';
import { idOf, type View } from '../../../src/store/index.ts';
import { requestOf } from '../workload/service-spec.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** What was acknowledged is there: after each restart of a manager all that was applied before, always what clients were told. */
export const acknowledgedWritesStay: Invariant = {
  name: 'acknowledged-writes-stay',
  about: 'no restart, power loss or full disk loses what was applied or what a client was told',
  observe: (world) => {
    /** The last entry that was seen applied: the manager that served before may live on, and show more by now. */
    let seen = 0;
    return {
      committed: ({ changes, index }) => {
        seen = index;
        for (const changed of changes) {
          if (changed.table !== 'service' || changed.after?.UpdateStatus?.State !== 'rollback_started') continue;
          if (changed.before?.Spec !== changed.after.Spec)
            world.ledger.rolledBack(`service ${changed.after.Spec.Name}`, requestOf(changed.after.Spec));
        }
      },
      served: (before, after) => {
        noteRollbacks(world, seen, after);
        if (before !== undefined) compare(world, before, after);
        compareLedger(world, after);
      },
      looked: (view) => {
        if (view !== undefined) compareLedger(world, view);
      },
    };
  },
};

/** Of entries after `seen`, which nobody saw the leader apply: it ended before, or a follower was faster. */
export function noteRollbacks({ ledger }: World, seen: number, after: View): void {
  for (const { Spec, UpdateStatus, Internal } of after.list('service')) {
    const isRolledBack = UpdateStatus?.State?.startsWith('rollback') === true;
    if (isRolledBack && Internal.Revision > seen) ledger.rolledBack(`service ${Spec.Name}`, requestOf(Spec));
  }
}

/**
 * Among several managers once the store has come as far as clients were told: what others propose they may apply, and tell, before a leader that
 * is slow. `convergence` sees that it comes there.
 */
function compareLedger(world: World, view: View): void {
  if (world.hasSeveralManagers && view.index < world.ledger.newest) return;
  const [first] = world.ledger.differences(view);
  if (first !== undefined) world.fail('acknowledged-writes-stay', first);
}

function compare(world: World, before: View, after: View): void {
  // The same holds for what the leader before has applied since as a follower.
  if (world.hasSeveralManagers && after.index < before.index) return;
  const same = after.index === before.index;
  world.count(same ? 'branch recovered to the same entry' : 'branch recovered more than was known');
  const lost = lostOf(before, after);
  if (lost !== undefined) world.fail('acknowledged-writes-stay', lost);
}

function lostOf(before: View, after: View): string | undefined {
  if (after.index < before.index) return `entry ${before.index} was applied, and the log ends at ${after.index}`;
  if (after.storeTime < before.storeTime) return 'store time went back over a restart';
  for (const table of kindNames) {
    for (const object of before.list(table)) {
      const id = idOf(object);
      const found = after.get(table, id);
      // Entries that were durable and not applied yet may have changed it.
      const isNewer = after.index > before.index && (found === undefined || found.Internal.Revision > before.index);
      if (!isNewer && !equalCanonical(found, object)) return `${table} ${id} is not what it was before the restart`;
    }
    if (after.index === before.index && after.count(table) !== before.count(table))
      return `${after.count(table)} objects of ${table}, ${before.count(table)} before the restart`;
  }
  return undefined;
}
