/**
 * The last phase of every operation, in which the replicas must become stable with the new data.
 *
 * The operation has "held" their tasks, that is, kept them stopped, and has now released them.
 */

import type { Instant } from '../../../base/index.ts';
import {
  changesNode,
  isJob,
  nameOf,
  nodesWithCopy,
  readySince,
  type ServiceId,
  type Task,
  type VolumeOperation,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isSettled, replicasOf } from '../../replicas/state/index.ts';
import { isAssigned, isLive, parseSlotKey, type SlotKey, slotKeyOf, tasksInSlot } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { findHold, type Resumption, resumptionOf } from '../../volumes/holds/index.ts';
import { findVolumeRecord } from '../../volumes/records/index.ts';
import { findStandbyGroup } from '../standby/index.ts';
import { isPrimaryLost } from './failover-plan.ts';
import { movedSlotKeys } from './restore.ts';
import type { Verdict } from './steps.ts';

const STANDBY_POLL_MS = 5_000;

/** Reports whether a task was created after the operation had started to stop its tasks. */
export const isSinceStop = (task: Task, { Version }: VolumeOperation): boolean => task.Version.Index > Version.Index;

/**
 * Returns the stack's other services that work now, and must therefore still work after their data is replaced. A move
 * has none, because it does not change the data.
 */
export function workingClients(
  view: View,
  { Spec: { Source, Stack, HeldSlots } }: VolumeOperation,
  now: Instant,
): ServiceId[] {
  // The deployment of an upgrade checks the clients, which may need their new version.
  if (changesNode(Source) || Source.Kind === 'upgrade' || Stack === undefined || HeldSlots.length === 0) return [];
  const observation = { since: now, now, version: 'any' } as const;
  return [...view.find('service', 'stack', Stack)]
    .filter((service) => !isJob(service.Spec) && replicasOf(view, service, observation).replicas.every(isSettled))
    .map(({ ID }) => ID);
}

export function dueAt(view: View, operation: VolumeOperation): Instant {
  const start = startOf(view, operation, view.storeTime);
  return start.state === 'waiting' ? start.recheckAt : 0;
}

export function conclude(view: View, operation: VolumeOperation, { now }: WriteContext): Verdict {
  const start = startOf(view, operation, now);
  return start.state === 'settled' ? { ...start, status: { ResumedAt: resumedAt(view, operation) } } : start;
}

/** Returns why the replicas of an operation in its last phase are not ready yet. */
export function startObstacle(view: View, operation: VolumeOperation): string | undefined {
  if (operation.Status.Phase !== 'starting') return undefined;
  const start = startOf(view, operation, view.storeTime);
  return start.state === 'waiting' ? start.reason : undefined;
}

/** Returns the store time at which the last of the held tasks became ready on the target. */
function resumedAt(view: View, { Spec, Status }: VolumeOperation): Instant {
  const tasks = [...view.tasksOfNode(Spec.Target.NodeID)].filter((task) => Spec.HeldSlots.includes(slotKeyOf(task)));
  return Math.max(Status.PhaseStartedAt ?? 0, ...tasks.flatMap((task) => readySince(task) ?? []));
}

function startOf(view: View, operation: VolumeOperation, now: Instant): Resumption {
  const start = startOfTasks(view, operation, now);
  const standby = start.state === 'settled' ? findAwaitedStandby(view, operation) : undefined;
  if (standby === undefined) return start;
  return { state: 'waiting', recheckAt: now + STANDBY_POLL_MS, reason: `sending the data to the standby ${standby}` };
}

/**
 * Returns the name of the standby for whose first sync a restore should wait. Until that sync, the standby has only the
 * replaced data, so no automatic failover is possible. Returns `undefined` if the standby cannot be synced now, because
 * waiting would not help.
 */
function findAwaitedStandby(view: View, operation: VolumeOperation): string | undefined {
  const { Source, Target } = operation.Spec;
  if (changesNode(Source) || Source.Kind === 'conversion') return undefined;
  for (const name of volumesOfOperation(operation)) {
    const record = findVolumeRecord(view, Target.NodeID, name);
    if (record === undefined || (record.Standby?.Obstacle ?? record.Standby?.PassError) !== undefined) continue;
    const [standby] = nodesWithCopy(record, 'receiving').map((id) => view.get('node', id));
    if (standby?.Status.State !== 'ready') continue;
    const group = findStandbyGroup(view, record);
    if (group !== undefined && !isPrimaryLost(view, group)) return nameOf('node', standby);
  }
  return undefined;
}

function startOfTasks(view: View, operation: VolumeOperation, now: Instant): Resumption {
  const { Spec, Status } = operation;
  const held = Spec.HeldSlots as readonly SlotKey[]; // The plan has made the keys.
  // A move also takes along the replicas that only read.
  for (const key of Spec.Source.Kind === 'node' ? held : movedSlotKeys(Spec)) {
    const reason = findDiversion(view, operation, key);
    if (reason !== undefined) return { state: 'failed', reason };
  }
  // Do not wait for a slot that another operation still holds, such as a recovery with more volumes to restore. That
  // operation waits for it.
  const isReleased = (key: SlotKey) => findHold(view, key) === undefined;
  const own = resumptionOf(view, held.filter(isReleased), Status.PhaseStartedAt ?? 0, now);
  if (own.state !== 'settled' || !held.every(isReleased)) return own;
  // Collect the tasks of the client services, which are allowed to crash while their database is starting.
  const ofClients = new Set((Status.Clients ?? []).flatMap((id) => Array.from(view.tasksOfService(id), slotKeyOf)));
  return resumptionOf(view, [...ofClients].filter(isReleased), resumedAt(view, operation), now);
}

/** Returns why a slot's task will never run on the target, so that the operation need not wait for it. */
function findDiversion(view: View, operation: VolumeOperation, key: SlotKey): string | undefined {
  const { Source, Target } = operation.Spec;
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return undefined;
  const name = nameOf('service', service);
  if (Source.Kind === 'node' && findHold(view, key) !== undefined) return `another operation has stopped ${name}`;
  const live = tasksInSlot(view, serviceId, slotRef).filter((task) => isLive(task) && isSinceStop(task, operation));
  const isElsewhere = live.some((task) => isAssigned(task) && task.NodeID !== Target.NodeID);
  return isElsewhere ? `a task of ${name} was placed on another node` : undefined;
}
