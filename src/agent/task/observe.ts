import type { Instant } from '../../base/index.ts';
import {
  type ContainerStatus,
  compareStates,
  equalCanonical,
  failsReadiness,
  interruptionMessages,
  isFailedCheckReason,
  isTerminal,
  type ProbeStatuses,
  parseInstant,
  type TaskReason,
  type TaskState,
  type TaskStatus,
  type Timestamp,
  timestamp,
} from '../../model/index.ts';
import { UNCHECKED_PORTS } from '../probes/port-tracker.ts';
import { applicableCheck } from '../probes/release-check.ts';
import { PENDING } from '../probes/tracker.ts';
import { type ContainerInfo, containerStatus, SIGKILL_EXIT_CODE } from './container-info.ts';
import type { HookKind, TaskError, TaskMachine } from './events.ts';
import { HEALTH_PENDING_MESSAGE, healthTimeoutError, UNHEALTHY } from './health.ts';

const HOST_RESTARTED = interruptionMessages.reboot;
const READINESS_PENDING = 'starting: the readiness probe has not succeeded yet';
const PORTS_PENDING = 'starting: the port of a route does not respond yet';
const RELEASE_PENDING = 'starting: the task does not behave like the previous release yet';
const POST_START_PENDING = 'starting: the post_start hook has not finished yet';
const KILLED = 'killed after the grace period';
const STARTED_AGAIN = 'started again after the host restarted';

const unhealthy = (text = UNHEALTHY): TaskError => ({ reason: 'unhealthy', text });

/** Returns whether the task is assigned and its desired state is not past `complete`. */
export function shouldRun({ isRemoved, desired }: TaskMachine): boolean {
  return !isRemoved && compareStates(desired, 'complete') <= 0;
}

/**
 * Returns whether the container can be removed as soon as it exits, because the managers will delete the task once they
 * learn of the exit.
 */
export function isToBeRemoved({ isRemoved, desired }: TaskMachine): boolean {
  return isRemoved || desired === 'remove';
}

/**
 * Returns whether the engine may be starting the container, although it reports it as created. An engine can complete a
 * request after the agent has canceled it or has restarted. Only the removal of the container rules that out.
 */
export function mayStillStart({ status, container }: TaskMachine): boolean {
  return status.State === 'starting' && container?.phase === 'created';
}

/** Returns whether load balancers may be sending connections to the task. They never do for an unassigned task. */
export function isServing({ policy, status, container, isRemoved }: TaskMachine): boolean {
  return policy.isLoadBalanced && status.State === 'running' && container?.phase === 'running' && !isRemoved;
}

/** Returns the hook that must be running now. A task that has failed a check or lost its lease stops without one. */
export function dueHook(machine: TaskMachine): HookKind | undefined {
  const { policy, status, container, stopCause, hookResults } = machine;
  if (policy.hooks === undefined || container?.phase !== 'running') return undefined;
  if (stopCause !== undefined || isTerminal(status.State)) return undefined;
  const hook = shouldRun(machine) ? 'post_start' : 'pre_stop';
  if (policy.hooks[hook] === undefined || hookResults?.[hook] !== undefined) return undefined;
  const isDue = hook === 'post_start' ? status.Reason === 'post-start-pending' : status.Reason !== 'pre-stop-ended';
  return isDue ? hook : undefined;
}

function healthOf({ earlyHealth }: TaskMachine, { health }: ContainerInfo): ContainerInfo['health'] {
  return health === 'starting' ? (earlyHealth ?? health) : health;
}

type Draining = TaskMachine & { readonly drain: Extract<TaskMachine['drain'], object> };

/** Returns whether stopping the container is waiting for the endpoint drain. */
export function isDraining(machine: TaskMachine): machine is Draining {
  return isServing(machine) && typeof machine.drain === 'object';
}

/**
 * Applies the next transition that follows from the machine's current state. Returns `undefined` if there is none.
 * `now` is the time of day for the status, and `monotonicNow` is the time for deadlines.
 */
export function observe(machine: TaskMachine, now: Instant, monotonicNow: Instant): TaskMachine | undefined {
  const { State } = machine.status;
  if (isTerminal(State) || machine.isRemoved) return undefined;
  if (compareStates(State, 'accepted') < 0) return transition(machine, 'accepted', { message: 'accepted', at: now });
  if (!machine.isListed) return observePreStop(machine, now) ?? syncBlockedReason(machine, now);
  if (!shouldRun(machine))
    return (
      observeStopping(machine, now) ??
      observePreStop(machine, now) ??
      syncProbes(machine) ??
      syncBlockedReason(machine, now)
    );
  if (machine.fatalError !== undefined) return observeFatal(machine, machine.fatalError, now);
  if (machine.stopCause !== undefined && hasExpiredUnstarted(machine))
    return observeFatal(machine, machine.stopCause, now);
  return (
    observeActive(machine, now, monotonicNow) ??
    syncProbes(machine) ??
    syncOomKill(machine) ??
    syncBlockedReason(machine, now)
  );
}

