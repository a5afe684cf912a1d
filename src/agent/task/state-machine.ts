import { assert, backoffDelay, type Instant } from '../../base/index.ts';
import {
  compareStates,
  containerLabelValue,
  type DesiredState,
  effectiveTaskSpec,
  hasComposeStartup,
  hasHttpRoutes,
  hasStandby,
  isMutableReference,
  isTerminal,
  labelValue,
  preStopTimeoutMs,
  probesOf,
  REQUEST_FINISH_MS,
  restartPolicy,
  type TaskErrorReason,
  type TaskStatus,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { stopGraceMs } from '../container/spec.ts';
import { pendingStatuses } from '../probes/tracker.ts';
import { type ContainerInfo, mergeContainerInfo, truncateError } from './container-info.ts';
import type { StepKind, TaskEffect, TaskEvent, TaskMachine, TaskPolicy } from './events.ts';
import {
  dueHook,
  isAwaitingHealth,
  isDraining,
  isServing,
  isToBeRemoved,
  mayStillStart,
  observe,
  shouldRun,
} from './observe.ts';
import { checkLimitsOf } from './overdue-check.ts';

/** The backoff after a failed step. Swarm always waits 1 s. */
export const STEP_BACKOFF = { initialMs: 1_000, maxMs: 30_000 };
/**
 * Maximum time that a stopping task waits for its endpoint drain. It only applies if no manager responds, so it must be
 * longer than any drain. Managers stop waiting after at most 30 s, plus the task's `ExtraDrainMs`.
 */
export const DRAIN_TIMEOUT_MS = 32_000;
/** How long a task killed by a reboot waits for a manager before the node restarts it on its own, in milliseconds. */
export const OFFLINE_RESTART_DELAY_MS = 15_000;

const LEASE_EXPIRED =
  'the node lost contact with the managers, and the task must not run twice, because of a standby, a network volume or the label ruche.unreachable.action=stop';

/** Creates the state machine for a newly assigned or restored task. */
export function newTask(start: {
  readonly desired: DesiredState;
  /** The agent's own last status if it has one, otherwise the manager's. */
  readonly status: TaskStatus;
  readonly policy: TaskPolicy;
}): TaskMachine {
  return {
    policy: start.policy,
    status: start.status,
    desired: start.desired,
    isRemoved: false,
    isListed: false,
    hasImage: false,
    imageWarning: start.status.ContainerStatus?.ImageWarning,
    container: undefined,
    needsInspect: false,
    step: undefined,
    nextToken: 1,
    failures: 0,
    stopFailures: 0,
    retryAt: undefined,
    blockedReason: undefined,
    fatalError: undefined,
    stopCause: undefined,
    probes: start.status.Probes ?? pendingStatuses(start.policy.probes),
    healthDeadline: undefined,
    drain: undefined,
    lease: undefined,
    killedByReboot: false,
    offlineRestart: undefined,
  };
}

/** Returns the next time at which the state machine needs a `wake` event. */
export function nextDeadline(machine: TaskMachine): Instant | undefined {
  const { retryAt, offlineRestart } = machine;
  const until = offlineRestart?.phase === 'waiting' ? offlineRestart.until : undefined;
  // Include only deadlines that the current state handles. Any other would cause endless wakeups.
  const healthDeadline = isAwaitingHealth(machine) ? machine.healthDeadline : undefined;
  const drainDeadline = isDraining(machine) ? machine.drain.until : undefined;
  const leaseEnd = machine.lease?.phase === 'held' ? machine.lease.until : undefined;
  const times = [retryAt, healthDeadline, until, drainDeadline, leaseEnd].filter((time) => time !== undefined);
  return times.length === 0 ? undefined : Math.min(...times);
}

/**
 * Applies one event to the task state machine and returns the new state with the effects to perform, in order.
 *
 * As in SwarmKit, the observed state never regresses and a finished task is never started. The status reports why a
 * task is blocked.
 */
export function advance(
  machine: TaskMachine,
  event: TaskEvent,
  now: Instant,
  wallNow = now,
): { readonly machine: TaskMachine; readonly effects: readonly TaskEffect[] } {
  const effects: TaskEffect[] = [];
  // The lease is checked first, so that a renewal that a pause has delayed cannot revive the task.
  let next = applyEvent(checkLease(machine, now), event, now);
  // A container that is started again after a reboot must pass its probes again.
  if (next.probes !== undefined && next.isListed && next.container?.phase !== 'running')
    next = { ...next, probes: pendingStatuses(next.policy.probes) };
  if (next.earlyHealth !== undefined && next.container?.phase !== 'running') next = { ...next, earlyHealth: undefined };
  if (next.overdueCheck !== undefined && next.container?.phase !== 'running')
    next = { ...next, overdueCheck: undefined };
  for (let observed = observe(next, wallNow, now); observed !== undefined; observed = observe(next, wallNow, now)) {
    const [from, to] = [next.status.State, observed.status.State];
    assert(compareStates(to, from) >= 0, 'observed task state regressed', { from, to });
    if (observed.status !== next.status) effects.push({ kind: 'report', status: observed.status });
    next = observed;
  }
  if (isTerminal(next.status.State) && !isTerminal(machine.status.State)) effects.push({ kind: 'release' });
  if (next.drain === undefined && isServing(next) && !shouldRun(next) && dueHook(next) === undefined)
    next = { ...next, drain: { until: drainDeadlineOf(next, now) } };
  const { machine: chosen, effects: steps } = chooseStep(next, now);
  effects.push(...steps);
  if (isCleanedUp(chosen)) effects.push({ kind: 'forget' });
  return { machine: chosen, effects };
}

function drainDeadlineOf({ policy }: TaskMachine, now: Instant): Instant {
  return now + Math.max(DRAIN_TIMEOUT_MS + (policy.extraDrainMs ?? 0), policy.requestWaitMs ?? 0);
}

/** Once the lease has ended, nothing may delay the kill: neither a drain, nor a backoff, nor the grace period. */
function checkLease(machine: TaskMachine, now: Instant): TaskMachine {
  if (machine.lease?.phase !== 'held' || now < machine.lease.until) return machine;
  const lease = { phase: 'expired', firstToken: machine.nextToken } as const;
  return {
    ...machine,
    lease,
    stopCause: { reason: 'other', text: LEASE_EXPIRED },
    drain: 'complete',
    retryAt: undefined,
    offlineRestart: undefined,
  };
}

/** Returns whether an unassigned task has nothing left to clean up. */
function isCleanedUp({ isRemoved, isListed, needsInspect, step, container }: TaskMachine): boolean {
  return isRemoved && isListed && !needsInspect && step === undefined && container === undefined;
}

/** Records the event in the state. `observe` derives the resulting transitions. */
function applyEvent(machine: TaskMachine, event: TaskEvent, now: Instant): TaskMachine {
  switch (event.kind) {
    case 'desired':
      // The desired state never regresses, so a lower one is a stale update.
      if (compareStates(event.state, machine.desired) <= 0) return machine;
      return {
        ...machine,
        policy: { ...machine.policy, extraDrainMs: event.extraDrainMs },
        desired: event.state,
        failures: 0,
        retryAt: undefined,
      };
    case 'unassigned':
      return { ...machine, isRemoved: true, failures: 0, retryAt: undefined, offlineRestart: undefined };
    case 'listed':
      return applyListed(machine, event.container, event.isAfterReboot, now);
    case 'inspected':
      return { ...machine, container: mergeContainer(machine, event.container) };
    case 'done':
      return applyDone(machine, event.token, event.container, now);
    case 'failed':
      return applyFailed(machine, { ...event, text: truncateError(event.text) }, now);
    case 'waiting':
      if (machine.step?.token !== event.token) return machine;
      if (event.text === undefined) return { ...machine, blockedReason: undefined };
      return { ...machine, blockedReason: { reason: 'image-pending', text: truncateError(event.text) } };
    case 'imageFallback':
      return { ...machine, imageWarning: truncateError(event.text) };
    case 'engineLost':
      if (isTerminal(machine.status.State)) return machine;
      return { ...machine, blockedReason: { reason: 'other', text: truncateError(event.text) } };
    case 'probed':
      return { ...machine, probes: { ...machine.probes, ...event.statuses } };
    case 'healthChecked':
      return { ...machine, earlyHealth: event.health };
    case 'healthOverdue':
      return { ...machine, overdueCheck: event.text };
    case 'hookEnded':
      return { ...machine, hookResults: { ...machine.hookResults, [event.hook]: event.result } };
    case 'signaled':
      return { ...machine, wasSignaled: true };
    case 'routed':
      return { ...machine, policy: { ...machine.policy, portCheck: event.portCheck } };
    case 'releaseCheckChanged':
      return { ...machine, policy: { ...machine.policy, releaseCheck: event.releaseCheck } };
    case 'drained':
      return { ...machine, drain: 'complete' };
    case 'leaseStarted':
      // A lease from the state file may have expired already.
      return checkLease({ ...machine, lease: machine.lease ?? { phase: 'held', until: event.until } }, now);
    case 'leaseWithdrawn':
      return machine.lease?.phase === 'held' ? { ...machine, lease: undefined } : machine;
    case 'leaseRenewed':
      if (machine.lease?.phase !== 'held' || event.until <= machine.lease.until) return machine;
      return { ...machine, lease: { phase: 'held', until: event.until } };
    case 'managerReached':
      return applyManagerReached(machine, now);
    case 'assignmentsComplete':
      return { ...machine, retryAt: undefined };
    case 'wake':
      return applyWake(machine, now);
  }
}

function applyManagerReached(machine: TaskMachine, now: Instant): TaskMachine {
  // The manager starts the drain again. The deadline follows only once, so that a flapping node still stops its tasks.
  if (isDraining(machine) && machine.drain.hasRestarted === undefined)
    return { ...machine, drain: { until: drainDeadlineOf(machine, now), hasRestarted: true } };
  return machine.offlineRestart?.phase === 'waiting' ? { ...machine, offlineRestart: undefined } : machine;
}

function applyListed(
  machine: TaskMachine,
  container: ContainerInfo | undefined,
  isAfterReboot: boolean,
  now: Instant,
): TaskMachine {
  // The listing may not yet reflect a step that is in flight. The step's result will be more recent.
  const isIdle = machine.step === undefined;
  const current = isIdle ? mergeContainer(machine, container) : machine.container;
  const needsInspect = machine.needsInspect && !isIdle;
  const awaitsImage = !isIdle && machine.blockedReason?.reason === 'image-pending';
  // The engine is responding, so a failed step is retried immediately. Its error stays visible until it succeeds.
  const blockedReason = machine.failures === 0 && !awaitsImage ? undefined : machine.blockedReason;
  const fresh = { isListed: true, needsInspect, retryAt: undefined, blockedReason };
  const listed = { ...machine, ...fresh, container: current };
  const hadRun = machine.status.State === 'starting' || machine.status.State === 'running';
  const wasRebooted = isAfterReboot || machine.status.Reason === 'host-restarted';
  const died = wasRebooted && !machine.isListed && hadRun && shouldRun(machine) && current?.phase !== 'running';
  if (!died) return listed;
  // The managers count a job's completions, so only they may rerun a job task.
  // An exclusive task may have been replaced while its host was down.
  const mayRestart = machine.policy.restartsOffline && machine.desired !== 'complete' && machine.lease === undefined;
  const willRestart = mayRestart && machine.status.State === 'running' && current?.phase === 'exited';
  return {
    ...listed,
    killedByReboot: true,
    offlineRestart: willRestart ? { phase: 'waiting', until: now + OFFLINE_RESTART_DELAY_MS } : undefined,
  };
}

function applyDone(
  machine: TaskMachine,
  token: number,
  container: ContainerInfo | undefined,
  now: Instant,
): TaskMachine {
  if (machine.step?.token !== token) return machine;
  const { kind } = machine.step;
  if (kind === 'inspect')
    return { ...machine, step: undefined, needsInspect: false, container: mergeContainer(machine, container) };
  const current = kind === 'pull' ? machine.container : mergeContainer(machine, container);
  const hadNoEffect =
    (kind === 'start' && current?.phase === 'created') || (kind === 'stop' && current?.phase === 'running');
  if (hadNoEffect) {
    const text = `the engine accepted the request to ${kind} the container, but the container is still ${current.phase}`;
    return applyFailed(machine, { kind: 'failed', token, text, temporary: true }, now);
  }
  return {
    ...machine,
    step: undefined,
    container: current,
    hasImage: machine.hasImage || kind === 'pull',
    // After a successful restart, any exit is the container's own and is no longer attributed to the reboot.
    ...(kind === 'start' && { offlineRestart: undefined, killedByReboot: false }),
    failures: 0,
    retryAt: undefined,
    blockedReason: undefined,
  };
}

function applyFailed(machine: TaskMachine, failure: Extract<TaskEvent, { kind: 'failed' }>, now: Instant): TaskMachine {
  if (machine.step?.token !== failure.token) return machine;
  const { kind, isCanceled } = machine.step;
  const settled = { ...machine, step: undefined, needsInspect: kind !== 'pull' };
  if (isCanceled) return settled;
  const { text } = failure;
  const reason = failure.reason ?? reasonOfEngineError(text);
  // A failed stop or removal is always retried.
  const isFinal = !failure.temporary && (kind === 'pull' || kind === 'create' || kind === 'start');
  if (isFinal) return { ...settled, needsInspect: false, fatalError: { reason, text } };
  return {
    ...settled,
    failures: machine.failures + 1,
    stopFailures: machine.stopFailures + (kind === 'stop' && !failure.temporary ? 1 : 0),
    retryAt: now + backoffDelay(STEP_BACKOFF, machine.failures),
    blockedReason: { reason, text: `${text} (will try again)` },
  };
}

/** The errors of a Docker Engine have only a text. */
function reasonOfEngineError(text: string): TaskErrorReason {
  if (text.startsWith('No such container')) return 'container-missing';
  return text.startsWith('No such image') ? 'image-unavailable' : 'other';
}

function applyWake(machine: TaskMachine, now: Instant): TaskMachine {
  const retryAt = machine.retryAt !== undefined && machine.retryAt <= now ? undefined : machine.retryAt;
  const isRestartDue = machine.offlineRestart?.phase === 'waiting' && machine.offlineRestart.until <= now;
  const isDrainExpired = isDraining(machine) && machine.drain.until <= now;
  const drain = isDrainExpired ? 'complete' : machine.drain;
  return { ...machine, retryAt, drain, offlineRestart: isRestartDue ? { phase: 'starting' } : machine.offlineRestart };
}

function mergeContainer(machine: TaskMachine, observed: ContainerInfo | undefined): ContainerInfo | undefined {
  return observed === undefined ? undefined : mergeContainerInfo(machine.container, observed);
}

/** Derives the state machine's policy. A task without a template can only be stopped and removed. */
export function taskPolicy(
  { NetworksAttachments = [], ReleaseCheck, HasStandby, ExtraDrainMs }: AssignedTask,
  template: TaskTemplate | undefined,
  hasLoadBalancers: boolean,
): TaskPolicy {
  const isUnpinned =
    template?.Image?.State !== 'pinned' && isMutableReference(template?.Spec.ContainerSpec?.Image ?? '');
  const container = effectiveTaskSpec(template).ContainerSpec;
  const probes = probesOf(container);
  const hooks = {
    post_start: containerLabelValue(container, 'ruche.hook.post-start'),
    pre_stop: containerLabelValue(container, 'ruche.hook.pre-stop'),
    preStopTimeoutMs: preStopTimeoutMs(container),
  };
  return {
    ...((hooks.post_start ?? hooks.pre_stop) && { hooks }),
    ...(labelValue({ Labels: template?.ServiceLabels }, 'ruche.may-complete') && { mayComplete: true }),
    ...(template && hasComposeStartup({ Labels: template.ServiceLabels }) && { checkLimits: checkLimitsOf(template) }),
    ...(isUnpinned && { reportsImage: true }),
    ...(probes.length > 0 && { probes }),
    ...(ReleaseCheck && { releaseCheck: ReleaseCheck }),
    ...(hasHttpRoutes(template?.ServiceLabels) && {
      requestWaitMs: Math.max(stopGraceMs(template), REQUEST_FINISH_MS),
    }),
    ...(ExtraDrainMs !== undefined && { extraDrainMs: ExtraDrainMs }),
    // A standby may have taken over while this node was away.
    restartsOffline:
      template !== undefined &&
      restartPolicy(template.Spec).condition !== 'none' &&
      !HasStandby &&
      !hasStandby({ Labels: template.ServiceLabels }),
    isLoadBalanced: hasLoadBalancers && NetworksAttachments.length > 0,
  };
}

/** Number of rejected stop attempts after which the container is removed by force. */
export const MAX_STOP_FAILURES = 3;

/** Starts the next step, or cancels the step in flight if the task should no longer run. */
function chooseStep(
  machine: TaskMachine,
  now: Instant,
): { readonly machine: TaskMachine; readonly effects: readonly TaskEffect[] } {
  const { step } = machine;
  if (step !== undefined) {
    const isStartupStep = step.kind === 'pull' || step.kind === 'create' || step.kind === 'start';
    const delaysKill = machine.lease?.phase === 'expired' && step.token < machine.lease.firstToken;
    const isObsolete = delaysKill || (isStartupStep && !shouldRun(machine));
    if (!isObsolete || step.isCanceled) return { machine, effects: [] };
    const canceled = { ...machine, step: { ...step, isCanceled: true } };
    return { machine: canceled, effects: [{ kind: 'cancel', token: step.token }] };
  }
  const kind = nextStep(machine);
  if (kind === undefined || (machine.retryAt !== undefined && machine.retryAt > now)) return { machine, effects: [] };
  const token = machine.nextToken;
  return {
    machine: { ...machine, step: { kind, token, isCanceled: false }, nextToken: token + 1, retryAt: undefined },
    effects: [{ kind: 'run', step: kind, token }],
  };
}

function nextStep(machine: TaskMachine): StepKind | undefined {
  const { container, status } = machine;
  if (!machine.isListed) return undefined;
  if (machine.needsInspect) return 'inspect';
  const stop = machine.stopFailures >= MAX_STOP_FAILURES ? 'remove' : 'stop';
  const isRunning = container?.phase === 'running';
  if (isDraining(machine) || dueHook(machine) === 'pre_stop') return undefined;
  // Remove the container without waiting for the managers to record the exit and unassign the task.
  if (isToBeRemoved(machine)) return container === undefined ? undefined : isRunning ? stop : 'remove';
  if (isTerminal(status.State) || !shouldRun(machine) || machine.stopCause !== undefined) {
    if (mayStillStart(machine)) return 'remove';
    return isRunning ? stop : undefined;
  }
  if (machine.offlineRestart !== undefined)
    return machine.offlineRestart.phase === 'starting' && !isRunning ? 'start' : undefined;
  return nextStartupStep(machine);
}

/** Returns the step that brings a task closer to its first start. */
function nextStartupStep({ container, status, hasImage }: TaskMachine): StepKind | undefined {
  switch (status.State) {
    case 'preparing':
    case 'ready':
      if (container !== undefined) return undefined;
      return hasImage ? 'create' : 'pull';
    case 'starting':
    case 'running':
      return container?.phase === 'created' ? 'start' : undefined;
    default:
      return undefined;
  }
}
