/**
 * The transactions that take an operation from one phase to another.
 *
 * A hold is a stored object that keeps the tasks of some slots stopped.
 */

import { type Instant, unreachable } from '../../../base/index.ts';
import {
  changesNode,
  hasOperationEnded,
  isChangingData,
  isDumpPhase,
  oldCopiesOf,
  undoCommandOf,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { storedError } from '../backups/index.ts';
import { recordReversal } from './dump.ts';
import { holdChanges } from './holds.ts';
import { workingClients } from './start.ts';
import type { Status } from './steps.ts';
import { transitionOf } from './transitions.ts';

/**
 * Returns the transaction that changes fields of an operation's status. If the phase changes, the holds on the tasks
 * change with it. A stored error is cleared unless the change repeats it.
 */
export function statusUpdate(
  view: View,
  operation: VolumeOperation,
  change: Partial<Status>,
  now: Instant,
): Transaction {
  const { Error: _repeated, ...kept } = operation.Status;
  const changed = { ...operation, Status: { ...kept, ...change } };
  const isNewPhase = changed.Status.Phase !== kept.Phase;
  const object = isNewPhase ? { ...changed, Status: statusOnEntry(view, changed, now) } : changed;
  const put = { kind: 'put', table: 'volumeOperation', object } as const;
  // The operation gets a new version when it begins to stop tasks. Comparing versions later tells the new tasks from
  // the stopped ones.
  const isStop = isNewPhase && change.Phase === 'stopping';
  return {
    preconditions: [unchanged(put.table, put.object)],
    changes: [isStop ? { ...put, newVersion: true } : put, ...holdChanges(view, operation, changed, now)],
  };
}

function statusOnEntry(view: View, operation: VolumeOperation, now: Instant): Status {
  const { FormerRecords, ProgressBytes: _progress, ...status } = operation.Status;
  return {
    ...status,
    PhaseStartedAt: now,
    ...(status.Phase === 'stopping' && { StoppedAt: now, Clients: workingClients(view, operation, now) }),
    ...(FormerRecords && isChangingData(operation) && { FormerRecords }),
    ...(hasOperationEnded(operation) && { FinishedAt: now }),
  };
}

/** Enters the next phase, and stores the results of the current one. */
export function phaseCompletion(
  view: View,
  operation: VolumeOperation,
  results: Partial<Status>,
  now: Instant,
): Transaction {
  return statusUpdate(view, operation, { ...results, Phase: transitionOf(operation).next }, now);
}

/**
 * Returns the transaction for a failure in the current phase. Depending on the phase, it aborts the operation, reverts
 * the swap, records the error for a retry, or fails with the new data in place.
 */
export function phaseFailure(view: View, operation: VolumeOperation, cause: unknown, now: Instant): Transaction {
  const { Target } = operation.Spec;
  const { onFailure } = transitionOf(operation);
  const reason = storedError(cause);
  switch (onFailure) {
    case 'abort':
      return operationAbort(view, operation, reason, now);
    case 'revert':
      return statusUpdate(view, operation, { Phase: 'reverting', Failure: reason }, now);
    case 'retry':
      return statusUpdate(view, operation, { Error: reason }, now);
    case 'report': {
      const command = undoCommandOf(operation);
      const undoAdvice = command === undefined ? '' : `; to undo this, run: ${command}`;
      const message = `the data is now on ${Target.Hostname}, but ${reason}${keptDataNote(operation)}${undoAdvice}`;
      return statusUpdate(view, operation, { Phase: 'failed', Error: message }, now);
    }
    default:
      return unreachable(onFailure);
  }
}

/**
 * Aborts an operation whose new data no task has used, and lets the tasks start again. The leader then deletes the
 * staged data.
 */
export function operationAbort(view: View, operation: VolumeOperation, cause: unknown, now: Instant): Transaction {
  const { Source, Target } = operation.Spec;
  const mayHaveSwapped = ['swapping', 'starting'].includes(operation.Status.Phase);
  const leftover = mayHaveSwapped ? `, and ${Target.Hostname} may have an unused copy` : '';
  const result = changesNode(Source) ? `the data stays on ${Source.Hostname}${leftover}` : 'no data was changed';
  const message = `${storedError(cause)}; ${result}`;
  return statusUpdate(view, operation, { Phase: 'failed', Error: message, OldCopies: [], NeedsCleanup: true }, now);
}

/**
 * Abandons an operation whose target can neither finish nor undo a swap. The target may have a partly loaded dump, and
 * no task will accept that data.
 */
export function abandonment(
  view: View,
  operation: VolumeOperation,
  reason: string,
  context: WriteContext,
): Transaction {
  const failure = statusUpdate(
    view,
    operation,
    { Phase: 'failed', Error: reason + keptDataNote(operation) },
    context.now,
  );
  if (!isDumpPhase(operation.Status.Phase)) return failure;
  return allOf([failure, ...recordReversal(view, operation, false, context)]);
}

function keptDataNote(operation: VolumeOperation): string {
  const copies = oldCopiesOf(operation).map(({ Name, Hostname, IsTrashed }) =>
    IsTrashed ? `the trash of ${Hostname} (${Name})` : `volume ${Name} on ${Hostname}`,
  );
  return copies.length === 0 ? '' : `; the previous data is in ${copies.join(', ')}`;
}
