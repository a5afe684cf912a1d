import { assert, backoffDelay, type Instant } from '../../base/index.ts';
import {
  compareStates,
  type DesiredState,
  isTerminal,
  restartPolicy,
  type TaskStatus,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { type ContainerFacts, errorText, laterFacts } from './container-info.ts';
import type { StepKind, TaskEffect, TaskEvent, TaskMachine, TaskPolicy } from './events.ts';
import {
  awaitsVerdict,
  awaitsWithdrawal,
  isServing,
  isToBeRemoved,
  isWanted,
  MACHINE_RESTARTED,
  observe,
} from './observe.ts';

/** The backoff after a failed step. Swarm always waits 1 s. */
export const STEP_BACKOFF = { initialMs: 1_000, maxMs: 30_000 };
/** A task that is to be stopped goes on as long as that at most until balancers leave it out, ms; managers give up slow nodes before. */
export const WITHDRAWAL_MS = 14_000;
/** After a reboot: how long a died task waits for a manager to decide before the node starts it again on its own account, ms. */
export const ALONE_RESTART_MS = 15_000;

/** A machine of a task that was just assigned, or of one known from before. */
export function newTask(start: {
  readonly desired: DesiredState;
  /** The agent's own last status, else the manager's. */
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
    container: undefined,
    isUnsure: false,
    step: undefined,
    nextToken: 1,
    failures: 0,
    stopRefusals: 0,
    retryAt: undefined,
    note: undefined,
    fatal: undefined,
    stopCause: undefined,
    healthBy: undefined,
    withdrawal: undefined,
    diedWithMachine: false,
    alone: undefined,
  };
}

/** When the machine has something to do without any event. */
export function nextDeadline(machine: TaskMachine): Instant | undefined {
  const { retryAt, alone } = machine;
  const until = alone?.phase === 'waiting' ? alone.until : undefined;
  // A deadline that nobody looks at when it has come would wake without end.
  const verdictBy = awaitsVerdict(machine) ? machine.healthBy : undefined;
  const withdrawnBy = awaitsWithdrawal(machine) ? machine.withdrawal.until : undefined;
  const times = [retryAt, verdictBy, until, withdrawnBy].filter((time) => time !== undefined);
  return times.length === 0 ? undefined : Math.min(...times);
}

/**
 * The task state machine (behaviour reference 3.1, 8.3): takes one event, gives the machine after it and what is to be done, in
 * order. Observed state never goes down; a task that has ended is never started; what keeps a task waiting is in its status.
 */
export function advance(
  machine: TaskMachine,
  event: TaskEvent,
  now: Instant,
): { readonly machine: TaskMachine; readonly effects: readonly TaskEffect[] } {
  const effects: TaskEffect[] = [];
  let next = take(machine, event, now);
  for (let seen = observe(next, now); seen !== undefined; seen = observe(next, now)) {
    const [from, to] = [next.status.State, seen.status.State];
    assert(compareStates(to, from) >= 0, 'observed state went down', { from, to });
    if (seen.status !== next.status) effects.push({ kind: 'report', status: seen.status });
    next = seen;
  }
  if (isTerminal(next.status.State) && !isTerminal(machine.status.State)) effects.push({ kind: 'release' });
  if (next.withdrawal === undefined && isServing(next) && !isWanted(next))
    next = { ...next, withdrawal: { until: now + WITHDRAWAL_MS } };
  const { machine: chosen, effects: steps } = chooseStep(next, now);
  effects.push(...steps);
  if (isGone(chosen)) effects.push({ kind: 'forget' });
  return { machine: chosen, effects };
}

/** Nothing of an unassigned task is left. */
function isGone({ isRemoved, isListed, isUnsure, step, container }: TaskMachine): boolean {
  return isRemoved && isListed && !isUnsure && step === undefined && container === undefined;
}

/** The machine after the bare fact, before any conclusion. */
function take(machine: TaskMachine, event: TaskEvent, now: Instant): TaskMachine {
  switch (event.kind) {
    case 'desired':
      // Desired state never goes down; a lower one is late news.
      if (compareStates(event.state, machine.desired) <= 0) return machine;
      return { ...machine, desired: event.state, failures: 0, retryAt: undefined };
    case 'unassigned':
      return { ...machine, isRemoved: true, failures: 0, retryAt: undefined, alone: undefined };
    case 'listed':
      return takeListed(machine, event.container, event.isAfterReboot, now);
    case 'seen':
      return { ...machine, container: merged(machine, event.container) };
    case 'done':
      return takeDone(machine, event.token, event.container, now);
    case 'failed':
      return takeFailed(machine, { ...event, text: errorText(event.text) }, now);
    case 'engineLost':
      return isTerminal(machine.status.State) ? machine : { ...machine, note: errorText(event.text) };
    case 'withdrawn':
      return { ...machine, withdrawal: 'over' };
    case 'managerReached':
      return machine.alone?.phase === 'waiting' ? { ...machine, alone: undefined } : machine;
    case 'supplied':
      return { ...machine, retryAt: undefined };
    case 'wake':
      return takeWake(machine, now);
  }
}

function takeListed(
  machine: TaskMachine,
  container: ContainerFacts | undefined,
  isAfterReboot: boolean,
  now: Instant,
): TaskMachine {
  // What a step under way has changed the list may not show yet; the step's end brings newer facts.
  const isIdle = machine.step === undefined;
  const known = isIdle ? merged(machine, container) : machine.container;
  const isUnsure = machine.isUnsure && !isIdle;
  // The engine answers: what failed is tried at once, and what it failed for stands until it succeeds.
  const note = machine.failures === 0 ? undefined : machine.note;
  const fresh = { isListed: true, isUnsure, retryAt: undefined, note };
  const listed = { ...machine, ...fresh, container: known };
  const hadRun = machine.status.State === 'starting' || machine.status.State === 'running';
  const wasRebooted = isAfterReboot || machine.status.Message === MACHINE_RESTARTED;
  const died = wasRebooted && !machine.isListed && hadRun && isWanted(machine) && known?.phase !== 'running';
  if (!died) return listed;
  // A job's task counts its completions at the managers: it is theirs to repeat.
  const mayRestart = machine.policy.restartsAlone && machine.desired !== 'complete';
  const startsAgain = mayRestart && machine.status.State === 'running' && known?.phase === 'ended';
  return {
    ...listed,
    diedWithMachine: true,
    alone: startsAgain ? { phase: 'waiting', until: now + ALONE_RESTART_MS } : undefined,
  };
}

function takeDone(
  machine: TaskMachine,
  token: number,
  container: ContainerFacts | undefined,
  now: Instant,
): TaskMachine {
  if (machine.step?.token !== token) return machine;
  const { kind } = machine.step;
  if (kind === 'look') return { ...machine, step: undefined, isUnsure: false, container: merged(machine, container) };
  const known = kind === 'pull' ? machine.container : merged(machine, container);
  const hadNoEffect =
    (kind === 'start' && known?.phase === 'created') || (kind === 'stop' && known?.phase === 'running');
  if (hadNoEffect) {
    const text = `the engine said that it did ${kind} the container, but it is ${known.phase}`;
    return takeFailed(machine, { token, text, temporary: true }, now);
  }
  return {
    ...machine,
    step: undefined,
    container: known,
    hasImage: machine.hasImage || kind === 'pull',
    // Started again after a reboot: an end from now on is its own, however soon it comes.
    ...(kind === 'start' && { alone: undefined, diedWithMachine: false }),
    failures: 0,
    retryAt: undefined,
    note: undefined,
  };
}

function takeFailed(
  machine: TaskMachine,
  failure: { readonly token: number; readonly text: string; readonly temporary: boolean },
  now: Instant,
): TaskMachine {
  if (machine.step?.token !== failure.token) return machine;
  const { kind, isCancelled } = machine.step;
  const settled = { ...machine, step: undefined, isUnsure: kind !== 'pull' };
  if (isCancelled) return settled;
  // After a failed stop or removal there is nothing but another try.
  const isFinal = !failure.temporary && (kind === 'pull' || kind === 'create' || kind === 'start');
  if (isFinal) return { ...settled, isUnsure: false, fatal: failure.text };
  return {
    ...settled,
    failures: machine.failures + 1,
    stopRefusals: machine.stopRefusals + (kind === 'stop' && !failure.temporary ? 1 : 0),
    retryAt: now + backoffDelay(STEP_BACKOFF, machine.failures),
    note: `${failure.text} (will try again)`,
  };
}

function takeWake(machine: TaskMachine, now: Instant): TaskMachine {
  const retryAt = machine.retryAt !== undefined && machine.retryAt <= now ? undefined : machine.retryAt;
  const isAloneDue = machine.alone?.phase === 'waiting' && machine.alone.until <= now;
  const isWithdrawalDue = awaitsWithdrawal(machine) && machine.withdrawal.until <= now;
  const withdrawal = isWithdrawalDue ? 'over' : machine.withdrawal;
  return { ...machine, retryAt, withdrawal, alone: isAloneDue ? { phase: 'starting' } : machine.alone };
}

function merged(machine: TaskMachine, seen: ContainerFacts | undefined): ContainerFacts | undefined {
  return seen === undefined ? undefined : laterFacts(machine.container, seen);
}

/** What a machine must know of its task, and of its template; a task without one is only stopped and removed. */
export function taskPolicy(
  { NetworksAttachments = [] }: AssignedTask,
  template: TaskTemplate | undefined,
  hasBalancers: boolean,
): TaskPolicy {
  return {
    restartsAlone: template !== undefined && restartPolicy(template.Spec).condition !== 'none',
    isBalanced: hasBalancers && NetworksAttachments.length > 0,
  };
}

/** The engine refused to stop a container that often: it is removed by force. */
export const STOP_REFUSALS_BEFORE_FORCE = 3;

/** Starts the step that is wanted now, or gives up the one under way when the task is not wanted any more. */
function chooseStep(
  machine: TaskMachine,
  now: Instant,
): { readonly machine: TaskMachine; readonly effects: readonly TaskEffect[] } {
  const { step } = machine;
  if (step !== undefined) {
    const isForLife = step.kind === 'pull' || step.kind === 'create' || step.kind === 'start';
    if (isWanted(machine) || !isForLife || step.isCancelled) return { machine, effects: [] };
    const cancelled = { ...machine, step: { ...step, isCancelled: true } };
    return { machine: cancelled, effects: [{ kind: 'cancel', token: step.token }] };
  }
  const kind = wantedStep(machine);
  if (kind === undefined || (machine.retryAt !== undefined && machine.retryAt > now)) return { machine, effects: [] };
  const token = machine.nextToken;
  return {
    machine: { ...machine, step: { kind, token, isCancelled: false }, nextToken: token + 1, retryAt: undefined },
    effects: [{ kind: 'run', step: kind, token }],
  };
}

function wantedStep(machine: TaskMachine): StepKind | undefined {
  const { container, status } = machine;
  if (!machine.isListed) return undefined;
  if (machine.isUnsure) return 'look';
  const stop = machine.stopRefusals >= STOP_REFUSALS_BEFORE_FORCE ? 'remove' : 'stop';
  const isRunning = container?.phase === 'running';
  if (awaitsWithdrawal(machine)) return undefined;
  // Without waiting for the managers to hear of the end, write it down and withdraw the task.
  if (isToBeRemoved(machine)) return container === undefined ? undefined : isRunning ? stop : 'remove';
  if (isTerminal(status.State) || !isWanted(machine) || machine.stopCause !== undefined)
    return isRunning ? stop : undefined;
  if (machine.alone !== undefined) return machine.alone.phase === 'starting' && !isRunning ? 'start' : undefined;
  switch (status.State) {
    case 'preparing':
    case 'ready':
      if (container !== undefined) return undefined;
      return machine.hasImage ? 'create' : 'pull';
    case 'starting':
    case 'running':
      return container?.phase === 'created' ? 'start' : undefined;
    default:
      return undefined;
  }
}
