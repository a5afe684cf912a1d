/** The last phase of a move, in which the tasks start on the target. */
import { formatMs, type Instant } from '../../../base/index.ts';
import { type Node, nameOf, type Service, type Task, type VolumeMove, volumeAffinityOf } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { VOLUME_WAIT_MS } from '../../placement/scheduler/index.ts';
import {
  isAssigned,
  isKnownToRun,
  isLive,
  parseSlotKey,
  type SlotKey,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { findHold } from '../../volumes/holds/index.ts';
import { dataRelocation, findVolumeSites, hasRun } from '../../volumes/records/index.ts';
import { storedError } from '../backups/index.ts';
import { arrivalsFrom, moveRollback, moveUpdate } from './writes.ts';

/** The target may have to pull a large image. */
const START_TIMEOUT_MS = 15 * 60_000;
/** A task may fail once or twice while a service that it needs is still starting. */
const MAX_FAILED_STARTS = 3;
/** This is shortly before the scheduler stops waiting for a node that is down. */
const FALLBACK_DELAY_MS = VOLUME_WAIT_MS - 10_000;

/** Reports whether a task was created after the move had started to stop its tasks. */
export const isSinceStop = (task: Task, move: VolumeMove): boolean => task.Version.Index > move.Version.Index;

type Start = { readonly state: 'running' | 'waiting' } | { readonly state: 'failed'; readonly reason: string };

function startOf(view: View, move: VolumeMove): Start {
  const starts = move.Spec.HeldSlots.map((key) => startOfSlot(view, move, key as SlotKey)); // `planMove` has made the keys.
  const failed = starts.find(({ state }) => state === 'failed');
  const waiting = starts.find(({ state }) => state === 'waiting');
  return failed ?? waiting ?? { state: 'running' };
}

function startOfSlot(view: View, move: VolumeMove, key: SlotKey): Start {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return { state: 'running' };
  const name = nameOf('service', service);
  const targetId = move.Spec.Target.NodeID;
  const tasks = tasksInSlot(view, serviceId, slotRef).filter((task) => isSinceStop(task, move));
  const live = tasks.filter(isLive);
  if (live.some((task) => task.NodeID === targetId && isKnownToRun(view, task))) return { state: 'running' };
  if (findHold(view, key) !== undefined) return { state: 'failed', reason: `another operation has stopped ${name}` };
  if (live.some((task) => isAssigned(task) && task.NodeID !== targetId))
    return { state: 'failed', reason: `a task of ${name} was placed on another node` };
  const failures = tasks.filter(({ Status }) => Status.State === 'failed' || Status.State === 'rejected');
  const [failure] = failures;
  if (failure !== undefined && (failures.length >= MAX_FAILED_STARTS || live.length === 0))
    return { state: 'failed', reason: `${name} fails there (${failure.Status.Err ?? failure.Status.Message})` };
  // A service that is scaled to zero has nothing to start.
  return { state: live.length === 0 ? 'running' : 'waiting' };
}

/** A return to the source, which is due at a store time. */
interface Fallback {
  readonly at: Instant;
  readonly source: Node;
  readonly slots: ReadonlyArray<{ readonly service: Service; readonly slot: number }>;
}

/**
 * With the default affinity, the scheduler gives up on a target that stays down, and starts the tasks anywhere. If none of them has run
 * there, the source still has their data, and is the better choice. With `require`, the user has chosen to wait for the node.
 */
function findFallback(view: View, move: VolumeMove): Fallback | undefined {
  const { Source, Target, ServiceIDs, Volumes } = move.Spec;
  const [source, target] = [view.get('node', Source.NodeID), view.get('node', Target.NodeID)];
  if (source === undefined || target?.Status.State !== 'down') return undefined;
  const isMoved = (name: string) => Volumes.some(({ Name }) => Name === name);
  const slots = ServiceIDs.flatMap((id) => view.get('service', id) ?? []).flatMap((service) =>
    findVolumeSites(view, service.ID)
      .filter((location) => location.NodeID === target.ID && location.Volumes.some(isMoved))
      .map(({ Slot: slot }) => ({ service, slot })),
  );
  const mayReturn = ({ service, slot }: Fallback['slots'][number]) =>
    volumeAffinityOf(service.Spec) === 'prefer' &&
    ![...view.tasksOfSlot(service.ID, slot)].some((task) => isSinceStop(task, move) && hasRun(task));
  if (slots.length === 0 || !slots.every(mayReturn)) return undefined;
  return { at: (target.Internal.DownSince ?? 0) + FALLBACK_DELAY_MS, source, slots };
}

const deadlineOf = ({ Status }: VolumeMove) => (Status.SwitchedAt ?? 0) + START_TIMEOUT_MS;

/** Returns the store time from which `recordStart` ends the move, unless the state changes before then. */
export function startDueAt(view: View, move: VolumeMove): Instant {
  if (startOf(view, move).state !== 'waiting') return 0;
  return Math.min(deadlineOf(move), findFallback(view, move)?.at ?? Number.POSITIVE_INFINITY);
}

/** Returns the transaction that ends a move whose tasks are starting, or `undefined` if it must wait for them. */
export function recordStart(view: View, move: VolumeMove, context: WriteContext): Transaction | undefined {
  const { now } = context;
  if (now < startDueAt(view, move)) return undefined;
  const start = startOf(view, move);
  if (start.state === 'running') return moveUpdate(move, { Phase: 'complete', FinishedAt: now });
  const { Replica, Source, Target } = move.Spec;
  const fallback = start.state === 'waiting' ? findFallback(view, move) : undefined;
  if (fallback !== undefined)
    return allOf([
      moveRollback(view, move, `${Target.Hostname} went down before the tasks ran there`, now),
      dataRelocation(
        view,
        { node: fallback.source, relocated: arrivalsFrom(view, Target.NodeID, move), slots: fallback.slots },
        context,
      ),
    ]);
  const reason =
    start.state === 'failed'
      ? storedError(start.reason)
      : `the tasks have not started within ${formatMs(START_TIMEOUT_MS)}`;
  const advice = `to return, run: ruche volume move ${Replica} ${Source.Hostname}`;
  const message = `the data is now on ${Target.Hostname}, but ${reason}; ${advice}`;
  return moveUpdate(move, { Phase: 'failed', Error: message, FinishedAt: now });
}
