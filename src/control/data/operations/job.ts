/** The leader's background job that runs the I/O of moves, failovers, restores and conversions, one phase at a time. */
import { type Instant, isRetryable, RucheError, unreachable } from '../../../base/index.ts';
import { hasOperationEnded, isChangingData, type OperationPhase, type VolumeOperation } from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { changedOperation, findOperation, listOperations } from '../../volumes/records/index.ts';
import { storedError } from '../backups/index.ts';
import { impossible } from './errors.ts';
import type { StepInput, StepResult, VolumeOperationIo } from './steps.ts';
import { type Transition, transitionOf } from './transitions.ts';
import { abandonment, operationAbort, phaseCompletion, phaseFailure, statusUpdate } from './writes.ts';

const HOUR_MS = 3_600_000;
const HISTORY_MS = 24 * HOUR_MS;
const AWAITED_TABLES: readonly string[] = ['task', 'node', 'service', 'stack', 'volumeRecord'];

type Action =
  | ({ readonly name: 'proceed'; readonly phase: OperationPhase } & Pick<Transition, 'io' | 'retriesRefusal'>)
  | { readonly name: 'fail' | 'abandon'; readonly reason: string }
  | { readonly name: 'discard' | 'expire' };

/** Drives each operation through its phases. Storing the outcome of a phase changes the input, which starts the next without delay. */
export function volumeOperationJob(
  io: VolumeOperationIo,
): LeaderJob<{ readonly action: Action; readonly input: StepInput }, StepResult | undefined> {
  return {
    name: 'volume-operations',
    timeoutMs: 72 * HOUR_MS,
    backoff: { initialMs: 2_000, maxMs: 60_000 },
    // No limit is needed here, because each stack can have only a few active operations.
    concurrency: Number.POSITIVE_INFINITY,
    keys: (view) => listOperations(view).map(({ ID }) => ID),
    changedKeys,
    input(view, id) {
      const operation = findOperation(view, id);
      return operation && { action: actionOf(view, operation), input: stepInputOf(operation) };
    },
    dueAt(view, id) {
      const operation = findOperation(view, id);
      return operation && dueAt(view, operation);
    },
    async perform({ action, input }, signal) {
      if (action.name === 'discard') return await io.discard(input, signal);
      if (action.name !== 'proceed' || action.io === undefined) return undefined;
      const result = await io[action.io](input, signal);
      if (action.retriesRefusal && result?.refusal !== undefined) throw impossible(result.refusal);
      return result;
    },
    record(view, id, outcome, context) {
      const operation = findOperation(view, id);
      if (operation === undefined) return undefined;
      if (outcome.kind === 'failed') return recordFailure(view, operation, outcome, context.now);
      return recordSuccess(view, operation, outcome.result ?? {}, context);
    },
  };
}

function changedKeys({ changes }: Commit, view: View): string[] {
  const changed = changes.filter(changedOperation).map(({ id }) => id);
  if (!changes.some(({ table }) => AWAITED_TABLES.includes(table))) return changed;
  const waiting = listOperations(view).filter((one) => !hasOperationEnded(one) || one.Status.NeedsCleanup);
  return [...changed, ...waiting.map(({ ID }) => ID)];
}

function stepInputOf({ ID, Spec, Status }: VolumeOperation): StepInput {
  const { Phase, Receipts = [], KeptVolumes = [], ContainerID = '', TotalBytes = 0 } = Status;
  // Only this phase gets the total size as input. Earlier phases update it with their progress, and each change of the
  // input would cancel their transfer.
  return { ID, Spec, Receipts, KeptVolumes, ContainerID, TotalBytes: Phase === 'finishing' ? TotalBytes : 0 };
}

function actionOf(view: View, operation: VolumeOperation): Action {
  const { Spec, Status } = operation;
  const hasTarget = view.get('node', Spec.Target.NodeID) !== undefined;
  if (hasOperationEnded(operation)) return { name: Status.NeedsCleanup && hasTarget ? 'discard' : 'expire' };
  const { onFailure, findLoss, io, retriesRefusal } = transitionOf(operation);
  if (!hasTarget && isChangingData(operation))
    return { name: onFailure === 'abort' ? 'fail' : 'abandon', reason: `${Spec.Target.Hostname} was removed` };
  const reason = findLoss?.(view, operation);
  if (reason !== undefined) return { name: 'fail', reason };
  return { name: 'proceed', phase: Status.Phase, ...(io && { io }), ...(retriesRefusal && { retriesRefusal }) };
}

function dueAt(view: View, operation: VolumeOperation): Instant | undefined {
  const { name } = actionOf(view, operation);
  if (name === 'expire') return (operation.Status.FinishedAt ?? 0) + HISTORY_MS;
  if (name === 'discard')
    return view.get('node', operation.Spec.Target.NodeID)?.Status.State === 'ready' ? 0 : undefined;
  const transition = transitionOf(operation);
  return name === 'proceed' && transition.dueAt !== undefined ? transition.dueAt(view, operation) : 0;
}

function recordFailure(
  view: View,
  operation: VolumeOperation,
  { error, failures }: Extract<JobOutcome<unknown>, { kind: 'failed' }>,
  now: Instant,
): Transaction | undefined {
  if (hasOperationEnded(operation)) return undefined;
  const { attempts } = transitionOf(operation);
  const isFinal = attempts !== undefined && (!isRetryable(error) || failures >= attempts);
  if (isFinal) {
    const Status = { ...operation.Status, ...(isOutOfSpace(error) && { IsOutOfSpace: true as const }) };
    return phaseFailure(view, { ...operation, Status }, error, now);
  }
  const reason = storedError(error);
  return operation.Status.Error === reason ? undefined : statusUpdate(view, operation, { Error: reason }, now);
}

/** The transport wraps the error of a node in one that names the node. */
function isOutOfSpace(error: unknown): boolean {
  return error instanceof RucheError && (error.code === 'volume-operation-out-of-space' || isOutOfSpace(error.cause));
}

function recordSuccess(
  view: View,
  operation: VolumeOperation,
  result: StepResult,
  context: WriteContext,
): Transaction | undefined {
  const action = actionOf(view, operation);
  switch (action.name) {
    case 'proceed':
      return conclusion(view, operation, result, context);
    case 'fail':
      return phaseFailure(view, operation, action.reason, context.now);
    case 'abandon':
      return abandonment(view, operation, action.reason, context);
    case 'discard':
      return statusUpdate(view, operation, { ...operation.Status, NeedsCleanup: false }, context.now);
    case 'expire':
      return { preconditions: [], changes: [{ kind: 'remove', table: 'volumeOperation', id: operation.ID }] };
    default:
      return unreachable(action);
  }
}

function conclusion(
  view: View,
  operation: VolumeOperation,
  { refusal, ...results }: StepResult,
  context: WriteContext,
): Transaction | undefined {
  const { now } = context;
  if (refusal !== undefined) return operationAbort(view, operation, refusal, now);
  const verdict = transitionOf(operation).conclude?.(view, operation, context) ?? { state: 'settled' };
  if (verdict.state === 'waiting') return undefined;
  if (verdict.state === 'failed') return phaseFailure(view, operation, verdict.reason, now);
  const update =
    verdict.state === 'aborted'
      ? operationAbort(view, operation, verdict.reason, now)
      : phaseCompletion(view, operation, { ...results, ...verdict.status }, now);
  return allOf([update, ...(verdict.writes ?? [])]);
}