/** Reports that a container has lost a child process to the OOM killer. Its state does not change, so no transition would. */
function syncOomKill(machine: TaskMachine): TaskMachine | undefined {
  const { container, status } = machine;
  if (container?.phase !== 'running' || !container.oomKilled || status.ContainerStatus?.HasOomKill) return undefined;
  return { ...machine, status: { ...status, ContainerStatus: statusOfContainer(machine, container) } };
}

/** A container that has run reports its own exit. Until a pending step finishes, it is unknown whether one has. */
function hasExpiredUnstarted(machine: TaskMachine): boolean {
  const { lease, step, needsInspect, container } = machine;
  const hasStarted = container !== undefined && container.phase !== 'created';
  return lease?.phase === 'expired' && step === undefined && !needsInspect && !hasStarted && !mayStillStart(machine);
}

/** Copies the statuses of the probes to the task's status. The timestamp stays, because the state has not changed. */
function syncProbes(machine: TaskMachine): TaskMachine | undefined {
  const { status } = machine;
  const Probes = probesToReport(machine, status.State);
  if (Probes === undefined || equalCanonical(Probes, status.Probes)) return undefined;
  return { ...machine, status: { ...status, Probes } };
}

/** Probes are reported from the start of the container. A task that has ended keeps their last statuses. */
function probesToReport({ probes, status, container }: TaskMachine, state: TaskState): ProbeStatuses | undefined {
  const isProbed = state === 'running' || (state === 'starting' && container?.phase === 'running');
  return isProbed ? probes : status.Probes;
}

/** Returns the error for a task that has failed its liveness probe. */
function livenessError({ probes }: TaskMachine): TaskError | undefined {
  const liveness = probes?.Liveness;
  return liveness?.State === 'failing'
    ? unhealthy(`${UNHEALTHY}: the liveness probe failed: ${liveness.Message}`)
    : undefined;
}

function observeStopping(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  // Until the pending step finishes, it is unknown whether there is a container to stop.
  if (machine.needsInspect || (machine.step !== undefined && machine.step.kind !== 'stop')) return undefined;
  if (machine.container?.phase === 'running' || mayStillStart(machine)) return undefined;
  // The engine's event can come before the result of the stop, which says whether the exit was a kill.
  if (machine.step !== undefined && machine.container?.exitCode === SIGKILL_EXIT_CODE) return undefined;
  const text = machine.hookResults?.pre_stop?.error;
  const error: TaskError | undefined = text === undefined ? undefined : { reason: 'other', text };
  if (machine.container?.wasKilled)
    return transition(machine, 'shutdown', { message: KILLED, reason: 'killed', error, at: now });
  return transition(machine, 'shutdown', { message: 'shutdown', error, at: now });
}

/** Tells the managers to take the task's traffic away, because its `pre_stop` hook has ended or cannot run. */
function observePreStop(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { policy, status, isListed, blockedReason, hookResults } = machine;
  if (policy.hooks?.pre_stop === undefined || shouldRun(machine) || status.State !== 'running') return undefined;
  const isOver = isListed ? dueHook(machine) === undefined : blockedReason !== undefined;
  if (!isOver || status.Reason === 'pre-stop-ended') return undefined;
  const Message = hookResults?.pre_stop?.error ?? 'stopping';
  return { ...machine, status: { ...status, Timestamp: timestamp(now), Message, Reason: 'pre-stop-ended' } };
}

function observePostStart(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const result = machine.hookResults?.post_start;
  if (result === undefined) return undefined;
  if (result.error !== undefined) return { ...machine, stopCause: { reason: 'other', text: result.error } };
  return transition(machine, 'starting', { message: 'starting', at: now });
}

function observeFatal(machine: TaskMachine, fatal: TaskError, now: Instant): TaskMachine {
  const { State, Message, Reason } = machine.status;
  const finalState = compareStates(State, 'starting') < 0 ? 'rejected' : 'failed';
  return transition(machine, finalState, { message: Message, reason: Reason, error: fatal, at: now });
}

