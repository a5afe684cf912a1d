import type { Instant } from '../../../base/index.ts';
import { isMoveFinished, type NodeId, type VolumeMove } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { holdRelease } from '../../volumes/holds/index.ts';
import {
  findConflictingOperation,
  findVolumeRecord,
  moveClaims,
  type RelocatedVolume,
} from '../../volumes/records/index.ts';
import { findRepository } from '../backups/index.ts';
import { impossible, moveError } from './errors.ts';
import type { MovePlan } from './plan.ts';

/** The limit for one stack, so that its operators cannot keep others from moving. */
const MAX_ACTIVE_MOVES = 4;

/** @throws {RucheError} `move-impossible`, `volume-operation-conflict` or `move-too-many` */
export function moveCreation(view: View, ID: string, { spec: Spec, rejection }: MovePlan, now: Instant): Transaction {
  const conflicting = findConflictingOperation(view, moveClaims(Spec));
  if (conflicting !== undefined) throw controlError('volume-operation-conflict', conflicting);
  if (rejection !== undefined) throw impossible(rejection);
  if (view.get('node', Spec.Source.NodeID)?.Status.State !== 'ready')
    throw impossible(
      `${Spec.Source.Hostname} has the data, but it is not ready; if it is lost, see: ruche volume snapshot ls`,
    );
  const active = [...view.list('volumeMove')].filter((move) => !isMoveFinished(move) && move.Spec.Stack === Spec.Stack);
  if (active.length >= MAX_ACTIVE_MOVES) throw moveError('move-too-many', { limit: MAX_ACTIVE_MOVES });
  const Status = { Phase: 'copying' } as const;
  const object = { ID, ...initialMeta(view, now), Spec, Status, Internal: { Revision: 0 } };
  // Rewriting these objects makes the creation conflict with that of another move or of a restore, so that each sees the other.
  const [cluster, repository] = [view.cluster(), findRepository(view)];
  return allOf([
    ...(cluster === undefined ? [] : [putIfUnchanged('cluster', cluster)]),
    ...(repository === undefined ? [] : [putIfUnchanged('backupRepository', repository)]),
    { preconditions: [], changes: [{ kind: 'put', table: 'volumeMove', object }] },
  ]);
}

/** Returns the transaction that changes some fields of the status. An error stays only if the change repeats it. */
export function moveUpdate(move: VolumeMove, change: Partial<VolumeMove['Status']>): Transaction {
  const { Error: _error, ...kept } = move.Status;
  return putIfUnchanged('volumeMove', { ...move, Status: { ...kept, ...change } });
}

/** Returns the transaction that ends a move whose copy is unused, and lets the tasks start on the source again. */
export function moveRollback(view: View, move: VolumeMove, reason: string, now: Instant): Transaction {
  const { Source, Target } = move.Spec;
  const mayHaveSwapped = move.Status.Phase === 'swapping' || move.Status.Phase === 'starting';
  const leftover = mayHaveSwapped ? `, and ${Target.Hostname} may have an unused copy` : '';
  const message = `${reason}; the data stays on ${Source.Hostname}${leftover}`;
  return allOf([
    moveUpdate(move, { Phase: 'failed', Error: message, NeedsCleanup: true, FinishedAt: now }),
    { preconditions: [], changes: holdRelease(view, move.ID) },
  ]);
}

/** @throws {RucheError} `move-not-cancelable` */
export function moveCancellation(view: View, move: VolumeMove, now: Instant): Transaction {
  const refuse = (reason: string) => moveError('move-not-cancelable', { id: move.ID, reason });
  if (isMoveFinished(move)) throw refuse('it has ended');
  if (move.Status.Phase === 'starting') throw refuse(`the tasks are already starting on ${move.Spec.Target.Hostname}`);
  return moveRollback(view, move, 'it was canceled', now);
}

/** Returns the transaction that stores the progress of a move, if it is still copying. */
export function moveProgress(view: View, id: string, SentBytes: number, TotalBytes: number): Transaction | undefined {
  const move = view.get('volumeMove', id);
  return move?.Status.Phase === 'copying' ? moveUpdate(move, { SentBytes, TotalBytes }) : undefined;
}

/** Returns the records that a move takes from a node. A volume that its tasks only read is copied, so the original stays valid. */
export function arrivalsFrom(view: View, nodeId: NodeId, { Spec }: VolumeMove): RelocatedVolume[] {
  return Spec.Volumes.flatMap((volume) => {
    const record = findVolumeRecord(view, nodeId, volume.Name);
    return record === undefined ? [] : [{ volume, record: record.Claims.length > 0 ? record : undefined }];
  });
}
