import type { Instant } from '../../base/index.ts';
import {
  compareStates,
  instantOf,
  isTerminal,
  type TaskState,
  type TaskStatus,
  type Timestamp,
  timestamp,
} from '../../model/index.ts';
import { type ContainerFacts, containerStatus } from './container-info.ts';
import type { TaskMachine } from './events.ts';
import { UNHEALTHY, unjudged, WAITS_FOR_HEALTH } from './health.ts';

/** Shown instead of Swarm's message where a reboot is the reason. By it the next process of this boot knows why a task's container has ended. */
export const MACHINE_RESTARTED = 'the machine restarted';
const STARTED_AGAIN = 'started again after the machine restarted';

/** Whether the task should live: assigned, and desired no later than complete. */
export function isWanted({ isRemoved, desired }: TaskMachine): boolean {
  return !isRemoved && compareStates(desired, 'complete') <= 0;
}

/** Whether its container has no further use once it has ended: the managers drop the task as soon as they hear of the end. */
export function isToBeRemoved({ isRemoved, desired }: TaskMachine): boolean {
  return isRemoved || desired === 'remove';
}

/** Whether connections may come to it through balancers. One that nobody assigns any more is in none. */
export function isServing({ policy, status, container, isRemoved }: TaskMachine): boolean {
  return policy.isBalanced && status.State === 'running' && container?.phase === 'running' && !isRemoved;
}

type Withdrawn = TaskMachine & { readonly withdrawal: { readonly until: Instant } };

/** Whether the stop of its container waits for the balancers. */
export function awaitsWithdrawal(machine: TaskMachine): machine is Withdrawn {
  return isServing(machine) && typeof machine.withdrawal === 'object';
}

/** The machine one conclusion further from what it knows; `undefined` when there is nothing to conclude. */
export function observe(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { State } = machine.status;
  if (isTerminal(State) || machine.isRemoved) return undefined;
  if (compareStates(State, 'accepted') < 0) return to(machine, 'accepted', { message: 'accepted', at: now });
  if (!machine.isListed) return noted(machine, now);
  if (!isWanted(machine)) return observeUnwanted(machine, now) ?? noted(machine, now);
  if (machine.fatal !== undefined) return observeFatal(machine, machine.fatal, now);
  return observeWanted(machine, now) ?? noted(machine, now);
}

function observeUnwanted(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  // Until a step that may bring a container has ended, nobody knows whether there is one to stop.
  if (machine.isUnsure || (machine.step !== undefined && machine.step.kind !== 'stop')) return undefined;
  if (machine.container?.phase === 'running') return undefined;
  return to(machine, 'shutdown', { message: 'shutdown', at: now });
}

function observeFatal(machine: TaskMachine, fatal: string, now: Instant): TaskMachine {
  const { State, Message } = machine.status;
  const end = compareStates(State, 'starting') < 0 ? 'rejected' : 'failed';
  return to(machine, end, { message: Message, error: fatal, at: now });
}

function observeWanted(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { container } = machine;
  switch (machine.status.State) {
    case 'accepted':
      return to(machine, 'preparing', { message: 'preparing', at: now });
    case 'preparing':
      return container === undefined ? undefined : to(machine, 'ready', { message: 'prepared', at: now });
    case 'ready':
      // Parks here while no more than `ready` is desired: whoever holds it has a deadline for it in the store.
      if (container === undefined || machine.desired === 'ready') return undefined;
      return to(machine, 'starting', { message: 'starting', at: now });
    case 'starting':
      if (container?.phase === 'running') return observeHealth(machine, container, now);
      // One that ended before it was looked at had started all the same.
      if (hasRun(machine)) return to(machine, 'running', { message: 'started', at: now });
      return observeEnd(machine, now);
    case 'running':
      if (container?.phase === 'running') return observeRunning(machine, container, now);
      return observeEnd(machine, now);
    default:
      return undefined;
  }
}

function hasRun({ container, diedWithMachine, stopCause }: TaskMachine): boolean {
  if (container === undefined || container.phase !== 'ended' || container.health !== 'none') return false;
  return container.startedAt !== undefined && stopCause === undefined && !diedWithMachine;
}

/** Whether the task's state hangs on what the health check of its container will say. */
export function awaitsVerdict(machine: TaskMachine): boolean {
  const { status, isListed, fatal, stopCause, container } = machine;
  if (status.State !== 'starting' || !isListed || fatal !== undefined || stopCause !== undefined) return false;
  return isWanted(machine) && container?.phase === 'running';
}

/** STARTING lasts until the engine calls the container healthy, or has had the time for a verdict. */
function observeHealth(machine: TaskMachine, container: ContainerFacts, now: Instant): TaskMachine | undefined {
  const { health, verdictMs } = container;
  if (machine.stopCause !== undefined) return undefined;
  if (health === 'unhealthy') return { ...machine, stopCause: UNHEALTHY, healthBy: undefined };
  if (health !== 'starting' || verdictMs === undefined)
    return { ...to(machine, 'running', { message: 'started', at: now }), healthBy: undefined };
  const message = container.healthReport ?? WAITS_FOR_HEALTH;
  if (machine.status.Message !== message) return to(machine, 'starting', { message, at: now });
  if (machine.healthBy === undefined) return { ...machine, healthBy: now + verdictMs };
  if (now < machine.healthBy) return undefined;
  return { ...machine, stopCause: unjudged(verdictMs), healthBy: undefined };
}

