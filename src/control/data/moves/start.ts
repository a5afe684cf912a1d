/** The last phase of a move, in which the tasks start on the target. */
import type { Instant } from '../../../base/index.ts';
import {
  type Node,
  nameOf,
  readySince,
  type Service,
  type Task,
  type VolumeMove,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { VOLUME_WAIT_MS } from '../../placement/scheduler/index.ts';
import { isAssigned, isLive, parseSlotKey, type SlotKey, slotKeyOf, tasksInSlot } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { findHold, type Resumption, resumptionOf } from '../../volumes/holds/index.ts';
import { dataRelocation, findVolumeSites, hasRun } from '../../volumes/records/index.ts';
import { storedError } from '../backups/index.ts';
import { arrivalsFrom, moveRollback, moveUpdate } from './writes.ts';

/** This is shortly before the scheduler stops waiting for a node that is down. */
const FALLBACK_DELAY_MS = VOLUME_WAIT_MS - 10_000;

/** Reports whether a task was created after the move had started to stop its tasks. */
export const isSinceStop = (task: Task, move: VolumeMove): boolean => task.Version.Index > move.Version.Index;

function startOf(view: View, move: VolumeMove, now: Instant): Resumption {
  const slots = move.Spec.HeldSlots as readonly SlotKey[]; // `planMove` has made the keys.
  for (const key of slots) {
    const reason = findDiversion(view, move, key);
    if (reason !== undefined) return { state: 'failed', reason };
  }
  return resumptionOf(view, slots, move.Status.SwitchedAt ?? 0, now);
}

/** Returns why a slot will not run on the target, whatever its tasks do. */
function findDiversion(view: View, move: VolumeMove, key: SlotKey): string | undefined {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return undefined;
  const name = nameOf('service', service);
  if (findHold(view, key) !== undefined) return `another operation has stopped ${name}`;
  const live = tasksInSlot(view, serviceId, slotRef).filter((task) => isLive(task) && isSinceStop(task, move));
  const isElsewhere = live.some((task) => isAssigned(task) && task.NodeID !== move.Spec.Target.NodeID);
  return isElsewhere ? `a task of ${name} was placed on another node` : undefined;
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

/** Returns the store time from which `recordStart` ends the move, unless the state changes before then. */
export function startDueAt(view: View, move: VolumeMove): Instant {
  const start = startOf(view, move, view.storeTime);
  if (start.state !== 'waiting') return 0;
  return Math.min(start.recheckAt, findFallback(view, move)?.at ?? Number.POSITIVE_INFINITY);
}

/** Returns the transaction that ends a move whose tasks are starting, or `undefined` if it must wait for them. */
export function recordStart(view: View, move: VolumeMove, context: WriteContext): Transaction | undefined {
  const { now } = context;
  const start = startOf(view, move, now);
  if (start.state === 'settled')
    return moveUpdate(move, { Phase: 'complete', ResumedAt: resumedAt(view, move, now), FinishedAt: now });
  const { Replica, Source, Target } = move.Spec;
  const fallback = start.state === 'waiting' ? findFallback(view, move) : undefined;
  if (fallback !== undefined && now >= fallback.at)
    return allOf([
      moveRollback(view, move, `${Target.Hostname} went down before the tasks ran there`, now),
      dataRelocation(
        view,
        { node: fallback.source, relocated: arrivalsFrom(view, Target.NodeID, move), slots: fallback.slots },
        context,
      ),
    ]);
  if (start.state === 'waiting') return undefined;
  const reason = storedError(start.reason);
  const advice = `to return, run: ruche volume move ${Replica} ${Source.Hostname}`;
  const message = `the data is now on ${Target.Hostname}, but ${reason}; ${advice}`;
  return moveUpdate(move, { Phase: 'failed', Error: message, FinishedAt: now });
}

/** Returns the store time at which the last of the tasks on the target became ready. */
function resumedAt(view: View, { Spec, Status }: VolumeMove, now: Instant): Instant {
  const tasks = [...view.tasksOfNode(Spec.Target.NodeID)].filter((task) => Spec.HeldSlots.includes(slotKeyOf(task)));
  return Math.max(Status.SwitchedAt ?? now, ...tasks.flatMap((task) => readySince(task) ?? []));
}
