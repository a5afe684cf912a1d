import type { Instant } from '../../../base/index.ts';
import {
  checkedPortOf,
  endedOnItsOwn,
  httpRoutes,
  isHealthReason,
  isJob,
  isTerminal,
  readySince,
  restartPolicy,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  awaitsPreStop,
  finalTask,
  hasOpenRoutePorts,
  isAssigned,
  isDirty,
  isKnownReady,
  isLive,
  isNewer,
  newestOf,
} from '../tasks/index.ts';
import { isCleanExit, isCompletion, isExpectedExit, isFailedStart, monitorPeriodMs, wasStable } from './exits.ts';

/**
 * A replica that is retried without a limit has failed after this many failed starts. One is not enough, because many
 * programs exit until the services that they use accept connections.
 */
export const MAX_FAILED_STARTS = 3;

/** How long the nodes get to check the new port of a route on the tasks that already run, in milliseconds. */
const CLOSED_PORT_WAIT_MS = 5_000;

/**
 * | Reason | Meaning |
 * |---|---|
 * | `no-task` | The slot has no live task with the required version. |
 * | `unassigned` | Its task has no node yet. |
 * | `node-down` | The node of its task is down. |
 * | `starting` | Its container does not run yet, or it is about to be replaced. |
 * | `unready` | Its container runs, but does not pass its health check or its probes. |
 * | `route-port` | It passes its checks, but its node has not confirmed the ports of all its routes. |
 * | `restarting` | It exits at intervals, and is between two runs. |
 */
type WaitReason = 'no-task' | 'unassigned' | 'node-down' | 'starting' | 'unready' | 'route-port' | 'restarting';

/**
 * | Reason | Meaning |
 * |---|---|
 * | `not-restarted` | Its last task has ended, and the restart policy allows no other. |
 * | `crash-loop` | It has had `MAX_FAILED_STARTS` failed starts. |
 * | `route-port` | Its task was running before the operation, and does not listen on the port of a route. |
 * | `health-check` | The server of its new task is up, but the health check has not passed within its retries. |
 */
type FailureReason = 'not-restarted' | 'crash-loop' | 'route-port' | 'health-check';

export type ReplicaState =
  | {
      readonly state: 'waiting';
      readonly reason: WaitReason;
      /** The live task. It is absent only for `no-task`. */
      readonly task: Task | undefined;
      /** The last task that has ended on its own during the observation. */
      readonly lastExit: Task | undefined;
    }
  /** It gets traffic. It is stable from `stableAt` on, which is absent while it still waits for an old task to stop. */
  | { readonly state: 'ready'; readonly task: Task; readonly stableAt: Instant | undefined }
  /** It has been ready for the monitor period. */
  | { readonly state: 'stable'; readonly task: Task }
  /** It belongs to a job or to a one-shot service, and has done its work. */
  | { readonly state: 'completed'; readonly task: Task }
  | { readonly state: 'failed'; readonly reason: FailureReason; readonly task: Task };

export interface Observation {
  /** The store time at which the operation began. Earlier failed starts do not count. */
  readonly since: Instant;
  readonly now: Instant;
  /**
   * - `any`: Tasks of every version count. This suits whatever does not care about updates.
   * - `current`: Only tasks with the spec that the slot must run count.
   * - `new`: Like `current`, but the operation has written that spec. So even a crash of a stable task counts against it.
   */
  readonly version: 'any' | 'current' | 'new';
}

/**
 * Says whether a replica is up. An operation may report success only when `isSettled` holds for its replicas.
 *
 * @param slot The tasks of one slot, including its history. For a job, they must be those of one run.
 */
export function replicaState(
  view: View,
  service: Service,
  slot: readonly Task[],
  observation: Observation,
): ReplicaState {
  const { since, now, version } = observation;
  const tasks = version === 'any' ? slot : slot.filter((task) => !isDirty(view, service, task));
  const result = finalState(view, service, slot, tasks);
  if (result !== undefined) return result;

  const live = tasks.filter(isLive);
  const serving = live.find((task) => isKnownReady(view, task) && hasOpenRoutePorts(view, service, task));
  const hasOldTask = slot.some((task) => (isLive(task) || awaitsPreStop(view, task)) && !tasks.includes(task));
  const periodicExit = lastPeriodicExit(service, tasks, observation);
  // The earlier runs of a periodic replica have shown that it works.
  const monitorMs = periodicExit === undefined ? monitorPeriodMs(service) : 0;
  const readyAt = serving === undefined || hasOldTask || isJob(service.Spec) ? undefined : readySince(serving);
  const stableAt = readyAt === undefined ? undefined : readyAt + monitorMs;
  if (serving !== undefined && stableAt !== undefined && now >= stableAt) return { state: 'stable', task: serving };

  const exits = tasks.filter((task) => endedOnItsOwn(task) && task.Internal.AppliedAt > since);
  const lastExit = newestOf(exits);
  if (lastExit !== undefined && isCrashLoop(view, service, exits, observation))
    return { state: 'failed', reason: 'crash-loop', task: lastExit };
  if (serving !== undefined) return { state: 'ready', task: serving, stableAt };

  const task = live.find((each) => isKnownReady(view, each)) ?? live.find(hasStarted) ?? newestOf(live);
  if (task === undefined) return { state: 'waiting', reason: 'no-task', task, lastExit };
  if (keepsPortClosed(service, task, observation)) return { state: 'failed', reason: 'route-port', task };
  if (version === 'new' && task.Status.Reason === 'health-check-overdue')
    return { state: 'failed', reason: 'health-check', task };
  const isBetweenRuns = periodicExit !== undefined && now < restartDeadline(service, periodicExit);
  return { state: 'waiting', reason: isBetweenRuns ? 'restarting' : waitReason(view, task), task, lastExit };
}

