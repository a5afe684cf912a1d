import type { Instant } from '../../../base/index.ts';
import {
  checkedPortOf,
  desiredReplicas,
  endedOnItsOwn,
  hasCompleted,
  hasHttpRoutes,
  httpRoutes,
  isHealthReason,
  isJob,
  probeProblem,
  readySince,
  restartPolicy,
  type Service,
  type ServiceDependency,
  serviceModeKind,
  type Task,
  type TaskId,
  updatePolicy,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { hasOpenRoutePorts } from '../../network/ingress/index.ts';
import { finalTask, mayRunGlobal } from '../../replicas/restart/index.ts';
import {
  awaitsPreStop,
  describeLostTask,
  describeMissingPrimary,
  isDirty,
  isInCurrentIteration,
  isKnownReady,
  isLive,
  isPaused,
  isRolling,
  newestOf,
  slotKeyOf,
} from '../../replicas/tasks/index.ts';
import { awaitsStableReplica, isExpectedExit, updateObstacle } from '../../services/update/index.ts';

/**
 * A replica that is retried without a limit has failed after this many attempts. One failure is not enough, because many
 * programs exit until the services that they use accept connections.
 */
export const MAX_ATTEMPTS = 3;

/** How long the nodes get to check the new port of a route on the tasks that already run, in milliseconds. */
const CLOSED_PORT_WAIT_MS = 5_000;

/** An older crash says nothing about the present state of a replica. In milliseconds. */
const CRASH_WINDOW_MS = 600_000;

/**
 * The stages of a replica, in order. It has `started` when its container runs, and it is `running` when it also
 * passes its health check, its readiness probe and its port check. It is `ready` when it has run for the monitor period,
 * or has completed.
 */
const stages = ['pending', 'started', 'running', 'ready'] as const;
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
  /** Set while the service waits on purpose for an unlimited time, such as for a person. The deadline does not run then. */
  readonly suspendsDeadline?: true;
  /** The number of tasks and nodes that were read. */
  readonly scanned: number;
}

interface Replica {
  readonly stage: Stage | 'failed';
  /** The task that explains the stage. */
  readonly task: Task | undefined;
}

/**
 * Determines how far a service is from running its current spec. Reads all its tasks.
 *
 * @param since The store time from which failed attempts count.
 */
export function assessService(view: View, service: Service, since: Instant, now: Instant): Readiness {
  if (service.JobStatus?.IsSkipped) return { state: 'ready', ready: 0, desired: 0, scanned: 0 };
  const { slots, nodes, desired, scanned } = readSlots(view, service);
  const replicas = slots.map((slot) => assessReplica(view, service, slot, since, now));
  const countAt = (minimum: Stage) => replicas.filter(({ stage }) => hasReached(stage, minimum)).length;
  const { Canary } = service.Internal;
  // The stable replicas beside a canary say nothing about the new version, whether they run or fail.
  const updated =
    Canary === undefined ? replicas : replicas.filter(({ task }) => Canary.Slots.includes(task?.Slot ?? 0));
  const readyStage = isJob(service.Spec) ? 'ready' : 'running';
  const ready = Math.min(desired, updated.filter(({ stage }) => hasReached(stage, readyStage)).length);
  const counts = { ready, desired, scanned };

  if (isPaused(service)) return { ...counts, state: 'failed', ...describeFailedUpdate(view, service) };
  const failed = updated.find(({ stage }) => stage === 'failed');
  if (failed?.task !== undefined) return { ...counts, state: 'failed', ...describeFailedTask(view, failed.task) };
  const refusing =
    ready === 0 ? updated.find(({ task }) => keepsPortClosed(service, task, since, now))?.task : undefined;
  if (refusing !== undefined) return { ...counts, state: 'failed', ...describeTask(refusing) };
  const obstacle = updateObstacle(service);
  if (obstacle !== undefined)
    return {
      ...counts,
      state: 'pending',
      message: `the update waits: ${obstacle} (see "ruche explain ${service.Spec.Name}")`,
    };
  if (Canary?.IsWaiting)
    return { ...counts, state: 'pending', message: service.UpdateStatus?.Message ?? '', suspendsDeadline: true };
  if (awaitsStableReplica(view, service)) {
    const stable = replicas.find((replica) => !updated.includes(replica))?.task;
    const cause = stable === undefined ? '' : `: ${describeTask(stable).message}`;
    return { ...counts, state: 'pending', message: `starting a stable replica to run beside the canary${cause}` };
  }
  if (Canary !== undefined) {
    const wait = describeWait(updated);
    return { ...counts, ...wait, state: 'pending', message: `starting the canary${wait ? `: ${wait.message}` : ''}` };
  }
  const stage = stages.findLast((candidate) => countAt(candidate) >= desired) ?? 'pending';
  // Surplus replicas have yet to stop, and an update can still fail while it monitors its last task.
  const isChanging = replicas.length > desired || isRolling(service);
  if (nodes?.size === 0 && hasHttpRoutes(service.Spec.Labels))
    return { ...counts, state: 'pending', message: 'no node is eligible, so its routes have no task' };
  const missingPrimary = hasReached(stage, 'running') ? describeMissingPrimary(view, service) : undefined;
  if (missingPrimary !== undefined) return { ...counts, state: 'started', message: missingPrimary };
  if (stage === 'ready' && !isChanging) {
    const isComplete = replicas.some(({ task }) => task !== undefined && hasCompleted(service.Spec, task));
    return { ...counts, state: 'ready', ...(isComplete && { message: 'it has completed, and is not restarted' }) };
  }
  if (hasReached(stage, 'running') && !isJob(service.Spec))
    return { ...counts, state: 'running', message: 'checking that the tasks keep running' };
  return { ...counts, state: stage, ...describeWait(replicas) };
}

