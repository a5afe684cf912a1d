import { type Instant, isRetryable, RucheError, unreachable } from '../../../base/index.ts';
import {
  describeVolumes,
  equalCanonical,
  isJob,
  isMoveFinished,
  nameOf,
  type Task,
  type VolumeMove,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { isAssigned, isLive, replaceTask, specUnchanged } from '../../replicas/tasks/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { holdCreation, holdRelease, holdStatus } from '../../volumes/holds/index.ts';
import { dataMountsOn, dataRelocation, type Relocation } from '../../volumes/records/index.ts';
import { type SwapResult, storedError } from '../backups/index.ts';
import { budgetGuard, budgetRejection } from './budget.ts';
import { type MovePlan, planMove } from './plan.ts';
import { isSinceStop, recordStart, startDueAt } from './start.ts';
import { arrivalsFrom, moveRollback, moveUpdate } from './writes.ts';

const HOUR_MS = 3_600_000;
const HISTORY_MS = 24 * HOUR_MS;
/** An attempt continues with what the previous one has copied. */
const MAX_COPY_ATTEMPTS = 5;
/** While the tasks are stopped, returning to the source is better than waiting for a node. */
const MAX_ATTEMPTS_WHILE_STOPPED = 2;

type Move = Pick<VolumeMove, 'ID' | 'Spec'>;

/** The I/O of moves. Each method is safe to repeat, and none changes anything on the source. */
export interface MoveIo {
  /** Has the target get the images, and brings the staged volumes close to the ones in use. Returns their total size in bytes. */
  copy(move: Move, signal: AbortSignal): Promise<number>;
  /** Makes the staged volumes equal to the unused source, verifies that, and syncs them. Returns a receipt for each. */
  finish(move: Move, totalBytes: number, signal: AbortSignal): Promise<readonly string[]>;
  swap(move: Move, receipts: readonly string[], signal: AbortSignal): Promise<SwapResult>;
  discard(move: Move, signal: AbortSignal): Promise<void>;
}

type Step =
  | { readonly name: 'copy' | 'await-stop' | 'await-start' | 'discard' | 'expire' }
  | { readonly name: 'finish'; readonly totalBytes: number }
  | { readonly name: 'swap'; readonly receipts: readonly string[] }
  | { readonly name: 'abandon'; readonly reason: string };

interface StepResult {
  readonly totalBytes?: number;
  readonly receipts?: readonly string[];
  readonly swap?: SwapResult;
}

/**
 * Drives each move through its phases. Storing the outcome of a step changes the input, which starts the next step without delay.
 *
 * One transaction hands the data to the target. Before it, no task has used the copy, so any failure returns to the source. After it, a
 * task may have written to the copy, so the data stays there; `start.ts` has the one exception.
 */
export function moveJob(io: MoveIo): LeaderJob<{ readonly step: Step; readonly move: Move }, StepResult> {
  return {
    name: 'volume-moves',
    timeoutMs: 72 * HOUR_MS,
    backoff: { initialMs: 1_000, maxMs: 60_000 },
    // Each stack can have only a few moves.
    concurrency: Number.POSITIVE_INFINITY,
    keys: (view) => Array.from(view.list('volumeMove'), ({ ID }) => ID),
    changedKeys: (commit, view) => (view.count('volumeMove') === 0 ? [] : changedMoves(commit, view)),
    input(view, id) {
      const move = view.get('volumeMove', id);
      return move && { step: stepOf(view, move), move: { ID: move.ID, Spec: move.Spec } };
    },
    dueAt(view, id) {
      const move = view.get('volumeMove', id);
      return move && dueAt(view, move);
    },
    async perform({ step, move }, signal) {
      if (step.name === 'copy') return { totalBytes: await io.copy(move, signal) };
      if (step.name === 'finish') return { receipts: await io.finish(move, step.totalBytes, signal) };
      if (step.name === 'swap') return { swap: await io.swap(move, step.receipts, signal) };
      if (step.name === 'discard') await io.discard(move, signal);
      return {};
    },
    record(view, id, outcome, context) {
      const move = view.get('volumeMove', id);
      if (move === undefined) return undefined;
      return outcome.kind === 'failed'
        ? recordFailure(view, move, outcome, context.now)
        : recordSuccess(view, move, outcome.result, context);
    },
  };
}

function changedMoves({ changes }: Commit, view: View): string[] {
  const changed = changes.filter(({ table }) => table === 'volumeMove').map(({ id }) => id);
  if (!changes.some(({ table }) => table === 'task' || table === 'node' || table === 'service')) return changed;
  const waiting = [...view.list('volumeMove')].filter((move) => !isMoveFinished(move) || move.Status.NeedsCleanup);
  return [...changed, ...waiting.map(({ ID }) => ID)];
}

function stepOf(view: View, move: VolumeMove): Step {
  const { Phase, NeedsCleanup, TotalBytes = 0, Receipts = [] } = move.Status;
  if (Phase === 'complete' || Phase === 'failed') {
    const hasTarget = view.get('node', move.Spec.Target.NodeID) !== undefined;
    return { name: NeedsCleanup && hasTarget ? 'discard' : 'expire' };
  }
  if (Phase === 'starting') return { name: 'await-start' };
  const reason = findLoss(view, move);
  if (reason !== undefined) return { name: 'abandon', reason };
  if (Phase === 'copying') return { name: 'copy' };
  if (Phase === 'stopping') return { name: 'await-stop' };
  return Phase === 'finishing' ? { name: 'finish', totalBytes: TotalBytes } : { name: 'swap', receipts: Receipts };
}

/** Describes a node or a service that the move needs, and that is gone. A verified copy no longer needs its source. */
function findLoss(view: View, { Spec, Status }: VolumeMove): string | undefined {
  if (view.get('service', Spec.ServiceID) === undefined) return 'the service was removed';
  for (const { NodeID, Hostname } of Status.Phase === 'swapping' ? [Spec.Target] : [Spec.Source, Spec.Target]) {
    const node = view.get('node', NodeID);
    if (node === undefined) return `${Hostname} was removed`;
    if (node.Status.State === 'down') return `${Hostname} is down`;
  }
  return undefined;
}

function dueAt(view: View, move: VolumeMove): Instant | undefined {
  const { FinishedAt = 0 } = move.Status;
  const isTargetReady = view.get('node', move.Spec.Target.NodeID)?.Status.State === 'ready';
  switch (stepOf(view, move).name) {
    case 'await-stop':
      return holdStatus(view, move.ID)?.stopping.length ? undefined : 0;
    case 'await-start':
      return startDueAt(view, move);
    case 'discard':
      return isTargetReady ? 0 : undefined;
    case 'expire':
      return FinishedAt + HISTORY_MS;
    default:
      return 0;
  }
}

function recordFailure(
  view: View,
  move: VolumeMove,
  { error, failures }: Extract<JobOutcome<unknown>, { kind: 'failed' }>,
  now: Instant,
): Transaction | undefined {
  const { Phase } = move.Status;
  if (isMoveFinished(move) || Phase === 'starting') return undefined;
  const reason = storedError(error);
  const maxAttempts = Phase === 'copying' ? MAX_COPY_ATTEMPTS : MAX_ATTEMPTS_WHILE_STOPPED;
  if (!isRetryable(error) || failures >= maxAttempts) return moveRollback(view, move, reason, now);
  return move.Status.Error === reason ? undefined : moveUpdate(move, { Error: reason });
}

function recordSuccess(
  view: View,
  move: VolumeMove,
  result: StepResult,
  context: WriteContext,
): Transaction | undefined {
  const { now } = context;
  const step = stepOf(view, move);
  // These steps plan the move again, which would fail for a target that is only reconnecting after an election. They are repeated.
  const plansAgain = step.name === 'copy' || step.name === 'swap';
  if (plansAgain && view.get('node', move.Spec.Target.NodeID)?.Status.State !== 'ready') return undefined;
  switch (step.name) {
    case 'copy':
      return stopTasks(view, move, result.totalBytes ?? 0, now);
    case 'await-stop':
      return moveUpdate(move, { Phase: 'finishing' });
    case 'finish':
      return result.receipts && moveUpdate(move, { Phase: 'swapping', Receipts: result.receipts });
    case 'swap':
      if (result.swap === undefined) return undefined;
      if ('refusal' in result.swap) return moveRollback(view, move, storedError(result.swap.refusal), now);
      return switchToTarget(view, move, result.swap.keptVolumes, context);
    case 'await-start':
      return recordStart(view, move, context);
    case 'abandon':
      return moveRollback(view, move, step.reason, now);
    case 'discard':
      return moveUpdate(move, { ...move.Status, NeedsCleanup: false });
    case 'expire':
      return { preconditions: [], changes: [{ kind: 'remove', table: 'volumeMove', id: move.ID }] };
    default:
      return unreachable(step);
  }
}

/** Plans the move again, because services and nodes can change during a long copy. Returns a reason if it is no longer the same move. */
function replan(view: View, { Spec }: VolumeMove): MovePlan | string {
  const service = view.get('service', Spec.ServiceID);
  const target = view.get('node', Spec.Target.NodeID);
  if (service === undefined || target === undefined) return 'the service or the target was removed';
  let plan: MovePlan;
  try {
    plan = planMove(view, { service, slot: Spec.Slot, target, previous: Spec });
  } catch (error) {
    if (error instanceof RucheError && error.code === 'move-impossible') return error.message;
    throw error;
  }
  const essence = ({ Source, Volumes, ServiceIDs, HeldSlots }: VolumeMove['Spec']) => ({
    Source: Source.NodeID,
    Volumes: Volumes.map(({ Name }) => Name),
    ServiceIDs,
    HeldSlots,
  });
  if (!equalCanonical(essence(plan.spec), essence(Spec)))
    return 'the volumes or the tasks that use them have changed in the meantime';
  return plan.rejection ?? plan;
}

function stopTasks(view: View, move: VolumeMove, TotalBytes: number, now: Instant): Transaction {
  const { ID, Spec } = move;
  const plan = replan(view, move);
  if (typeof plan === 'string') return moveRollback(view, move, storedError(plan), now);
  const obstacle = budgetRejection(view, plan.replicas, now);
  if (obstacle !== undefined) return moveRollback(view, move, storedError(obstacle), now);
  const guard = budgetGuard(view, plan.replicas);
  const volumes = describeVolumes(Spec.Volumes.map(({ Name }) => Name));
  const Reason = `move ${ID} to copy ${volumes} to ${Spec.Target.Hostname}`;
  const { Error: _error, ...status } = move.Status;
  const object: VolumeMove = { ...move, Status: { ...status, Phase: 'stopping', TotalBytes, StoppedAt: now } };
  return {
    preconditions: [unchanged('volumeMove', move), ...guard.preconditions],
    changes: [
      ...guard.changes,
      // The new version separates the tasks that are created from now on from the earlier ones.
      { kind: 'put', table: 'volumeMove', object, newVersion: true },
      holdCreation(view, ID, { Slots: Spec.HeldSlots, Reason }, now),
    ],
  };
}

/** Releases the tasks and ties them to the target in one transaction, so that none starts anywhere else. */
function switchToTarget(
  view: View,
  move: VolumeMove,
  KeptVolumes: readonly string[],
  context: WriteContext,
): Transaction {
  const { now } = context;
  const plan = replan(view, move);
  if (typeof plan === 'string') return moveRollback(view, move, storedError(plan), now);
  const target = view.get('node', move.Spec.Target.NodeID);
  if (target === undefined) return moveRollback(view, move, 'the target was removed', now);
  const parts = [moveUpdate(move, { Phase: 'starting', KeptVolumes, SwitchedAt: now })];
  const slots: Array<Relocation['slots'][number]> = [];
  for (const replica of plan.replicas) {
    const { service, slot = 0 } = replica;
    const ranOnSource = (task: Task) => task.NodeID === move.Spec.Source.NodeID && isSinceStop(task, move);
    // Jobs are not held, so one may have written to the source after the verification.
    if (isJob(service.Spec) && [...view.tasksOfService(service.ID)].some(ranOnSource))
      return moveRollback(view, move, `the job ${nameOf('service', service)} has run in the meantime`, now);
    parts.push({ preconditions: [specUnchanged(service)], changes: [] });
    if (dataMountsOn(replica, target).length > 0) {
      slots.push({ service, slot });
      continue;
    }
    // A replica that only reads is not tied to any node, so its waiting task is sent to the target.
    for (const task of view.tasksOfSlot(service.ID, slot))
      if (isLive(task) && !isAssigned(task))
        parts.push(replaceTask(task, { ...task, Internal: { ...task.Internal, MoveTo: target.ID } }));
  }
  const relocated = arrivalsFrom(view, move.Spec.Source.NodeID, move);
  parts.push(dataRelocation(view, { node: target, relocated, slots }, context));
  return allOf([...parts, { preconditions: [unchanged('node', target)], changes: holdRelease(view, move.ID) }]);
}