function observeRunning(machine: TaskMachine, container: ContainerFacts, now: Instant): TaskMachine | undefined {
  const { alone, status, stopCause } = machine;
  if (alone?.phase === 'starting' || status.Message === MACHINE_RESTARTED) {
    const again = to(machine, 'running', { message: STARTED_AGAIN, at: now });
    return { ...again, alone: undefined, diedWithMachine: false };
  }
  // An earlier process of this agent may have taken it out of the balancers, and died before the stop.
  const isFailing = container.health === 'unhealthy' || status.IsFailing === true;
  if (!isFailing || stopCause !== undefined) return undefined;
  return { ...machine, stopCause: UNHEALTHY, status: { ...status, Timestamp: timestamp(now), IsFailing: true } };
}

function observeEnd(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  const { container, status } = machine;
  if (machine.alone !== undefined && status.Message !== MACHINE_RESTARTED)
    return { ...machine, status: { ...status, Message: MACHINE_RESTARTED } };
  if (machine.alone !== undefined || container?.phase === 'created') return undefined;
  const last = status.Message === MACHINE_RESTARTED ? STARTED_AGAIN : status.Message;
  const message = machine.diedWithMachine ? MACHINE_RESTARTED : last;
  if (container === undefined) {
    const error = machine.stopCause ?? `No such container: ${status.ContainerStatus?.ContainerID ?? 'of this task'}`;
    return to(machine, 'failed', { message, error, at: now });
  }
  const at = endOf(container, status, now);
  // A reboot ends containers in any way; for a service that is never the end of its work, for a job exit 0 is.
  const endedByReboot = machine.diedWithMachine && machine.desired !== 'complete';
  const isStopped = stopCauseOf(machine, container) !== undefined;
  if (container.exitCode === 0 && !isStopped && !endedByReboot)
    return to(machine, 'complete', { message: 'finished', at });
  const why = isStopped ? (container.healthReport ?? message) : message;
  return to(machine, 'failed', { message: why, error: exitText(machine, container), at });
}

/** Why we stopped the container; one that was unhealthy at its end may have been stopped by an earlier process of this agent. */
function stopCauseOf({ stopCause }: TaskMachine, { health }: ContainerFacts): string | undefined {
  return stopCause ?? (health === 'unhealthy' ? UNHEALTHY : undefined);
}

/** Swarm's words, which clients match: `task: non-zero exit (N)`, then the cause if there is one. */
function exitText(machine: TaskMachine, container: ContainerFacts): string {
  const { exitCode, error, oomKilled } = container;
  if (exitCode === 0 && machine.diedWithMachine) return 'the container ended with the machine';
  const cause = stopCauseOf(machine, container) ?? (error !== '' ? error : oomKilled ? 'out of memory' : undefined);
  const text = `task: non-zero exit (${exitCode})`;
  return cause === undefined ? text : `${text}: ${cause}`;
}

/** The engine's time of the end, unless it can't be: then now. */
function endOf({ finishedAt }: ContainerFacts, status: TaskStatus, now: Instant): Instant | Timestamp {
  if (finishedAt === undefined) return now;
  return (instantOf(finishedAt) ?? 0) >= (instantOf(status.Timestamp) ?? 0) ? finishedAt : now;
}

/** Shows what the task waits for, and takes it back when it goes on. */
function noted(machine: TaskMachine, now: Instant): TaskMachine | undefined {
  if (machine.status.Err === machine.note) return undefined;
  const { State, Message, IsFailing } = machine.status;
  const told = to(machine, State, { message: Message, error: machine.note, at: now });
  return IsFailing === undefined ? told : { ...told, status: { ...told.status, IsFailing } };
}

interface Move {
  readonly message: string;
  readonly error?: string | undefined;
  readonly at: Instant | Timestamp;
}

function to(machine: TaskMachine, state: TaskState, { message, error, at }: Move): TaskMachine {
  const { container, status } = machine;
  const isShown = container !== undefined || isTerminal(state) || status.ContainerStatus !== undefined;
  const gone =
    status.ContainerStatus === undefined ? containerStatus(undefined) : { ...status.ContainerStatus, PID: 0 };
  return {
    ...machine,
    status: {
      Timestamp: typeof at === 'string' ? at : timestamp(at),
      State: state,
      Message: message,
      ...(error === undefined ? {} : { Err: error }),
      ...(isShown ? { ContainerStatus: container === undefined ? gone : containerStatus(container) } : {}),
      ...(container?.ports === undefined ? {} : { PortStatus: { Ports: container.ports } }),
    },
    note: error !== undefined && !isTerminal(state) ? error : undefined,
  };
}
