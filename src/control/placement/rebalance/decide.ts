import { formatMs, type Instant } from '../../../base/index.ts';
import {
  drainPolicy,
  endedOnItsOwn,
  isTerminal,
  nameOf,
  type Rebalance,
  type Service,
  type Task,
  type TaskMove,
  updateDeadlineMs,
  updatePolicy,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { startMove } from '../../replicas/restart/index.ts';
import { isFailedStart, replicaState } from '../../replicas/state/index.ts';
import { isAssigned, isKnownReady, isLive, isMigrating, mayStillRun, stopWaitMs } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, earliest } from '../../runtime/worklist.ts';
import { hasCapacityFor } from '../scheduler/index.ts';
import { type Ending, ended, withRebalance } from './writes.ts';

/** The most tasks of one service that move at a time. Below this limit, the update parallelism applies. */
const MAX_BATCH = 10;

/** How long a new task may take to run, in milliseconds, unless the service has `ruche.update.deadline`. */
const DEFAULT_START_DEADLINE_MS = 10 * 60_000;

/** A move that has started is finished, has gone wrong, or is in progress and must be checked again by `until`. */
type Progress = 'finished' | Ending | { readonly until: Instant };

/** Returns whether a service has moves in progress. */
export function isMoving({ Internal: { Rebalance } }: Service): boolean {
  return Rebalance?.State === 'moving' && Rebalance.Moves[0]?.Replacement !== undefined;
}

/**
 * Follows the moves that are in progress. They finish together, once each new task has run for the update's monitor
 * period and its old task has stopped. So a node on which tasks crash receives only one batch.
 */
export function followBatch(view: View, service: Service, rebalance: Rebalance, now: Instant): Decision {
  const started = rebalance.Moves.filter(({ Replacement }) => Replacement !== undefined);
  const deadlines: Instant[] = [];
  for (const move of started) {
    const progress = progressOf(view, service, rebalance, move, now);
    if (progress === 'finished') continue;
    if ('State' in progress) return { transactions: [ended(view, service, rebalance, progress, now)] };
    deadlines.push(progress.until);
  }
  if (deadlines.length > 0) return { transactions: [], recheckAt: earliest(...deadlines) };
  const Moves = rebalance.Moves.slice(started.length);
  const State = Moves.length === 0 ? 'completed' : 'moving';
  const Moved = rebalance.Moved + started.length;
  return { transactions: [withRebalance(service, { ...rebalance, State, Moves, Moved, ChangedAt: now })] };
}

function progressOf(view: View, service: Service, rebalance: Rebalance, move: TaskMove, now: Instant): Progress {
  const destination = hostnameOf(view, move);
  const failed = (problem: string): Ending => ({
    State: 'failed',
    Reason: `the new task on ${destination} ${problem}`,
  });
  const replacement = view.get('task', move.Replacement ?? '');
  if (replacement === undefined) return failed('ended');
  const { Status, NodeID, Internal } = replacement;
  const hasEnded = endedOnItsOwn(replacement);
  if ((hasEnded || Internal.FirstUnreadyAt !== undefined) && isFailedStart(view, service, replacement))
    return failed(hasEnded ? `ended: ${Status.Err ?? Status.Message}` : 'failed its readiness probe');
  // It had been stable or has done its work, so the restart policy takes over.
  if (hasEnded) return 'finished';
  const isMisplaced = isAssigned(replacement) && NodeID !== move.To;
  if (isMisplaced || !isLive(replacement) || isTerminal(Status.State)) return noLongerFits(view, move);

  const replica = replicaState(view, service, [replacement], { since: rebalance.ChangedAt, now, version: 'any' });
  if (replica.state === 'ready' && replica.stableAt !== undefined) return { until: replica.stableAt };
  if (replica.state === 'stable') return progressOfStop(view, service, move, replacement, now);
  const reason = replica.state === 'waiting' ? replica.reason : undefined;
  if (reason === 'node-down') return noLongerFits(view, move);
  if (reason === 'unassigned' && Status.Err !== undefined) return failed(`cannot start: ${Status.Err}`);
  const timeoutMs = updateDeadlineMs(service.Spec) ?? DEFAULT_START_DEADLINE_MS;
  const until = rebalance.ChangedAt + timeoutMs;
  return now < until ? { until } : failed(`did not start within ${formatMs(timeoutMs)}`);
}

/** Waits for the old task of a move to stop, once its replacement is stable. */
function progressOfStop(view: View, service: Service, move: TaskMove, { Internal }: Task, now: Instant): Progress {
  // The next move may need the resources of the old task, but a task that cannot be stopped must not block it forever.
  const moved = view.get('task', move.Task);
  const until = Internal.AppliedAt + updatePolicy(service.Spec).monitorMs + (moved ? stopWaitMs(view, moved) : 0);
  return now < until && mayStillRun(view, moved) ? { until } : 'finished';
}

/** Starts the next moves. Returns `undefined` if the node of the first one has no capacity for its task. */
export function startBatch(
  view: View,
  service: Service,
  rebalance: Rebalance,
  context: LoopContext,
): Transaction | undefined {
  const { now } = context;
  const { parallelism } = updatePolicy(service.Spec);
  const size = parallelism === 0 ? MAX_BATCH : Math.min(parallelism, MAX_BATCH);
  const leaveBy = now + drainPolicy(service.Spec).timeoutMs;
  const starts: Transaction[] = [];
  const Moves = [...rebalance.Moves];
  for (const [index, move] of rebalance.Moves.slice(0, size).entries()) {
    const task = view.get('task', move.Task);
    if (task === undefined || !isSteady(view, task))
      return ended(
        view,
        service,
        rebalance,
        { State: 'interrupted', Reason: 'a task was replaced before its move' },
        now,
      );
    const node = view.get('node', move.To);
    const arriving = Moves.slice(0, index + 1).filter(({ To }) => To === move.To).length;
    if (node === undefined || !hasCapacityFor(view, node, task, arriving)) break;
    const { transaction, replacementId } = startMove(service, task, { to: move.To, leaveBy }, context);
    starts.push(transaction);
    Moves[index] = { ...move, Replacement: replacementId };
  }
  if (starts.length === 0) return undefined;
  const parts = [withRebalance(service, { ...rebalance, Moves, ChangedAt: now }), ...starts];
  return {
    preconditions: parts.flatMap(({ preconditions }) => preconditions),
    changes: parts.flatMap(({ changes }) => changes),
  };
}

/** Returns whether a task is ready, and nothing else is about to replace it. */
function isSteady(view: View, task: Task): boolean {
  const isOnlyLiveTask = [...view.tasksOfSlot(task.ServiceID, task.Slot)].every(
    (other) => other.ID === task.ID || !isLive(other),
  );
  return isOnlyLiveTask && isLive(task) && isKnownReady(view, task) && !isMigrating(task);
}

export function noLongerFits(view: View, move: TaskMove): Ending {
  return { State: 'interrupted', Reason: `${hostnameOf(view, move)} can no longer take a task` };
}

function hostnameOf(view: View, { To }: TaskMove): string {
  const node = view.get('node', To);
  return node === undefined ? `the removed node ${To}` : nameOf('node', node);
}
