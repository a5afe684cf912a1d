/** Determines how far the replicas of a service have come in starting, and whether any of them has failed. */

import type { Instant } from '../../../../base/index.ts';
import { quoteCommand } from '../../../../contract/index.ts';
import {
  hasCompleted,
  hasGroupNode,
  hasHttpRoutes,
  isJob,
  nameOf,
  type Service,
  type ServiceDependency,
  type Task,
  type TaskId,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { affinityViolations } from '../../../placement/affinity/index.ts';
import {
  crashesAmong,
  describePreparation,
  describeReplica,
  describeTask,
  describeWait,
  isSettled,
  isUp,
  type Observation,
  type ReplicaState,
  replicaState,
  replicasOf,
  slotsOf,
} from '../../../replicas/state/index.ts';
import {
  awaitsSecondCopy,
  currentVersion,
  describeMissingPrimary,
  isGlobal,
  isLive,
  isOutdated,
  isPaused,
  isRolling,
  newestOf,
  SECOND_COPY_MESSAGE,
} from '../../../replicas/tasks/index.ts';
import { awaitsStableReplica, describeFailedUpdate, updateObstacle } from '../../../services/update/index.ts';

/** How long a crash counts against a replica, in milliseconds. An older one says nothing about its present state. */
const CRASH_WINDOW_MS = 600_000;

/**
 * The stages that the conditions of `depends_on` wait for, in order. A replica has `started` when its container runs,
 * is `ready` when it passes its checks, and is `settled` when it is stable or has completed.
 */
const stages = ['pending', 'started', 'ready', 'settled'] as const;
type Stage = (typeof stages)[number];

export interface Readiness {
  /** The stage that all replicas have reached with the current spec. */
  readonly state: Stage | 'failed';
  /** The number of replicas that run. For a job, only the completed ones count. */
  readonly ready: number;
  readonly desired: number;
  /** What the service waits for, or why it has failed. */
  readonly message?: string;
  readonly taskId?: TaskId;
  /**
   * Set while the service waits on purpose for an unlimited time, such as for a person. The deadline does not run then.
   */
  readonly suspendsDeadline?: true;
  /** The number of tasks and nodes that were read. The deployment loop slows down in proportion to this cost. */
  readonly scanned: number;
}

/** Determines how far a service is from running its current spec, whatever has happened before. Reads all its tasks. */
export function assessService(view: View, service: Service, now: Instant): Readiness {
  return observeService(view, service, { since: now, now, version: 'current' });
}

/**
 * Determines how far a service is from running its current spec during a deployment. Tasks that have failed since the
 * deployment wrote the service count against it.
 */
export function observeService(view: View, service: Service, observation: Observation): Readiness {
  const { replicas, desired, scanned } = replicasOf(view, service, observation);
  const { Canary } = service.Internal;
  // During a canary, the replicas with the old version say nothing about the new one, whether they run or fail.
  const updated =
    Canary === undefined ? replicas : replicas.filter(({ task }) => Canary.Slots.includes(task?.Slot ?? 0));
  const ready = Math.min(desired, countAt(updated, isJob(service.Spec) ? 'settled' : 'ready'));
  const counts = { ready, desired, scanned };

  if (isPaused(service)) return { ...counts, state: 'failed', ...describeFailedUpdate(view, service) };
  // While some replicas serve a route, the update may still replace those that do not.
  const failed = updated.find(
    (replica) => replica.state === 'failed' && (replica.reason !== 'route-port' || ready === 0),
  );
  if (failed !== undefined) return { ...counts, state: 'failed', ...describeReplica(view, failed) };
  const pause = describeUpdatePause(view, service, replicas, updated);
  if (pause !== undefined) return { ...counts, state: 'pending', ...pause };
  if (desired === 0 && isGlobal(service) && hasHttpRoutes(service.Spec.Labels))
    return { ...counts, state: 'pending', message: 'no node is eligible, so its routes have no task' };
  const stage = commonStage(view, service, replicas, desired);
  if (hasReached(stage.state, 'ready') && awaitsSecondCopy(view, currentVersion(service), observation.now))
    return { ...counts, state: 'ready', message: SECOND_COPY_MESSAGE };
  return { ...counts, ...stage };
}

/**
 * Describes an update that is waiting, either because too many replicas are unavailable or for the promotion of its
 * canary.
 */
function describeUpdatePause(
  view: View,
  service: Service,
  replicas: readonly ReplicaState[],
  updated: readonly ReplicaState[],
): Pick<Readiness, 'message' | 'taskId' | 'suspendsDeadline'> | undefined {
  const obstacle = updateObstacle(service);
  if (obstacle !== undefined)
    return {
      message: `the update waits: ${obstacle} (see ${quoteCommand({ Kind: 'explain', Service: nameOf('service', service) })})`,
    };
  const { Canary } = service.Internal;
  if (Canary === undefined) return undefined;
  if (Canary.IsWaiting) return { message: service.UpdateStatus?.Message ?? '', suspendsDeadline: true };
  if (awaitsStableReplica(view, service)) {
    const stable = describeWait(
      view,
      replicas.filter((replica) => !updated.includes(replica)),
    );
    return { message: `starting a stable replica to run beside the canary${stable ? `: ${stable.message}` : ''}` };
  }
  const wait = describeWait(view, updated);
  return { ...wait, message: `starting the canary${wait ? `: ${wait.message}` : ''}` };
}

function commonStage(
  view: View,
  service: Service,
  replicas: readonly ReplicaState[],
  desired: number,
): Pick<Readiness, 'message' | 'taskId'> & { readonly state: Stage } {
  const stage = stages.findLast((proposed) => countAt(replicas, proposed) >= desired) ?? 'pending';
  const missingPrimary = hasReached(stage, 'ready') ? describeMissingPrimary(view, service) : undefined;
  if (missingPrimary !== undefined) return { state: 'started', message: missingPrimary };
  if (isJob(service.Spec)) return { state: stage, ...(describeWait(view, replicas) ?? describeRunningJob(replicas)) };
  if (!hasReached(stage, 'ready'))
    return { state: stage, ...(describePreparation(view, service) ?? describeWait(view, replicas)) };
  // Surplus replicas have yet to stop, and an update can still fail while it monitors its last task.
  const isChanging = replicas.length > desired || isRolling(service);
  if (stage !== 'settled' || isChanging) return { state: 'ready', message: describeMonitoring(service) };
  const isRegrouping =
    hasGroupNode(service.Spec) && affinityViolations(view, service).some(({ obstacle }) => !obstacle);
  if (isRegrouping) return { state: 'ready', message: 'moving to the node of its group' };
  const isOneShot = replicas.some(({ state, task }) => state === 'completed' && hasCompleted(service.Spec, task));
  return { state: 'settled', ...(isOneShot && { message: 'it has completed, and is not restarted' }) };
}

/** Describes the monitor period. All replicas get traffic by then, so the user need not wait to try the release. */
function describeMonitoring(service: Service): string {
  const { Labels, EndpointSpec } = service.Spec;
  const hasVisitors = hasHttpRoutes(Labels) || (EndpointSpec?.Ports ?? []).length > 0;
  const tasks = isRolling(service) ? 'the new tasks' : 'the tasks';
  return `${tasks} are ${hasVisitors ? 'already serving' : 'ready'}; checking that they keep running`;
}

/** Names a task of a job that is still running. If the deployment times out, it prints the log of that task. */
function describeRunningJob(replicas: readonly ReplicaState[]): Pick<Readiness, 'message' | 'taskId'> | undefined {
  const task = replicas.find(({ state }) => state === 'ready')?.task;
  return task && { message: 'the job is still running', taskId: task.ID };
}

function countAt(replicas: readonly ReplicaState[], minimum: Stage): number {
  return replicas.filter((replica) => hasReached(stageOf(replica), minimum)).length;
}

function stageOf(replica: ReplicaState): Stage {
  if (isSettled(replica)) return 'settled';
  if (replica.state === 'ready') return 'ready';
  const reason = 'reason' in replica ? replica.reason : undefined;
  return reason === 'unready' || reason === 'route-port' ? 'started' : 'pending';
}

function hasReached(state: Readiness['state'], minimum: Stage): boolean {
  return state !== 'failed' && stages.indexOf(state) >= stages.indexOf(minimum);
}

/** Reports whether a service lets those that depend on it with this condition proceed. */
export function meetsCondition({ state }: Readiness, condition: ServiceDependency['Condition']): boolean {
  const required = { started: 'started', healthy: 'ready', completed: 'settled' } as const;
  return hasReached(state, required[condition]);
}

/** Reports whether a task of an earlier version still runs, and is not about to stop. */
export function hasOldTask(view: View, service: Service): boolean {
  for (const task of view.tasksOfService(service.ID))
    if (isLive(task) && task.Status.State === 'running' && isOutdated(view, service, task)) return true;
  return false;
}

/** The replicas of a service that do not work. */
export interface Faults {
  /** The number of replicas whose node is down. */
  readonly lost: number;
  /** The number of other replicas that are not ready, or that keep crashing. */
  readonly failing: number;
  /** The cause for one of them. It is absent if there are none. */
  readonly message: string | undefined;
}

/** Counts the replicas that do not work, whenever their trouble began. Reads all tasks of the service. */
export function findFaults(view: View, service: Service, now: Instant): Faults {
  const lost: string[] = [];
  const failing: string[] = [];
  for (const tasks of slotsOf(view, service).slots) {
    const replica = replicaState(view, service, tasks, { since: now, now, version: 'current' });
    const node = view.get('node', newestOf(tasks.filter(({ NodeID }) => NodeID !== undefined))?.NodeID ?? '');
    if (!isUp(replica) && node?.Status.State === 'down') {
      lost.push('the node of a replica is down');
      continue;
    }
    const crashes = crashesAmong(view, service, tasks, now - CRASH_WINDOW_MS);
    if (isWorking(replica, crashes, now)) continue;
    const witness = newestOf(crashes) ?? replica.task;
    failing.push(witness === undefined ? 'its last update is unfinished' : describeTask(witness).message);
  }
  const missingPrimary = lost.length + failing.length === 0 ? describeMissingPrimary(view, service) : undefined;
  if (missingPrimary !== undefined) failing.push(missingPrimary);
  const obstacle = updateObstacle(service);
  const blocked = obstacle && `it still runs an earlier version, because its update waits: ${obstacle}`;
  return { lost: lost.length, failing: failing.length, message: blocked ?? failing[0] ?? lost[0] };
}

/**
 * Reports whether a replica works. One that has crashed repeatedly has recovered only when it has run for twice as long
 * as those attempts did.
 */
function isWorking(replica: ReplicaState, crashes: readonly Task[], now: Instant): boolean {
  if (crashes.length === 0) return isUp(replica) || isSettled(replica);
  if (replica.state !== 'stable') return replica.state === 'completed';
  const lifetimesMs = crashes.map(({ Internal: { AppliedAt, RanSince = AppliedAt } }) => AppliedAt - RanSince);
  return crashes.length < 2 || now - replica.task.Internal.AppliedAt >= 2 * Math.max(...lifetimesMs);
}
