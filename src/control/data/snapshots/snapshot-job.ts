/** Decides when each group gets its scheduled snapshots. See docs/design/snapshots.md. */
import { hasSnapshots, type NodeId, type SnapshotGroup, type VolumeRecord } from '../../../model/index.ts';
import { describeSnapshots, nodesAffectedBy, pooledRecordsOfGroup } from '../../placement/groups/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { canSnapshot, isBeingReplaced, type TakeSnapshots, writersOfRecord } from '../../volumes/records/index.ts';

const INTERVAL_MS = 5 * 60_000;

/**
 * Takes the scheduled snapshots. The key of a group is the ID of its first record. It writes nothing to the store: a node reports a
 * failed snapshot as a problem of its pool.
 */
export function snapshotJob(take: TakeSnapshots): LeaderJob<{ nodeId: NodeId; group: SnapshotGroup }> {
  return {
    name: 'volume-snapshots',
    timeoutMs: INTERVAL_MS,
    // Retry slowly, because each attempt can pause the tasks.
    backoff: { initialMs: 30_000, maxMs: INTERVAL_MS },
    concurrency: 16,
    keys: (view) => pooledIds(view.list('volumeRecord')),
    *changedKeys({ changes }, view) {
      for (const { table, id, before } of changes) if (table === 'volumeRecord' && before?.IsPooled) yield id;
      if (view.count('volumeRecord') === 0) return;
      for (const nodeId of new Set(changes.flatMap((changed) => nodesAffectedBy(view, changed))))
        yield* pooledIds(view.find('volumeRecord', 'node', nodeId));
    },
    input(view, id) {
      const record = view.get('volumeRecord', id);
      if (record === undefined || !canSnapshot(record)) return undefined;
      const nodeId = record.NodeID;
      if (view.get('node', nodeId)?.Status.State !== 'ready') return undefined;
      const members = pooledRecordsOfGroup(view, [record]);
      if (members[0]?.ID !== id || members.some((member) => isBeingReplaced(view, member))) return undefined;
      const writers = members.flatMap((member) => writersOfRecord(view, member));
      if (!writers.some(({ Spec }) => hasSnapshots(Spec))) return undefined;
      return { nodeId, group: describeSnapshots(view, members) };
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
