import { commandOf, type LostVolume, newId, type Recovery } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta, type WriteContext } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { holdCreation } from '../../volumes/holds/index.ts';
import { isOfGlobalService, slotOfClaim } from '../../volumes/records/index.ts';
import type { PlannedRecovery } from './data-plan.ts';
import { MAX_ATTEMPTS } from './progress.ts';

/**
 * Returns the transaction that starts a recovery.
 *
 * @param held What stays stopped until it ends: only the replicas that write to the volumes, or also the rest of their stack.
 */
export function recoveryCreation(
  view: View,
  planned: PlannedRecovery,
  held: 'replicas' | 'stack',
  { now, random }: WriteContext,
): Transaction {
  const { Stack, Volumes } = planned;
  const object = { ID: newId(random), ...initialMeta(view, now), ...planned, Internal: { Revision: 0 } };
  const records = Volumes.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID) ?? []);
  // The slot of a global service is its node, so its tasks on the new nodes have other slots.
  const ofGlobal = records.filter(isOfGlobalService).flatMap(({ Claims }) => Claims.map(({ ServiceID }) => ServiceID));
  const hold = {
    Slots: [...new Set(records.flatMap((record) => record.Claims.map((claim) => slotOfClaim(record, claim))))],
    ...(held === 'stack' && Stack !== undefined && { Stack }),
    ...(held === 'stack' && Stack === undefined && ofGlobal.length > 0 && { ServiceIDs: [...new Set(ofGlobal)] }),
    AllowsLoading: true,
    Reason: `the recovery of lost data; see: ${commandOf({ Kind: 'show-status' })}`,
  } as const;
  return {
    preconditions: [],
    changes: [{ kind: 'put', table: 'recovery', object }, holdCreation(view, object.ID, hold, now)],
  };
}

export function attemptUpdate(
  recovery: Recovery,
  volume: LostVolume,
  Attempt: NonNullable<LostVolume['Attempt']>,
): Transaction {
  const Volumes = recovery.Volumes.map((other) => (other === volume ? { ...volume, Attempt } : other));
  return putIfUnchanged('recovery', { ...recovery, Volumes });
}

/** Returns the writes that keep a recovery from repeating a restore that a user cancels. */
export function recoveryCancellation(view: View, RestoreID: string): Transaction[] {
  return [...view.list('recovery')].flatMap((recovery) => {
    const volume = recovery.Volumes.find(({ Attempt }) => Attempt?.RestoreID === RestoreID);
    return volume === undefined ? [] : attemptUpdate(recovery, volume, { RestoreID, Count: MAX_ATTEMPTS });
  });
}

/** Returns the writes that give the volumes whose restores have failed a new series of attempts. */
export function recoveryRetry(view: View): Transaction[] {
  const reset = (volume: LostVolume) =>
    volume.Attempt ? { ...volume, Attempt: { ...volume.Attempt, Count: 0 } } : volume;
  return [...view.list('recovery')]
    .filter(({ Volumes }) => Volumes.some(({ Attempt }) => Attempt?.Count === MAX_ATTEMPTS))
    .map((recovery) => putIfUnchanged('recovery', { ...recovery, Volumes: recovery.Volumes.map(reset) }));
}
