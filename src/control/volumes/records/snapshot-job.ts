/** Decides which volumes get snapshots together, and when. See docs/design/snapshots.md. */
import { compareText } from '../../../base/index.ts';
import {
  claimKey,
  hasSnapshots,
  labelValue,
  type NodeId,
  nodesOfOperation,
  type ReportedSnapshot,
  type SnapshotGroup,
  type SnapshotReason,
  UNTRACKED_FILES_LABEL,
  type VolumeRecord,
  volumeLock,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { changedOperation, findLockHolder } from './operations.ts';

const INTERVAL_MS = 5 * 60_000;
/** It applies with only a standby, and to a volume that is still in the pool although no service with a label writes to it. */
const DEFAULT_RETENTION_MS = 24 * 3_600_000;

/** Has a node take snapshots of some volumes at one instant. */
export type TakeSnapshots = (
  nodeId: NodeId,
  names: readonly string[],
  reason: SnapshotReason,
  signal: AbortSignal,
) => Promise<ReadonlyArray<Pick<ReportedSnapshot, 'id' | 'recordId'>>>;

/** Reports whether the data of a record is known to be in its node's pool. */
export function canSnapshot({ IsPooled, State, Problem }: VolumeRecord): boolean {
  return IsPooled === true && State !== 'new' && Problem === undefined;
}

/** From the stop on, an operation may have replaced only some volumes of a group, or loaded half of a dump. */
export function isBeingReplaced(view: View, { NodeID, Name }: VolumeRecord): boolean {
  const operation = findLockHolder(view, [volumeLock(NodeID, Name)]);
  return operation !== undefined && operation.Status.Phase !== 'staging';
}

const writersOf = (view: View, { Claims }: VolumeRecord) =>
  Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID)?.Spec ?? []);

/**
 * Returns some records of one node together with all pooled volumes that their replicas write to, sorted by name. Services that share a
 * volume form one group. Otherwise, their histories would be thinned differently, until no instant had all volumes of a service.
 */
export function snapshotGroupOf(view: View, records: readonly VolumeRecord[]): SnapshotGroup {
  const members = new Map(records.map((record) => [record.ID, record]));
  // The iterator also visits the members that the loop adds.
  for (const member of members.values()) {
    const related = member.Claims.flatMap((claim) => [...view.find('volumeRecord', 'slot', claimKey(member, claim))]);
    for (const other of related) if (other.NodeID === member.NodeID && canSnapshot(other)) members.set(other.ID, other);
  }
  const sorted = [...members.values()].sort((a, b) => compareText(a.Name, b.Name));
  const writers = sorted.flatMap((record) => writersOf(view, record));
  const retentions = writers
    .filter(hasSnapshots)
    .map((spec) => labelValue(spec, 'ruche.volume.snapshots') ?? DEFAULT_RETENTION_MS);
  const untracked = writers.flatMap((spec) => labelValue(spec, UNTRACKED_FILES_LABEL)?.split(',') ?? []);
  return {
    volumes: sorted.map(({ ID, Name }) => ({
      volume: { Name, Labels: {} },
      recordId: ID,
      hasUntracked: untracked.includes(Name),
    })),
    retentionMs: retentions.length === 0 ? DEFAULT_RETENTION_MS : Math.max(...retentions),
  };
}

/**
 * Takes the scheduled snapshots. The key of a group is the ID of its first record. It writes nothing to the store: a node reports a
 * failed snapshot as a problem of its pool.
 */
export function snapshotJob(take: TakeSnapshots): LeaderJob<{ nodeId: NodeId; group: SnapshotGroup }> {
  return {
    name: 'volume-snapshots',
    timeoutMs: INTERVAL_MS,
    // Each attempt can pause the tasks.
    backoff: { initialMs: 30_000, maxMs: INTERVAL_MS },
    concurrency: 16,
    keys: (view) => pooledIds(view.list('volumeRecord')),
    *changedKeys({ changes }, view) {
      for (const { table, id, before } of changes) if (table === 'volumeRecord' && before?.IsPooled) yield id;
      if (view.count('volumeRecord') === 0) return;
      for (const nodeId of new Set(changes.flatMap((changed) => affectedNodes(view, changed))))
        yield* pooledIds(view.find('volumeRecord', 'node', nodeId));
    },
    input(view, id) {
      const record = view.get('volumeRecord', id);
      if (record === undefined || !canSnapshot(record)) return undefined;
      const nodeId = record.NodeID;
      if (view.get('node', nodeId)?.Status.State !== 'ready') return undefined;
      const group = snapshotGroupOf(view, [record]);
      if (group.volumes[0]?.recordId !== id) return undefined;
      const members = group.volumes.flatMap(({ recordId }) => view.get('volumeRecord', recordId) ?? []);
      if (!members.some((member) => writersOf(view, member).some(hasSnapshots))) return undefined;
      return members.some((member) => isBeingReplaced(view, member)) ? undefined : { nodeId, group };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + INTERVAL_MS),
    perform: ({ nodeId, group }, signal) =>
      take(
        nodeId,
        group.volumes.map(({ volume }) => volume.Name),
        'automatic',
        signal,
      ),
    record: () => undefined,
  };
}

function pooledIds(records: Iterable<VolumeRecord>): string[] {
  return [...records].filter(({ IsPooled }) => IsPooled).map(({ ID }) => ID);
}

/** Returns the nodes on which a change can affect the groups of pooled volumes. */
export function affectedNodes(view: View, changed: Changed): string[] {
  const { table, id, before, after } = changed;
  if (table === 'node') return [id];
  if (table === 'volumeRecord') return [before, after].flatMap((record) => (record?.IsPooled ? record.NodeID : []));
  if (table === 'service') return Array.from(view.find('volumeRecord', 'service', id), ({ NodeID }) => NodeID);
  const operation = changedOperation(changed)?.after;
  return operation === undefined ? [] : nodesOfOperation(operation).map(({ NodeID }) => NodeID);
}
