import {
  isDumpPhase,
  isMoveFinished,
  isRestoreFinished,
  STACK_LABEL,
  type Task,
  type VolumeMove,
  type VolumeRestore,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { slotKeyOf } from '../../replicas/tasks/index.ts';
import { recordsOfSlot } from './records.ts';
import { isForeign, namedAfter, volumeUses } from './uses.ts';

/** An operation on the data of volumes, with the keys of the slots and of the volumes that it needs for itself. */
export interface VolumeOperation {
  readonly kind: 'restore' | 'move';
  readonly id: string;
  readonly claims: readonly string[];
}

export function restoreClaims({ NodeID, Volumes, HeldSlots }: VolumeRestore['Spec']): string[] {
  return [...HeldSlots, ...Volumes.map(({ Volume }) => `${NodeID}/${Volume.Name}`)];
}

export function moveClaims({ Source, Target, Volumes, HeldSlots }: VolumeMove['Spec']): string[] {
  return [...HeldSlots, ...Volumes.flatMap(({ Name }) => [`${Source.NodeID}/${Name}`, `${Target.NodeID}/${Name}`])];
}

/** Returns a restore or a move in progress that has one of the claims. */
export function findConflictingOperation(view: View, claims: readonly string[]): VolumeOperation | undefined {
  const restores = [...view.list('volumeRestore')].filter((restore) => !isRestoreFinished(restore));
  // A move whose tasks are starting no longer touches the data. It must not keep the user from moving them back.
  const moves = [...view.list('volumeMove')].filter(
    (move) => !isMoveFinished(move) && move.Status.Phase !== 'starting',
  );
  const active: VolumeOperation[] = [
    ...restores.map(({ ID, Spec }) => ({ kind: 'restore' as const, id: ID, claims: restoreClaims(Spec) })),
    ...moves.map(({ ID, Spec }) => ({ kind: 'move' as const, id: ID, claims: moveClaims(Spec) })),
  ];
  return active.find((operation) => operation.claims.some((claim) => claims.includes(claim)));
}

/**
 * Returns a restore or an import of a volume that a task would begin to use. Its plan does not cover that task, which would otherwise
 * start with the old data or an empty volume, and keep it.
 */
export function findAwaitedRestore(view: View, task: Task): VolumeRestore | undefined {
  if (view.count('volumeRestore') === 0) return undefined;
  const key = slotKeyOf(task);
  const claimed = recordsOfSlot(view, key).map(({ Name }) => Name);
  const newUses = volumeUses(view, task, undefined).filter(
    ({ name, isWritable }) => isWritable && !claimed.includes(name),
  );
  return [...view.list('volumeRestore')].find((restore) => {
    const { HeldSlots, Volumes } = restore.Spec;
    if (isRestoreFinished(restore) || HeldSlots.includes(key)) return false;
    return Volumes.some(({ Volume: { Name, Labels } }) => {
      const owner = namedAfter({ name: Name, stack: Labels[STACK_LABEL] });
      return newUses.some((use) => use.name === Name && !isForeign(owner, use));
    });
  });
}

/** Returns the restores of dumps that have not ended. */
export function activeDumpRestores(view: View): VolumeRestore[] {
  return [...view.list('volumeRestore')].filter(
    (restore) => restore.Spec.Dump !== undefined && !isRestoreFinished(restore),
  );
}

/** Reports whether a task is in a slot that is loading a dump. It gets no traffic, because its data is incomplete and may be discarded. */
export function isLoadingDump(view: View, { ServiceID, Slot }: Pick<Task, 'ServiceID' | 'Slot'>): boolean {
  if (view.count('volumeRestore') === 0) return false;
  return activeDumpRestores(view).some(
    ({ Spec: { Dump }, Status }) => Dump?.ServiceID === ServiceID && Dump.Slot === Slot && isDumpPhase(Status.Phase),
  );
}

/** Reports whether a task is in a slot whose volumes have been emptied for a dump that has yet to be loaded. */
export function isAwaitingDump(view: View, { ServiceID, Slot }: Task): boolean {
  return activeDumpRestores(view).some(
    ({ Spec: { Dump }, Status }) => Dump?.ServiceID === ServiceID && Dump.Slot === Slot && Status.Phase === 'starting',
  );
}
