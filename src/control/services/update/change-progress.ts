import { type Instant, plural } from '../../../base/index.ts';
import {
  clockOffsetMs,
  desiredSlots,
  nameOf,
  parseInstant,
  type Service,
  type Task,
  updateDeadlineMs,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  describePreparation,
  describeReplica,
  describeWait,
  isCleanExit,
  isKnownOneShot,
  isSettled,
  isUp,
  type ReplicaState,
  replicasOf,
} from '../../replicas/state/index.ts';
import {
  describeMissingPrimary,
  isKnownToRun,
  isLive,
  isOutdated,
  isPaused,
  isReplicated,
  isRolling,
} from '../../replicas/tasks/index.ts';
import { updateObstacle } from './budget.ts';
import { describeFailedUpdate } from './failure.ts';

/** How long a task may take to start after an update, if its service has no deadline. */
const START_TIMEOUT_MS = 120_000;

/** A write of one service that a user waits for. */
export interface AwaitedChange {
  /**
   * An `update` or a `rollback` replaces tasks. A `repeat` is an update whose tasks must complete. `scale` waits for no
   * update or canary, so it accepts tasks of any version.
   */
  readonly kind: 'update' | 'repeat' | 'rollback' | 'scale';
  /** The service's `Version.Index` after the write. */
  readonly version: number;
}

interface Outcome {
  readonly state: 'waiting' | 'succeeded' | 'failed';
  /** What the change waits for, why it has failed, or why it has succeeded although a replica is not ready. */
  readonly message?: string | undefined;
}

export interface ChangeProgress extends Outcome {
  /** The number of replicas that are ready or have completed. */
  readonly ready: number;
  readonly desired: number;
}

/** Says whether a change of a service has succeeded. Reads all its tasks. */
export function changeProgress(view: View, service: Service, change: AwaitedChange, now: Instant): ChangeProgress {
  const since = (parseInstant(service.UpdatedAt) ?? 0) - clockOffsetMs(view);
  const version = change.kind === 'scale' ? 'any' : 'current';
  const { replicas, desired: eligible } = replicasOf(view, service, { since, now, version });
  const desired = isReplicated(service) ? desiredSlots(service) : eligible;
  const ready = replicas.filter(isUp).length;
  const message = findInterruption(view, service, change);
  if (message !== undefined) return { ready, desired, state: 'failed', message };
  return { ready, desired, ...outcomeOf(view, service, change, replicas, desired, now) };
}

function findInterruption(view: View, service: Service, { kind, version }: AwaitedChange): string | undefined {
  const status = service.UpdateStatus;
  const isRolledBack = kind !== 'rollback' && status?.State.startsWith('rollback') === true;
  if (!isPaused(service) && !isRolledBack)
    return service.Version.Index === version ? undefined : 'another update has replaced this one';
  const cause = describeFailedUpdate(view, service);
  return cause.taskId === undefined ? cause.message : `${status?.Message} (${cause.message})`;
}

