/** The transactions that users and running transfers ask for. */
import type { Instant, RucheError } from '../../../base/index.ts';
import {
  hasOperationEnded,
  isReadingSnapshots,
  locksOf,
  nameOfOperation,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta, type WriteContext } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import {
  activeOperations,
  adviseOnNewerData,
  findOperation,
  nodesWithNewerData,
  requireUnlocked,
} from '../../volumes/records/index.ts';
import { requireRepository } from '../backups/index.ts';
import { withStorage } from './conversion.ts';
import { impossible, operationError } from './errors.ts';
import type { OperationPlan, Status } from './steps.ts';
import { transitionOf } from './transitions.ts';
import { abandonment, phaseFailure, statusUpdate } from './writes.ts';

/**
 * The most active operations of one stack. The limit is per stack, so that its operators cannot block the operations of
 * other stacks.
 */
const MAX_ACTIVE_OPERATIONS = 4;
/**
 * An import fails this long after the last renewal by the manager that receives its archive. The time is long enough to
 * outlast an election.
 */
export const UPLOAD_LEASE_MS = 60_000;

/**
 * Returns the transaction that creates a planned operation.
 *
 * @throws {RucheError} `backup-repository-missing`, or `volume-operation-conflict`, `-impossible` or `-too-many`
 */
export function operationCreation(
  view: View,
  ID: string,
  { spec, node, rejection }: OperationPlan,
  now: Instant,
): Transaction {
  const Spec = withStorage(view, spec, node);
  const locks = locksOf({ Spec });
  requireUnlocked(view, locks);
  requireNoNewerData(view, Spec);
  if (rejection !== undefined) throw impossible(rejection);
  const QuotaLock = freeQuotaLock(view, Spec.Stack);
  const operation: VolumeOperation = {
    ID,
    ...initialMeta(view, now),
    Spec,
    Status: { Phase: 'staging', ...(Spec.Source.Kind === 'upload' && { UploadDeadline: now + UPLOAD_LEASE_MS }) },
    Internal: { Revision: 0, QuotaLock },
  };
  const put = { kind: 'put', table: 'volumeOperation', object: operation } as const;
  // The transaction rewrites the backup repository unchanged, so that it conflicts with a concurrent change of the
  // repository's location.
  const repository = isReadingSnapshots(operation) ? requireRepository(view) : undefined;
  return allOf([
    ...(repository === undefined ? [] : [putIfUnchanged('backupRepository', repository)]),
    { preconditions: [{ kind: 'locksFree', table: put.table, locks: [...locks, QuotaLock] }], changes: [put] },
  ]);
}

/** An operation would replace the newer data that its target has, so the user must first choose which data continues. */
function requireNoNewerData(view: View, { Volumes, Target }: VolumeOperation['Spec']): void {
  for (const record of Volumes.flatMap(({ Volume }) => [...view.find('volumeRecord', 'volume', Volume.Name)])) {
    const node = nodesWithNewerData(view, record).find(({ ID }) => ID === Target.NodeID);
    if (node !== undefined) throw impossible(adviseOnNewerData(view, record, node).Message);
  }
}

/** Reports whether a loop that plans an operation should try again later. */
export function isTemporaryRejection({ code }: RucheError): boolean {
  return ['volume-operation-conflict', 'volume-operation-too-many', 'volume-operation-impossible'].includes(code);
}

function freeQuotaLock(view: View, stack = ''): string {
  const taken = activeOperations(view).map(({ Internal }) => Internal.QuotaLock);
  const locks = Array.from({ length: MAX_ACTIVE_OPERATIONS }, (_, at) => `quota ${at} ${stack}`);
  const free = locks.find((lock) => !taken.includes(lock));
  if (free === undefined) throw operationError('volume-operation-too-many', { limit: MAX_ACTIVE_OPERATIONS });
  return free;
}

/**
 * Returns the transaction that cancels an operation. Some phases, such as the swap, cannot be undone and are retried
 * instead. Such a phase can be abandoned only after it has failed, and only by force.
 *
 * @throws {RucheError} `volume-operation-not-cancelable`
 */
export function operationCancellation(
  view: View,
  operation: VolumeOperation,
  isForced: boolean,
  context: WriteContext,
): Transaction {
  const { Hostname } = operation.Spec.Target;
  const name = nameOfOperation(operation);
  const refuse = (reason: string) => operationError('volume-operation-not-cancelable', { name, reason });
  if (hasOperationEnded(operation)) throw refuse('it has ended');
  const { onFailure } = transitionOf(operation);
  if (onFailure === 'report') throw refuse(`the tasks are already starting on ${Hostname}`);
  if (onFailure !== 'retry') return phaseFailure(view, operation, 'it was canceled', context.now);
  if (operation.Status.Error === undefined) throw refuse('it is already replacing the data');
  if (!isForced) throw refuse(`${Hostname} may have replaced some of the data; add --yes to abandon it anyway`);
  const reason = `it was abandoned while it replaced the data, so check the volumes on ${Hostname}`;
  return abandonment(view, operation, reason, context);
}

/** Stores the progress of an operation, if it is still transferring data. */
export function operationProgress(
  view: View,
  id: string,
  progress: Pick<Status, 'ProgressBytes' | 'TotalBytes'>,
): Transaction | undefined {
  const operation = findOperation(view, id);
  if (operation === undefined || !['staging', 'loading', 'upgrading'].includes(operation.Status.Phase))
    return undefined;
  return statusUpdate(view, operation, progress, view.storeTime);
}

/** Extends the deadline of an import. */
export function uploadRenewal(view: View, operation: VolumeOperation, now: Instant): Transaction {
  return statusUpdate(view, operation, { UploadDeadline: now + UPLOAD_LEASE_MS }, now);
}

/**
 * Returns the transaction that records that a dump is about to be loaded. It must commit before the restore command
 * runs, so that the command runs at most once.
 *
 * @throws {RucheError} `volume-operation-impossible` if the command may have run before.
 */
export function loadStart(view: View, id: string): Transaction {
  const operation = findOperation(view, id);
  if (operation?.Status.Phase !== 'loading' || operation.Status.HasLoadStarted)
    throw impossible('a change of leader has interrupted the restore command, so repeat the restore');
  return statusUpdate(view, operation, { HasLoadStarted: true }, view.storeTime);
}
