/**
 * The decisions of a failover, which is an operation whose source is a standby's copy. See docs/design/standby.md.
 *
 * One transaction promotes the copy by giving it the next generation. Until then, the primary has the only valid data,
 * so if it comes back online, the operation is aborted and nothing is lost. Afterward, the generation acts as a fencing
 * token: no node accepts a task or a sync with the primary's old generation.
 */
import type { Instant } from '../../../base/index.ts';
import {
  equalCanonical,
  findCopy,
  promotedRecordIds,
  type StandbyCopy,
  type StandbyInventory,
  sourceAs,
  type Task,
  type VolumeOperation,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { fencedAt, hasLease, nodeFencedAt } from '../../replicas/tasks/index.ts';
import { timeOfDay, type WriteContext } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import { holdStatus } from '../../volumes/holds/index.ts';
import { dataRelocation } from '../../volumes/records/index.ts';
import { type FailoverGroup, findFailoverGroup, findStandbyGroup, outageOf } from '../standby/index.ts';
import { impossible } from './errors.ts';
import { findFailoverObstacle, findStartObstacle, isRefusal } from './failover-obstacles.ts';
import { isPrimaryLost } from './failover-plan.ts';
import type { Verdict } from './steps.ts';

type Specified = Pick<VolumeOperation, 'Spec'>;

const GROUP_HAS_CHANGED = 'the volumes or their services have changed in the meantime';

/**
 * Returns the group that a failover promotes, or `undefined` if the group has gained or lost a volume since the
 * failover was planned.
 */
function groupOf(view: View, operation: Specified): FailoverGroup | undefined {
  const planned = promotedRecordIds(operation);
  const [record] = planned.map((id) => view.get('volumeRecord', id));
  const group = record && findFailoverGroup(view, record);
  const current = group?.records.map(({ ID }) => ID);
  return equalCanonical(current, planned) ? group : undefined;
}

export function findLoss(view: View, operation: VolumeOperation): string | undefined {
  const { NodeID, Hostname, DownSince } = sourceAs('standby', operation);
  const group = groupOf(view, operation);
  if (group === undefined) return GROUP_HAS_CHANGED;
  if (view.get('node', operation.Spec.Target.NodeID) === undefined) return 'the standby was removed';
  const primary = view.get('node', NodeID);
  const outage = outageOf(primary);
  // If the primary came back and failed again, it has run its tasks in between, and may have data that is newer than the
  // plan assumed. If it went down after its pool had died, its leases must expire first. Either gets its own failover.
  const isOtherOutage = DownSince !== undefined && primary !== undefined && outage?.since !== DownSince;
  if (isOtherOutage && outage !== undefined) return `${Hostname} has failed in another way since`;
  return isOtherOutage || !isPrimaryLost(view, group) ? `${Hostname} is back online` : undefined;
}

/**
 * Returns the store time from which the held tasks are known to have stopped, or `undefined` to wait for a report. A
 * primary with a dead pool may never send one, so the expiry of a revoked lease counts too. A primary that is down sends
 * none, so an automatic failover waits until that node is fenced.
 *
 * A job without a lease does not count. If it was assigned after the disk had hung, its node can neither confirm a lease
 * nor report a stop. Its completion on the old copy would not be accepted.
 */
export function whenFenced(view: View, operation: VolumeOperation): Instant | undefined {
  const isAwaited = (task: Task) => hasLease(view, task) || task.JobIteration === undefined;
  const stopping = holdStatus(view, operation.ID)?.stopping ?? [];
  const times = stopping.filter(isAwaited).map((task) => fencedAt(view, task));
  if (!times.every((time) => time !== undefined)) return undefined;
  const { NodeID, DownSince } = sourceAs('standby', operation);
  const primary = DownSince === undefined ? undefined : view.get('node', NodeID);
  const primaryFencedAt = primary && nodeFencedAt(primary);
  return Math.max(primaryFencedAt ?? 0, ...times);
}

/**
 * Decides whether an operation may promote what its target has.
 *
 * @param now The current store time.
 * @throws {RucheError} `volume-operation-impossible` if an automatic failover must wait, and be tried again.
 */
export function chooseCopy(
  view: View,
  operation: Specified,
  inventory: StandbyInventory,
  now: Instant,
): StandbyCopy | { readonly refusal: string } {
  const { DownSince } = sourceAs('standby', operation);
  const { Hostname } = operation.Spec.Target;
  const group = groupOf(view, operation);
  if (group === undefined) return { refusal: GROUP_HAS_CHANGED };
  const { records } = group;
  const copy = findPromotableCopy(records, inventory, Hostname);
  if ('refusal' in copy || DownSince === undefined) return copy;

  const synced = records[0] && findStandbyGroup(view, records[0]);
  if (synced === undefined) return { refusal: GROUP_HAS_CHANGED };
  const obstacle = findFailoverObstacle(view, synced, { inventory, now });
  if (obstacle === undefined) return copy;
  if (isRefusal(obstacle)) return { refusal: obstacle.reason };
  throw impossible(obstacle.reason);
}

/** Returns the copy that a user can promote on a standby, whatever its age. */
export function findPromotableCopy(
  records: readonly VolumeRecord[],
  inventory: StandbyInventory,
  hostname: string,
): StandbyCopy | { readonly refusal: string } {
  const recordIds = records.map(({ ID }) => ID);
  // A manual failover also accepts volumes that were synced separately, because they were not one group before the outage.
  const copy = findCopy(inventory, recordIds);
  if (copy === undefined) return { refusal: `${hostname} has no complete copy` };
  // Refuse a copy whose generation is ahead of its record. The promotion would reuse a generation number that already
  // stands for other data.
  if (records.some(({ Generation }, at) => (copy.generations[at] ?? 0) > Generation))
    return { refusal: `the copy on ${hostname} is newer than the state from which the cluster was restored` };
  return copy;
}

/** Promotes the copy by giving it the next generation, in the same transaction that lets the tasks start. */
export function handOver(view: View, operation: VolumeOperation, context: WriteContext): Verdict {
  const { Spec } = operation;
  const source = sourceAs('standby', operation);
  const group = groupOf(view, operation);
  const target = view.get('node', Spec.Target.NodeID);
  if (group === undefined || target === undefined) return { state: 'failed', reason: GROUP_HAS_CHANGED };
  if (findStartObstacle(view, group, target) !== undefined) return { state: 'waiting' };

  const primary = view.get('node', source.NodeID);
  const nodes = primary === undefined ? [target] : [target, primary];
  const guard = { preconditions: nodes.map((node) => unchanged('node', node)), changes: [] };
  const branch = { From: { Time: timeOfDay(view, operation.Status.CopiedAt ?? 0) } };
  const relocated = Spec.Volumes.map(({ Volume: volume }, at) => ({ volume, record: group.records[at], branch }));
  const arrival = { nodeId: target.ID, relocated, slots: Spec.MovedSlots };
  const relocation = dataRelocation(view, arrival, context);
  const kept = primary === undefined ? [] : group.records.filter(({ Problem }) => Problem !== 'missing');
  const OldCopies = kept.map(({ Name }) => ({ Name, Hostname: source.Hostname }));
  return { state: 'settled', status: { OldCopies, PromotedAt: context.now }, writes: [guard, relocation] };
}