function observeActive(machine: TaskMachine, now: Instant, monotonicNow: Instant): TaskMachine | undefined {
  const { container } = machine;
  switch (machine.status.State) {
    case 'accepted':
      return transition(machine, 'preparing', { message: 'preparing', at: now });
    case 'preparing':
      return container === undefined ? undefined : transition(machine, 'ready', { message: 'prepared', at: now });
    case 'ready':
      // The task stays here while its desired state is `ready`. The manager component that delays it has a deadline in
      // the store.
      if (container === undefined || machine.desired === 'ready') return undefined;
      if (machine.policy.hooks?.post_start !== undefined)
        return transition(machine, 'starting', { message: POST_START_PENDING, reason: 'post-start-pending', at: now });
      return transition(machine, 'starting', { message: 'starting', at: now });
    case 'starting':
      if (container?.phase === 'running') return observeHealth(machine, container, now, monotonicNow);
      // A container that exited before it was inspected still counts as started.
      if (hasRun(machine)) return transition(machine, 'running', { message: 'started', at: now });
      return observeExit(machine, now);
    case 'running':
      if (container?.phase === 'running') return syncPortCheck(machine) ?? observeRunning(machine, container, now);
      return observeExit(machine, now);
    default:
      return undefined;
  }
}

function hasRun({ container, killedByReboot, stopCause, probes, policy }: TaskMachine): boolean {
  if (probes?.Readiness !== undefined || policy.portCheck !== undefined) return false;
  if (container === undefined || container.phase !== 'exited' || container.health !== 'none') return false;
  if (applicableCheck(policy.releaseCheck, container) !== undefined) return false;
  return container.startedAt !== undefined && stopCause === undefined && !killedByReboot;
}

/** Returns whether the task's next state depends on the result of its health check. */
export function isAwaitingHealth(machine: TaskMachine): boolean {
  const { status, isListed, fatalError, stopCause, container } = machine;
  if (status.State !== 'starting' || !isListed || fatalError !== undefined || stopCause !== undefined) return false;
  return shouldRun(machine) && container?.phase === 'running';
}

/**
 * Keeps the task in `starting` until the engine reports a health result or the health deadline passes, and then until
 * its readiness probe, its port check and its release check pass.
 */
function observeHealth(
  machine: TaskMachine,
  container: ContainerInfo,
  now: Instant,
  monotonicNow: Instant,
): TaskMachine | undefined {
  const { healthTimeoutMs } = container;
  const health = healthOf(machine, container);
  if (machine.stopCause !== undefined) return undefined;
  if (health === 'unhealthy') return { ...machine, stopCause: unhealthy(), healthDeadline: undefined };
  const stopCause = livenessError(machine);
  if (stopCause !== undefined) return { ...machine, stopCause, healthDeadline: undefined };
  if (machine.status.Reason === 'post-start-pending') return observePostStart(machine, now);
  if (health !== 'starting' || healthTimeoutMs === undefined) return observeReadiness(machine, now);
  const { message, reason } = describeHealthWait(machine, container);
  if (machine.status.Message !== message) return transition(machine, 'starting', { message, reason, at: now });
  if (container.startupCheck !== undefined) return undefined;
  if (machine.healthDeadline === undefined) return { ...machine, healthDeadline: monotonicNow + healthTimeoutMs };
  if (monotonicNow < machine.healthDeadline) return undefined;
  return { ...machine, stopCause: unhealthy(healthTimeoutError(healthTimeoutMs)), healthDeadline: undefined };
}

function describeHealthWait(
  { overdueCheck }: TaskMachine,
  { healthReport }: ContainerInfo,
): Pick<Transition, 'message' | 'reason'> {
  if (overdueCheck !== undefined) return { message: overdueCheck, reason: 'health-check-overdue' };
  if (healthReport !== undefined) return { message: healthReport, reason: 'health-check-failed' };
  return { message: HEALTH_PENDING_MESSAGE, reason: 'health-check-pending' };
}

/** The wait has no deadline, because a task that is not ready keeps running. An update has a deadline of its own. */
function observeReadiness(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  if (machine.healthDeadline !== undefined) return { ...machine, healthDeadline: undefined };
  const isWaiting = machine.probes !== undefined && failsReadiness({ Probes: machine.probes });
  if (!isWaiting) return syncPortCheck(machine) ?? observePorts(machine, now);
  return reportWait(machine, READINESS_PENDING, now);
}

function observePorts(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { needsAll, decidesReadiness } = machine.policy.portCheck ?? {};
  const isWaiting = (needsAll || decidesReadiness) && machine.probes?.Ports?.State !== 'passing';
  return isWaiting ? reportWait(machine, PORTS_PENDING, now) : observeRelease(machine, now);
}

