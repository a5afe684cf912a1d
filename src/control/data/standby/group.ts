/**
 * Finds the groups that have a standby, and plans their syncs.
 *
 * A group is a set of services that must run on one node, with their volumes there. That node is the group's primary.
 * Its standby is another node, which regularly gets a copy of all these volumes, so that it can take over.
 */
import { compareText } from '../../../base/index.ts';
import {
  copyHolderOf,
  isJob,
  labelValue,
  type NodeId,
  nameOf,
  type Service,
  type SnapshotGroup,
  type StandbyVolume,
  type TaskTemplate,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { describeSnapshots, findGroup, type Group } from '../../placement/groups/index.ts';
import { canSnapshot, satisfiesConstraints, writersOfRecord } from '../../volumes/records/index.ts';
import { poolHealthOf } from './outage.ts';

/** The members of a group whose volumes are promoted together. */
export type FailoverGroup = Group;

/**
 * A group of services and volumes that is synced to a standby, because one of its services has the label
 * `ruche.volume.standby`.
 */
export interface StandbyGroup extends FailoverGroup {
  /** The time between syncs, in milliseconds. It is the shortest interval that a service of the group asks for. */
  readonly intervalMs: number;
}

/** What one sync copies. It is plain data. */
export interface SyncPlan {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The volumes to copy, in the order of `snapshots.volumes`. */
  readonly volumes: readonly StandbyVolume[];
  readonly snapshots: SnapshotGroup;
  /** The sync fails if a container that can write to one of these volumes is running. */
  readonly stoppedVolumes?: readonly string[];
}

/** Returns the group of a volume, or `undefined` if none of its services has the label `ruche.volume.standby`. */
export function findStandbyGroup(view: View, record: VolumeRecord): StandbyGroup | undefined {
  const group = findGroup(view, record);
  const intervals = group.services.flatMap(({ Spec }) => labelValue(Spec, 'ruche.volume.standby') ?? []);
  if (intervals.length === 0 || !group.records.some(({ ID }) => ID === record.ID)) return undefined;
  return { ...group, intervalMs: Math.min(...intervals) };
}

/**
 * Returns the volumes that are promoted together with one whose standby has a copy, and their services.
 *
 * A copy belongs to its volume record. Users remove stacks and labels during an outage, and the copy must remain
 * usable afterward. The unused volumes of a stack form one group, because the records no longer say which of them
 * belong together.
 */
export function findFailoverGroup(view: View, record: VolumeRecord): FailoverGroup | undefined {
  const synced = findStandbyGroup(view, record);
  const holder = copyHolderOf(record);
  if (synced !== undefined || holder === undefined) return synced;

  const hasSameHolder = (other: VolumeRecord) => copyHolderOf(other) === holder;
  if (!isUnused(view, record)) {
    const group = findGroup(view, record);
    const records = group.records.filter(hasSameHolder);
    return records.some(({ ID }) => ID === record.ID) ? { ...group, records } : undefined;
  }

  const neighbors = record.Stack === undefined ? [record] : [...view.find('volumeRecord', 'stack', record.Stack)];
  const records = neighbors
    .filter((other) => other.NodeID === record.NodeID && hasSameHolder(other) && isUnused(view, other))
    .sort((a, b) => compareText(a.Name, b.Name));
  return { nodeId: record.NodeID, records, services: [] };
}

/** Reports whether no service writes to a volume. A one-off task does not count. */
export function isUnused(view: View, record: VolumeRecord): boolean {
  return writersOfRecord(view, record).every(({ Internal }) => Internal.Run !== undefined);
}

/** Returns the groups whose primary is the given node, and to which a standby has been assigned. */
export function standbyGroupsOn(view: View, nodeId: NodeId): StandbyGroup[] {
  return groupsOn(view, nodeId, findStandbyGroup);
}

/**
 * Returns the groups that could fail over from a node. These include groups that are no longer synced, but whose
 * standby still has a copy.
 */
export function failoverGroupsOn(view: View, nodeId: NodeId): FailoverGroup[] {
  return groupsOn(view, nodeId, findFailoverGroup);
}

function groupsOn<Found extends FailoverGroup>(
  view: View,
  nodeId: NodeId,
  find: (view: View, record: VolumeRecord) => Found | undefined,
): Found[] {
  const groups: Found[] = [];
  for (const record of view.find('volumeRecord', 'node', nodeId)) {
    if (record.Standby === undefined || groups.some(({ records }) => records.includes(record))) continue;
    const group = find(view, record);
    if (group !== undefined) groups.push(group);
  }
  return groups;
}

/** Returns the replica by which commands and messages name a group. It is a job only if nothing else writes to the volumes. */
export function mainWriterOf({ records, services }: FailoverGroup): { service: Service; slot: number } | undefined {
  const claims = records.flatMap(({ Claims }) => Claims);
  const writers = claims.flatMap(({ ServiceID, Slot: slot }) => {
    const service = services.find(({ ID }) => ID === ServiceID);
    return service === undefined || slot === undefined ? [] : { service, slot };
  });
  return writers.find(({ service }) => !isJob(service.Spec)) ?? writers[0];
}

/** Returns the argument of `ruche volume move` for a group: a replica such as `db.1`, or else one of its volumes. */
export function nameOfGroup(group: FailoverGroup): string {
  const writer = mainWriterOf(group);
  return writer === undefined ? (group.records[0]?.Name ?? '') : `${nameOf('service', writer.service)}.${writer.slot}`;
}

/** Returns the standby of a group. It is `undefined` while the records disagree, as after a volume has joined the group. */
export function standbyNodeOf({ records }: FailoverGroup): NodeId | undefined {
  const [nodeId, ...others] = new Set(records.map(({ Standby }) => Standby?.NodeID));
  return others.length === 0 ? nodeId : undefined;
}

/**
 * Reports whether the constraints of all services of a group admit a node. Users keep data away from less trusted nodes
 * in this way, so a standby that they exclude gets no further sync.
 */
export function admitsNode(view: View, { services }: FailoverGroup, NodeID: NodeId): boolean {
  return services.every(({ Spec }) => satisfiesConstraints(view, Spec, { NodeID }));
}

/**
 * Returns what a sync would copy now, or `undefined` if the group has no usable standby, or its primary is not known to
 * have the data. A running volume operation does not prevent the plan, so that a move can send its final sync.
 */
export function planSync(view: View, group: StandbyGroup): SyncPlan | undefined {
  const { nodeId: from, records } = group;
  const to = standbyNodeOf(group);
  if (to === undefined || [from, to].some((id) => view.get('node', id)?.Status.State !== 'ready')) return undefined;
  if (!admitsNode(view, group, to)) return undefined;
  // A sync of an idle volume writes nothing, so it would succeed even on a dead pool, and confirm a copy that is unusable.
  if (poolHealthOf(view.get('node', to)) === 'dead') return undefined;
  const isReady = (record: VolumeRecord) =>
    canSnapshot(record) && record.State === 'marked' && record.Standby?.Obstacle === undefined;
  if (!records.every(isReady)) return undefined;
  const snapshots = describeSnapshots(view, records);
  const volumes = records.map(({ ID, Name, Stack, Generation }) => ({
    recordId: ID,
    name: Name,
    ...(Stack !== undefined && { stack: Stack }),
    generation: Generation,
  }));
  return { from, to, volumes, snapshots };
}

/** Returns the templates of the tasks that would start on the standby. */
export function templatesOfGroup(view: View, { services }: StandbyGroup): TaskTemplate[] {
  return services.flatMap(({ ID, Internal }) => view.template(ID, Internal.SpecVersion) ?? []);
}

/** Returns the templates of all groups whose standby is a node. */
export function templatesOfStandby(view: View, nodeId: NodeId): TaskTemplate[] {
  const records = [...view.find('volumeRecord', 'standby', nodeId)].filter(({ Standby }) => Standby?.NodeID === nodeId);
  const groups = records.flatMap((record) => findStandbyGroup(view, record) ?? []);
  return groups.flatMap((group) => templatesOfGroup(view, group));
}
