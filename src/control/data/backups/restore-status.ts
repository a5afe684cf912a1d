/** The writes of a restore's status and of its holds, which all phases share. */
import type { Instant } from '../../../base/index.ts';
import { describeVolumes, nameOfRestore, type RestoredDump, type VolumeRestore } from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { slotKey } from '../../replicas/tasks/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { holdCreation, holdRelease, holdStatus } from '../../volumes/holds/index.ts';

/** Returns the transaction that replaces the status of a restore, together with other changes. */
export function restoreUpdate(
  restore: VolumeRestore,
  Status: VolumeRestore['Status'],
  others: readonly Change[] = [],
): Transaction {
  const { preconditions, changes } = putIfUnchanged('volumeRestore', { ...restore, Status });
  return { preconditions, changes: [...changes, ...others] };
}

/** Returns the transaction that ends a restore with an error, and lets its tasks start again. */
export function restoreFailure(
  view: View,
  restore: VolumeRestore,
  failure: { readonly Error: string; readonly NeedsCleanup: boolean },
  now: Instant,
): Transaction {
  return restoreUpdate(restore, { Phase: 'failed', ...failure, FinishedAt: now }, releaseAll(view, restore));
}

/** The replica that loads a dump starts and stops while its clients stay held, so they have a hold of their own. */
const clientsOwner = (id: string) => `${id}:clients`;
const slotOfDump = ({ ServiceID, Slot }: RestoredDump) => slotKey(ServiceID, { kind: 'slot', slot: Slot });

function holdReason(restore: VolumeRestore): string {
  const { Volumes, Hostname } = restore.Spec;
  const volumes = describeVolumes(Volumes.map(({ Volume }) => Volume.Name));
  return `${nameOfRestore(restore)} to replace the data in ${volumes} on ${Hostname}`;
}

/** Holds the replica that loads a dump, or else all replicas that mount the volumes. */
export function replicaHold(view: View, restore: VolumeRestore, now: Instant): Change {
  const { Dump, HeldSlots } = restore.Spec;
  const Slots = Dump === undefined ? HeldSlots : [slotOfDump(Dump)];
  return holdCreation(view, restore.ID, { Slots, Reason: holdReason(restore) }, now);
}

export function holdAll(view: View, restore: VolumeRestore, now: Instant): Change[] {
  const { Dump, HeldSlots, Stack } = restore.Spec;
  const replicas = replicaHold(view, restore, now);
  if (Dump === undefined) return [replicas];
  const ExemptSlot = slotOfDump(Dump);
  const Slots = HeldSlots.filter((key) => key !== ExemptSlot);
  const clients = { Slots, ...(Stack !== undefined && { Stack, ExemptSlot }), Reason: holdReason(restore) };
  return [replicas, holdCreation(view, clientsOwner(restore.ID), clients, now)];
}

export function releaseAll(view: View, { ID }: VolumeRestore): Change[] {
  return [ID, clientsOwner(ID)].flatMap((owner) => holdRelease(view, owner));
}

export function hasStoppingTasks(view: View, { ID }: VolumeRestore): boolean {
  return [ID, clientsOwner(ID)].some((owner) => holdStatus(view, owner)?.stopping.length);
}