/** Adds the status of the release check, which starts that check. The status is removed when the task is first ready. */
function observeRelease(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { policy, container } = machine;
  const { Release, ...others } = machine.probes ?? {};
  const check = container && applicableCheck(policy.releaseCheck, container);
  if (check === undefined || Release?.State === 'passing') {
    const probes = Release === undefined ? machine.probes : nonEmpty(others);
    return transition({ ...machine, probes }, 'running', { message: 'started', at: now });
  }
  if (Release === undefined) return { ...machine, probes: { ...others, Release: PENDING } };
  return reportWait(machine, RELEASE_PENDING, now);
}

function nonEmpty(statuses: ProbeStatuses): ProbeStatuses | undefined {
  return Object.keys(statuses).length === 0 ? undefined : statuses;
}

/** Returns `undefined` if the status already has that message. */
function reportWait(machine: TaskMachine, message: string, now: Instant): TaskMachine | undefined {
  return machine.status.Message === message ? undefined : transition(machine, 'starting', { message, at: now });
}

/** Adds the status of the port check, which starts the check, or removes it if the task no longer has routes. */
function syncPortCheck(machine: TaskMachine): TaskMachine | undefined {
  const { Ports, ...others } = machine.probes ?? {};
  if (machine.policy.portCheck === undefined) return Ports && { ...machine, probes: others };
  return Ports === undefined ? { ...machine, probes: { ...others, Ports: UNCHECKED_PORTS } } : undefined;
}

function observeRunning(machine: TaskMachine, container: ContainerInfo, now: Instant): TaskMachine | undefined {
  const { offlineRestart, status, stopCause } = machine;
  if (offlineRestart?.phase === 'starting' || status.Reason === 'host-restarted') {
    const restarted = transition(machine, 'running', { message: STARTED_AGAIN, at: now });
    return { ...restarted, offlineRestart: undefined, killedByReboot: false };
  }
  // A previous agent process may have marked the task as failing, which removes it from load balancers, and crashed
  // before stopping it.
  const isFailing = healthOf(machine, container) === 'unhealthy' || status.IsFailing === true;
  const cause = livenessError(machine) ?? (isFailing ? unhealthy() : undefined);
  if (cause === undefined || stopCause !== undefined) return undefined;
  return { ...machine, stopCause: cause, status: { ...status, Timestamp: timestamp(now), IsFailing: true } };
}

function statusOfContainer({ policy, imageWarning }: TaskMachine, container: ContainerInfo): ContainerStatus {
  if (!policy.reportsImage) return containerStatus(container);
  return {
    ...containerStatus(container),
    ...(container.imageId !== undefined && { ImageID: container.imageId }),
    ...(imageWarning !== undefined && { ImageWarning: imageWarning }),
  };
}

function observeExit(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { container, status } = machine;
  // A later agent process recognizes the cause of the exit by this reason.
  if (machine.offlineRestart !== undefined && status.Reason !== 'host-restarted')
    return { ...machine, status: { ...status, Message: HOST_RESTARTED, Reason: 'host-restarted' } };
  if (machine.offlineRestart !== undefined || container?.phase === 'created') return undefined;
  if (container === undefined) {
    const text = `No such container: ${status.ContainerStatus?.ContainerID ?? 'of this task'}`;
    const error = machine.stopCause ?? { reason: 'container-missing', text };
    return transition(machine, 'failed', { ...exitMessage(machine), error, at: now });
  }
  const at = exitTime(container, status, now);
  // Many programs exit with code 0 when they are told to stop, so that code does not prove that the work is done.
  const isInterrupted = machine.killedByReboot || (machine.wasSignaled === true && machine.desired === 'complete');
  const isStopped = stopCauseOf(machine, container) !== undefined;
  if (container.exitCode === 0 && !isStopped && !isInterrupted)
    return transition(machine, 'complete', {
      message: 'finished',
      reason: hasDoneItsWork(machine, container) ? 'completed' : undefined,
      at,
    });
  // The health check does not count until the hook has finished, so its result must not hide the hook's failure.
  const isInHook = status.Reason === 'post-start-pending';
  const healthReport = isStopped && !isInHook ? container.healthReport : undefined;
  return transition(machine, 'failed', {
    ...exitMessage(machine, healthReport),
    error: exitError(machine, container),
    at,
  });
}

/** A server such as PostgreSQL also exits with code 0, but only when it is told to. Having passed a check marks a server too. */
function hasDoneItsWork({ policy, status, wasSignaled }: TaskMachine, { health }: ContainerInfo): boolean {
  if (!policy.mayComplete || wasSignaled) return false;
  const hasCheck = health !== 'none' || policy.probes !== undefined;
  return !(hasCheck && status.State === 'running');
}