/** Reports whether a replica works at this moment, or has done its work. */
export function isUp({ state }: ReplicaState): boolean {
  return state === 'ready' || state === 'stable' || state === 'completed';
}

/** Reports whether an operation has no reason to wait for a replica any longer. */
export function isSettled(replica: ReplicaState): boolean {
  if (replica.state === 'waiting') return replica.reason === 'restarting';
  return replica.state === 'stable' || replica.state === 'completed';
}

/** Returns the state of a slot that gets no further task. `tasks` are those of its tasks that have the required version. */
function finalState(
  view: View,
  service: Service,
  slot: readonly Task[],
  tasks: readonly Task[],
): ReplicaState | undefined {
  const isForJob = isJob(service.Spec);
  const completion = isForJob ? slot.find((task) => isCompletion(view, service, task)) : undefined;
  if (completion !== undefined) return { state: 'completed', task: completion };
  // A task that has completed stays live until the restart loop has seen it.
  if (slot.some((task) => isLive(task) && !isCompletion(view, service, task))) return undefined;
  const task = finalTask(view, service, slot);
  // A rotation changes the spec of a job without a new run.
  if (task === undefined || !(isForJob || tasks.includes(task))) return undefined;
  if (isCompletion(view, service, task)) return { state: 'completed', task };
  return { state: 'failed', reason: 'not-restarted', task };
}

/** A restart policy with a limit decides by itself when a replica has failed. */
function isCrashLoop(view: View, service: Service, exits: readonly Task[], { version }: Observation): boolean {
  if (restartPolicy(service.Spec.TaskTemplate ?? {}).maxAttempts !== 0) return false;
  const isFailure = (task: Task) =>
    version === 'new' ? !isCleanExit(service, task) && !isExpectedExit(view, task) : isFailedStart(view, service, task);
  return exits.filter(isFailure).length >= MAX_FAILED_STARTS;
}

/** Returns the last exit of a replica whose last two tasks have each been stable and have then ended on their own. */
function lastPeriodicExit(service: Service, tasks: readonly Task[], { version }: Observation): Task | undefined {
  if (tasks.length < 2) return undefined;
  const ended = tasks.filter(({ Status }) => isTerminal(Status.State));
  const [last, previous] = ended.sort((a, b) => (isNewer(a, b) ? -1 : 1));
  if (last === undefined || previous === undefined) return undefined;
  const isRoutine = (task: Task) =>
    version === 'new' ? isCleanExit(service, task) : endedOnItsOwn(task) && wasStable(service, task);
  return isRoutine(last) && isRoutine(previous) ? last : undefined;
}

/** Returns the store time by which the successor of a task is ready, unless something is wrong. */
function restartDeadline(service: Service, { Internal }: Task): Instant {
  return Internal.AppliedAt + restartPolicy(service.Spec.TaskTemplate ?? {}).delayMs + monitorPeriodMs(service);
}

/** A task that ran before the operation is not about to open a port. Requests fail meanwhile, so the wait is short. */
function keepsPortClosed({ Spec }: Service, task: Task, { since, now }: Observation): boolean {
  if (task.Status.State !== 'running' || task.Internal.AppliedAt >= since) return false;
  const closed = task.Status.Probes?.Ports?.Closed ?? [];
  const hasClosedPort = httpRoutes(Spec.Labels).some((route) => closed.includes(checkedPortOf(route)));
  return hasClosedPort && now - since >= CLOSED_PORT_WAIT_MS;
}

function waitReason(view: View, task: Task): WaitReason {
  const node = view.get('node', task.NodeID ?? '');
  if (node === undefined || !isAssigned(task)) return 'unassigned';
  if (node.Status.State === 'down') return 'node-down';
  if (isKnownReady(view, task)) return 'route-port';
  return hasStarted(task) ? 'unready' : 'starting';
}

/** The agent mentions the health check and the probes only after it has started the container. */
function hasStarted({ Status }: Task): boolean {
  const { State, Probes } = Status;
  if (Status.Reason === 'post-start-pending') return false;
  if (State === 'running') return Probes !== undefined;
  return State === 'starting' && (Probes !== undefined || isHealthReason(Status.Reason));
}
