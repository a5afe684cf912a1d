import { desiredSlots, type Service } from '../../model/index.ts';

/**
 * Reports whether a service changed in a way that affects which tasks it should have: a new spec, or a change of update
 * state such as a rollback.
 *
 * Bookkeeping by the leader (update failures, addresses and ports) does not count, because scanning all tasks of a
 * large service after each such write would be too expensive.
 */
export function desiredStateChanged(before: Service | undefined, after: Service | undefined): boolean {
  return (
    before === undefined ||
    after === undefined ||
    before.Version.Index !== after.Version.Index ||
    before.Spec !== after.Spec ||
    desiredSlots(before) !== desiredSlots(after) ||
    before.UpdateStatus?.State !== after.UpdateStatus?.State
  );
}
