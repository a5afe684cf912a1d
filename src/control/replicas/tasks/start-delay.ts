import type { Instant } from '../../../base/index.ts';
import {
  compareStates,
  effectiveTaskSpec,
  hasHttpRoutes,
  isTerminal,
  type Node,
  preStopTimeoutMs,
  REQUEST_FINISH_MS,
  stopGraceMs,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { longestDrainMs } from './drain-limit.ts';
import { fencedAt } from './fencing.ts';
import { isSoleWriter } from './network-volumes.ts';
import type { StartDelay } from './new-task.ts';
import { isAssigned, newestOf } from './slot.ts';

/** The shortest time after which a replacement stops waiting for its predecessor. Docker Swarm never waits longer. */
export const STOP_WAIT_MS = 60_000;

/** The time for a slow engine, in milliseconds. */
const STOP_MARGIN_MS = 10_000;

/** Returns how long a task may take to stop according to its own spec, in milliseconds. */
export function allowedStopMs(view: View, { ServiceID, Internal }: Task): number {
  const template = view.template(ServiceID, Internal.SpecVersion);
  const container = effectiveTaskSpec(template).ContainerSpec ?? {};
  const graceMs = stopGraceMs(container);
  // Requests in progress get a period of their own before the stop signal.
  const requestsMs = hasHttpRoutes(template?.ServiceLabels) ? Math.max(graceMs, REQUEST_FINISH_MS) : 0;
  return preStopTimeoutMs(container) + requestsMs + graceMs;
}

/** Returns how long others wait for a task after its shutdown request, in milliseconds. */
export function stopWaitMs(view: View, task: Task): number {
  return Math.max(STOP_WAIT_MS, longestDrainMs(view) + allowedStopMs(view, task) + STOP_MARGIN_MS);
}

/** Reports whether the task may still be running on a node that can report when it stops. */
export function mayStillRun(view: View, task: Task | undefined): boolean {
  if (task === undefined || isTerminal(task.Status.State) || !isAssigned(task) || task.NodeID === undefined)
    return false;
  const node = view.get('node', task.NodeID);
  return node !== undefined && node.Status.State !== 'down';
}

/**
 * Returns the start delay for a replacement of `task`. The replacement waits at least `delayMs`, and also waits for
 * `task` to stop. If `task` was itself still waiting to start, the replacement waits for that task's predecessor
 * instead.
 */
export function startDelayFor(view: View, task: Task, now: Instant, delayMs: number): StartDelay | undefined {
  const predecessor = predecessorOf(view, task);
  if (predecessor === undefined) {
    const service = view.get('service', task.ServiceID);
    // The restart loop looks for unfenced tasks only before it starts a delayed one.
    const waits = delayMs > 0 || (service !== undefined && isSoleWriter(view, service));
    return waits ? { startAt: now + delayMs } : undefined;
  }
  return {
    startAt: now + delayMs,
    startAfter: predecessor.ID,
    startBy: now + Math.max(delayMs, stopWaitMs(view, predecessor)),
  };
}

/** Returns the start delay for a slot's first task of a new spec or job run, which waits for the previous task. */
export function startDelayForSlot(view: View, tasks: readonly Task[], now: Instant): StartDelay | undefined {
  // The newest task may have been abandoned before it started, while an older task is still stopping.
  const started = tasks.filter((task) => compareStates(task.Status.State, 'starting') >= 0 && mayStillRun(view, task));
  const last = newestOf(started) ?? newestOf(tasks);
  return last === undefined ? undefined : startDelayFor(view, last, now, 0);
}

function predecessorOf(view: View, task: Task): Task | undefined {
  if (task.DesiredState === 'ready' && task.Internal.StartAfter !== undefined) {
    const predecessor = view.get('task', task.Internal.StartAfter);
    if (mayStillRun(view, predecessor)) return predecessor;
  }
  return mayStillRun(view, task) ? task : undefined;
}

/**
 * Whether a delayed task may start now. If not, `until` is the store time at which to check again; the task may become
 * due earlier if its predecessor stops.
 */
export type StartDelayStatus =
  | {
      readonly due: true;
      /** Set if the task is due only because this node is down. The node may return before the start commits. */
      readonly downNode?: Node;
    }
  | { readonly due: false; readonly until: Instant };

export function checkStartDelay(view: View, task: Task, now: Instant): StartDelayStatus {
  const { StartAt, StartAfter, StartBy } = task.Internal;
  if (StartAt !== undefined && now < StartAt) return { due: false, until: StartAt };
  const predecessor = StartAfter === undefined ? undefined : view.get('task', StartAfter);
  const deadline = StartBy ?? StartAt ?? now;
  if (predecessor !== undefined && mayStillRun(view, predecessor)) {
    // A predecessor whose lease was revoked is killed without its grace period, and its node may never report that.
    const until = Math.min(deadline, fencedAt(view, predecessor) ?? deadline);
    return now < until ? { due: false, until } : { due: true };
  }
  const downNode =
    predecessor === undefined || isTerminal(predecessor.Status.State)
      ? undefined
      : view.get('node', predecessor.NodeID ?? '');
  return downNode === undefined || now >= deadline ? { due: true } : { due: true, downNode };
}