function exitMessage(
  { status, killedByReboot }: TaskMachine,
  healthReport?: string,
): Pick<Transition, 'message' | 'reason'> {
  if (healthReport !== undefined) return { message: healthReport, reason: 'health-check-failed' };
  if (killedByReboot) return { message: HOST_RESTARTED, reason: 'host-restarted' };
  const reason = status.Reason;
  // The check did not end this container, so its last result must not hide the exit code.
  if (isFailedCheckReason(reason)) return { message: HEALTH_PENDING_MESSAGE, reason: 'health-check-pending' };
  return reason === 'host-restarted' ? { message: STARTED_AGAIN } : { message: status.Message, reason };
}

/** Returns why the agent stopped the container. A previous agent process may have stopped an unhealthy one. */
function stopCauseOf({ stopCause }: TaskMachine, { health }: ContainerInfo): TaskError | undefined {
  return stopCause ?? (health === 'unhealthy' ? unhealthy() : undefined);
}

/** Formats Swarm's exit error, which clients match: `task: non-zero exit (N)`, followed by any cause. */
function exitError(machine: TaskMachine, container: ContainerInfo): TaskError {
  const { exitCode, error, oomKilled } = container;
  if (exitCode === 0 && machine.killedByReboot)
    return { reason: 'host-shutdown', text: 'the container exited when the host shut down' };
  const text = `task: non-zero exit (${exitCode})`;
  const cause = stopCauseOf(machine, container);
  if (cause !== undefined)
    return { reason: cause.reason === 'unhealthy' ? 'exit-unhealthy' : 'exit-aborted', text: `${text}: ${cause.text}` };
  if (exitCode === 0 && machine.wasSignaled)
    return { reason: 'exit-aborted', text: 'the job exited after a signal, so it may not have finished' };
  if (error !== '') return { reason: 'exit-aborted', text: `${text}: ${error}` };
  // Engines also set `oomKilled` if the kernel killed a child process, and the container kept running.
  if (oomKilled && exitCode === SIGKILL_EXIT_CODE)
    return { reason: 'exit-out-of-memory', text: `${text}: out of memory` };
  if (oomKilled) return { reason: 'exit', text: `${text}: a child process had run out of memory` };
  return { reason: 'exit', text };
}

/** Returns the exit time reported by the engine, or `now` if that is missing or earlier than the previous status. */
function exitTime({ finishedAt }: ContainerInfo, status: TaskStatus, now: Instant): Instant | Timestamp {
  if (finishedAt === undefined) return now;
  return (parseInstant(finishedAt) ?? 0) >= (parseInstant(status.Timestamp) ?? 0) ? finishedAt : now;
}

/** Copies `blockedReason` to the status's `Err`, and clears it when the task is no longer blocked. */
function syncBlockedReason(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  if (machine.status.Err === machine.blockedReason?.text) return undefined;
  const { State, Message, Reason, IsFailing } = machine.status;
  const updated = transition(machine, State, {
    message: Message,
    reason: Reason,
    error: machine.blockedReason,
    at: now,
  });
  return IsFailing === undefined ? updated : { ...updated, status: { ...updated.status, IsFailing } };
}

interface Transition {
  readonly message: string;
  readonly reason?: TaskReason | undefined;
  readonly error?: TaskError | undefined;
  readonly at: Instant | Timestamp;
}

function transition(machine: TaskMachine, state: TaskState, { message, reason, error, at }: Transition): TaskMachine {
  const { container, status } = machine;
  const hasContainerStatus = container !== undefined || isTerminal(state) || status.ContainerStatus !== undefined;
  const removedStatus =
    status.ContainerStatus === undefined ? containerStatus(undefined) : { ...status.ContainerStatus, PID: 0 };
  const Probes = probesToReport(machine, state);
  return {
    ...machine,
    status: {
      Timestamp: typeof at === 'string' ? at : timestamp(at),
      State: state,
      Message: message,
      ...(reason === undefined ? {} : { Reason: reason }),
      ...(error === undefined ? {} : { Err: error.text, ErrReason: error.reason }),
      ...(hasContainerStatus
        ? { ContainerStatus: container === undefined ? removedStatus : statusOfContainer(machine, container) }
        : {}),
      ...(container?.ports === undefined ? {} : { PortStatus: { Ports: container.ports } }),
      ...(Probes === undefined ? {} : { Probes }),
    },
    blockedReason: error !== undefined && !isTerminal(state) ? error : undefined,
  };
}