/** Describes a replica that does not run yet, and prefers one whose task reports a cause. */
function describeWait(replicas: readonly Replica[]): ReturnType<typeof describeTask> | undefined {
  const behind = replicas.filter((replica) => !hasReached(replica.stage, 'running')).flatMap(({ task }) => task ?? []);
  const subject = behind.find(({ Status }) => Status.Err !== undefined) ?? behind.find(hasStarted) ?? behind[0];
  if (
    subject?.Status.State === 'ready' &&
    subject.DesiredState === 'ready' &&
    subject.Internal.StartAfter !== undefined
  )
    return { message: subject.Status.Err ?? 'waiting for the old task to stop', taskId: subject.ID };
  return subject && describeTask(subject);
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
  const slots = service.JobStatus?.IsSkipped ? [] : readSlots(view, service).slots;
  for (const tasks of slots) {
    const { stage, task } = assessReplica(view, service, tasks, now, now);
    const isUp = hasReached(stage, 'running');
    const node = view.get('node', newestOf(tasks.filter(({ NodeID }) => NodeID !== undefined))?.NodeID ?? '');
    if (!isUp && node?.Status.State === 'down') {
      lost.push('the node of a replica is down');
      continue;
    }
    const crashes = tasks.filter(
      (each) => endedOnItsOwn(each) && now - each.Internal.AppliedAt < CRASH_WINDOW_MS && !isDirty(view, service, each),
    );
    const hasRecovered = stage === 'ready' && !mayCrashAgain(task, crashes, now);
    if (hasRecovered || (isUp && crashes.length === 0)) continue;
    const witness = newestOf(crashes) ?? task;
    failing.push(witness === undefined ? 'its last update is unfinished' : describeTask(witness).message);
  }
  const missingPrimary = lost.length + failing.length === 0 ? describeMissingPrimary(view, service) : undefined;
  if (missingPrimary !== undefined) failing.push(missingPrimary);
  const obstacle = updateObstacle(service);
  const blocked = obstacle && `it still runs an earlier version, because its update waits: ${obstacle}`;
  return { lost: lost.length, failing: failing.length, message: blocked ?? failing[0] ?? lost[0] };
}

/** A replica that has crashed repeatedly has recovered only when it has run for twice as long as those attempts. */
function mayCrashAgain(task: Task | undefined, crashes: readonly Task[], now: Instant): boolean {
  if (task?.Status.State !== 'running' || crashes.length < 2) return false;
  const lifetimesMs = crashes.map(({ Internal: { AppliedAt, RanSince = AppliedAt } }) => AppliedAt - RanSince);
  return now - task.Internal.AppliedAt < 2 * Math.max(...lifetimesMs);
}

/** Groups the tasks of a service by replica. Only a global service has `nodes`. */
function readSlots(view: View, service: Service) {
  const tasks = [...view.tasksOfService(service.ID)];
  const nodes = serviceModeKind(service.Spec).startsWith('global') ? eligibleNodes(view, service) : undefined;
  const isOnEligibleNode = (task: Task) => nodes === undefined || nodes.has(task.NodeID ?? '');
  const relevant = tasks.filter(
    (task) => task.DesiredState !== 'remove' && isInCurrentIteration(service, task) && isOnEligibleNode(task),
  );
  const slots = [...Map.groupBy(relevant, slotKeyOf).values()];
  const desired = nodes?.size ?? desiredReplicas(service.Spec);
  return { slots, nodes, desired, scanned: tasks.length + (nodes === undefined ? 0 : view.count('node')) };
}

/** Reports whether a service lets those that depend on it with this condition proceed. */
export function meetsCondition({ state }: Readiness, condition: ServiceDependency['Condition']): boolean {
  const stageOf = { started: 'started', healthy: 'running', completed: 'ready' } as const;
  return hasReached(state, stageOf[condition]);
}