function outcomeOf(
  view: View,
  service: Service,
  { kind }: AwaitedChange,
  replicas: readonly ReplicaState[],
  desired: number,
  now: Instant,
): Outcome {
  const replacesTasks = kind !== 'scale';
  const wait = (describePreparation(view, service) ?? describeWait(view, replicas))?.message;
  // The update decides how many failures it tolerates, and whether it rolls back.
  if (replacesTasks && isRolling(service)) return { state: 'waiting', message: updateObstacle(service) ?? wait };
  // With the failure action `continue`, an update completes although its tasks fail.
  const hasShortfall = replicas.some(
    (replica) => isDown(service, replica) && !mayStillStart(view, service, replica, now),
  );
  if (replacesTasks && service.UpdateStatus !== undefined && hasShortfall) {
    const shortfall = `only ${replicas.filter(isUp).length} of ${desired} tasks are ready`;
    return { state: 'failed', message: `${service.UpdateStatus.Message}, but ${shortfall}${wait ? ` (${wait})` : ''}` };
  }
  const failed = replicas.find(({ state }) => state === 'failed');
  if (failed !== undefined)
    return { state: 'failed', message: `a task has failed (${describeReplica(view, failed).message})` };
  if (replicas.length !== desired || !replicas.every(isSettled)) return { state: 'waiting', message: wait };
  const isComplete = replicas.every(({ state }) => state === 'completed');
  if (!isComplete && (kind === 'repeat' || (kind === 'update' && isKnownOneShot(view, service))))
    return { state: 'waiting', message: 'waiting for the tasks to complete' };
  // The user may go on to copy a volume or to turn off a machine.
  const leftovers = findLeftovers(view, service, kind);
  const stopping = kind === 'scale' ? leftovers.filter((task) => isKnownToRun(view, task)).length : 0;
  if (stopping > 0) return { state: 'waiting', message: `waiting for ${plural(stopping, 'task')} to stop` };
  const missingPrimary = describeMissingPrimary(view, service);
  if (missingPrimary !== undefined) return { state: 'waiting', message: missingPrimary };
  const unconfirmed = describeUnconfirmedStop(view, leftovers);
  if (unconfirmed !== undefined) return unconfirmed;
  if (replicas.every(isUp)) return { state: 'succeeded' };
  return { state: 'succeeded', message: 'a replica that exits at intervals is between two runs' };
}

/** Returns the tasks that a change has scaled away or replaced, and whose last known state is `running`. */
function findLeftovers(view: View, service: Service, kind: AwaitedChange['kind']): Task[] {
  const tasks = [...view.tasksOfService(service.ID)];
  const keptSlots = new Set(tasks.filter(isLive).map(({ Slot }) => Slot));
  const isLeftover = (task: Task) => (kind === 'scale' ? !keptSlots.has(task.Slot) : isOutdated(view, service, task));
  return tasks.filter((task) => task.Status.State === 'running' && !isLive(task) && isLeftover(task));
}

/** A node that is down is usually off, so the change succeeds. It fails if only the daemon has stopped, because the task then still runs. */
function describeUnconfirmedStop(view: View, leftovers: readonly Task[]): Outcome | undefined {
  const nodes = leftovers.flatMap(({ NodeID = '' }) => view.get('node', NodeID) ?? []);
  const down = nodes.filter(({ Status }) => Status.State === 'down');
  const withoutDaemon = down.find(
    ({ Internal, Description }) => Internal.MarkedDown?.HasLostDaemon && !Description?.Internal?.IsShuttingDown,
  );
  if (withoutDaemon !== undefined) {
    const message = `an old task still runs on ${nameOf('node', withoutDaemon)}; it stops when you start the daemon there`;
    return { state: 'failed', message };
  }
  const [node] = down;
  return node && { state: 'succeeded', message: `an old task may still run on ${nameOf('node', node)}, which is down` };
}

function isDown(service: Service, replica: ReplicaState): boolean {
  if (replica.state !== 'waiting') return replica.state === 'failed';
  return !isSettled(replica) && !(replica.lastExit !== undefined && isCleanExit(service, replica.lastExit));
}

/**
 * Reports whether the task of a replica is starting, and has time left. A reboot can replace a task just as the update completes.
 * The end of the update limits the time too, because each restart creates a new task.
 */
function mayStillStart(view: View, { Spec, UpdateStatus }: Service, replica: ReplicaState, now: Instant): boolean {
  if (replica.state !== 'waiting' || replica.task === undefined) return false;
  if (replica.reason === 'unassigned' || replica.reason === 'node-down') return false;
  const times = [replica.task.CreatedAt, UpdateStatus?.CompletedAt].map((time = '') => parseInstant(time) ?? 0);
  return now + clockOffsetMs(view) < Math.min(...times) + (updateDeadlineMs(Spec) ?? START_TIMEOUT_MS);
}
