import { isMoveFinished, isRestoreFinished, type VolumeMove, type VolumeRestore } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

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