/** Explains why an update was paused or rolled back. The update's own message names only the ID of the failed task. */
export function describeFailedUpdate(view: View, service: Service): Pick<Readiness, 'taskId'> & { message: string } {
  const message = service.UpdateStatus?.Message ?? '';
  const hasFailed = (task: Task) => endedOnItsOwn(task) || probeProblem(task.Status) !== undefined;
  const failed = [...view.tasksOfService(service.ID)].filter(hasFailed);
  const { FailedTask } = service.UpdateStatus?.Reason ?? {};
  const task = failed.find(({ ID }) => ID === FailedTask);
  if (task !== undefined) return describeTask(task);
  const newest = service.UpdateStatus?.State === 'rollback_completed' ? newestOf(failed) : undefined;
  return newest === undefined ? { message } : describeTask(newest);
}

/** A task that ran before the deployment is not about to open a port. Requests fail meanwhile, so the wait is short. */
function keepsPortClosed({ Spec }: Service, task: Task | undefined, since: Instant, now: Instant): boolean {
  if (task?.Status.State !== 'running' || task.Internal.AppliedAt >= since) return false;
  const closed = task.Status.Probes?.Ports?.Closed ?? [];
  return (
    now >= since + CLOSED_PORT_WAIT_MS && httpRoutes(Spec.Labels).some((route) => closed.includes(checkedPortOf(route)))
  );
}

function hasReached(state: Readiness['state'], minimum: Stage): boolean {
  return state !== 'failed' && stages.indexOf(state) >= stages.indexOf(minimum);
}

function eligibleNodes(view: View, service: Service): ReadonlySet<string> {
  return new Set([...view.list('node')].filter((node) => mayRunGlobal(service, node)).map(({ ID }) => ID));
}

function assessReplica(view: View, service: Service, tasks: readonly Task[], since: Instant, now: Instant): Replica {
  const isForJob = isJob(service.Spec);
  const current = tasks.filter((task) => !isDirty(view, service, task));
  const completion = isForJob ? tasks.find(({ Status }) => Status.State === 'complete') : undefined;
  if (completion !== undefined) return { stage: 'ready', task: completion };
  const final = tasks.some(isLive) ? undefined : finalTask(view, service, tasks);
  // A rotation changes the spec of a job without a new run.
  if (final !== undefined && (isForJob || current.includes(final))) {
    // A service that is not restarted may exit successfully, unless that leaves a route without a task.
    const hasSucceeded = final.Status.State === 'complete' && !hasHttpRoutes(service.Spec.Labels);
    return { stage: hasSucceeded ? 'ready' : 'failed', task: final };
  }

  const live = current.filter(isLive);
  const running = live.find((task) => isKnownReady(view, task) && hasOpenRoutePorts(view, service, task));
  const hasOldTask = tasks.some((task) => (isLive(task) || awaitsPreStop(view, task)) && !current.includes(task));
  const readyAt = running && readySince(running);
  const isMonitored = readyAt !== undefined && now - readyAt >= updatePolicy(service.Spec).monitorMs;
  if (isMonitored && !isForJob && !hasOldTask) return { stage: 'ready', task: running };
  const failures = current.filter((task) => endedOnItsOwn(task) && task.Internal.AppliedAt > since);
  const isRetriedForever = restartPolicy(service.Spec.TaskTemplate ?? {}).maxAttempts === 0;
  const attempts = failures.filter((task) => !isExpectedExit(view, task)).length;
  if (isRetriedForever && attempts >= MAX_ATTEMPTS) return { stage: 'failed', task: newestOf(failures) };
  if (running !== undefined) return { stage: 'running', task: running };
  const started = live.find(hasStarted);
  if (started !== undefined) return { stage: 'started', task: started };
  return { stage: 'pending', task: newestOf(failures) ?? newestOf(live) };
}

/** The agent mentions the health check and the probes only after it has started the container. */
function hasStarted({ Status }: Task): boolean {
  const { State, Probes } = Status;
  if (Status.Reason === 'post-start-pending') return false;
  if (State === 'running') return Probes !== undefined;
  return State === 'starting' && (Probes !== undefined || isHealthReason(Status.Reason));
}

function describeFailedTask(view: View, task: Task): { message: string; taskId: TaskId } {
  const isLost = !endedOnItsOwn(task) && task.Status.Err === undefined;
  return isLost ? { message: describeLostTask(view, task), taskId: task.ID } : describeTask(task);
}

function describeTask({ ID, Status }: Task): { message: string; taskId: TaskId } {
  const { State, Message } = Status;
  const Err = Status.Err ?? probeProblem(Status);
  // This message quotes the output of the check, which the error does not.
  if (Status.Reason === 'health-check-failed') return { message: Message, taskId: ID };
  if (Err !== undefined) return { message: Err, taskId: ID };
  if (State === 'starting' && Status.Reason === 'post-start-pending') return { message: Message, taskId: ID };
  if (State === 'complete') return { message: 'the container exited with code 0', taskId: ID };
  return { message: isHealthReason(Status.Reason) ? Message : `the task is in the state ${State}`, taskId: ID };
}
