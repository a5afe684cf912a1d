/**
 * Moves the volumes that a failover, a move or a restore has left on another node to its trash. See
 * docs/design/standby.md.
 *
 * A volume is superseded once a later generation is on another node.
 */

import {
  type ExpectedVolume,
  expectedVolumeOf,
  formerPrimariesOf,
  hasOperationEnded,
  type NodeId,
  nodesWithCopy,
  type SnapshotGroup,
  syncedStandbyOf,
  TRASH_MS,
  type VolumeRecord,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { describeSnapshots } from '../../placement/groups/index.ts';
import { slotRefOf } from '../../replicas/tasks/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { listOperations, mountsOfTask, RecordWrites } from '../../volumes/records/index.ts';

/** Asks a node to move its superseded volume to the trash. One in the pool becomes a snapshot there. */
export interface Retirement {
  readonly nodeId: NodeId;
  /** The data that has superseded the volume, on another node. */
  readonly current: ExpectedVolume;
  /** The snapshot group under which the node files the retired volume. It contains only that volume. */
  readonly snapshots: SnapshotGroup;
}

/**
 * Plans to move a node's superseded volume to its trash. Returns `undefined` unless the node is a former primary that
 * still has the volume.
 */
export function planRetirement(view: View, record: VolumeRecord, nodeId: NodeId): Retirement | undefined {
  if (nodeId === record.NodeID || !formerPrimariesOf(record).includes(nodeId)) return undefined;
  const { volumes } = describeSnapshots(view, [record]);
  return { nodeId, current: expectedVolumeOf(record), snapshots: { volumes, retentionMs: TRASH_MS } };
}

/**
 * Creates the job that moves superseded volumes to the trash. Its key is the ID of a volume record. `retire` must be
 * idempotent.
 */
export function retirementJob(
  retire: (retirement: Retirement, signal: AbortSignal) => Promise<void>,
): LeaderJob<Retirement> {
  const pending = (records: Iterable<VolumeRecord>) =>
    [...records].filter((record) => formerPrimariesOf(record).length > 0).map(({ ID }) => ID);
  return {
    name: 'standby-retirements',
    timeoutMs: 10 * 60_000,
    backoff: { initialMs: 2_000, maxMs: 30 * 60_000 },
    concurrency: 4,
    keys: (view) => pending(view.list('volumeRecord')),
    *changedKeys({ changes }, view) {
      for (const { table, id, before, after } of changes) {
        if (table === 'volumeRecord' && (before?.Copies ?? after?.Copies)) yield id;
        if (table === 'node')
          yield* pending([...view.find('volumeRecord', 'node', id), ...view.find('volumeRecord', 'formerPrimary', id)]);
        if (table === 'volumeOperation' && after !== undefined)
          yield* pending(volumesOfOperation(after).flatMap((name) => [...view.find('volumeRecord', 'volume', name)]));
      }
    },
    input: nextRetirement,
    dueAt: () => 0,
    perform: retire,
    record(view, id, outcome, context) {
      const record = view.get('volumeRecord', id);
      const retired = nextRetirement(view, id);
      if (outcome.kind === 'failed' || record === undefined || retired === undefined) return undefined;
      const writes = new RecordWrites(view, context);
      writes.update(record, {}, { kind: 'trashed', nodeId: retired.nodeId });
      return writes.transactions()[0];
    },
  };
}

function nextRetirement(view: View, id: string): Retirement | undefined {
  const record = view.get('volumeRecord', id);
  if (record === undefined || !isSafeWithoutOldVolumes(view, record)) return undefined;
  // Leave the old volume alone during an operation. A move or the restore of a dump can still fall back to it, and an
  // operation that brings the data back to that node replaces it.
  const operations = listOperations(view).filter((operation) => !hasOperationEnded(operation));
  if (operations.some((operation) => volumesOfOperation(operation).includes(record.Name))) return undefined;
  const nodeId = nodesWithCopy(record, 'superseded').find(
    (each) => isReady(view, each) && !hasGlobalReader(view, record, each),
  );
  return nodeId && planRetirement(view, record, nodeId);
}

/**
 * Reports whether a global service reads a volume on a node. Its task stays there after the data has moved, and keeps
 * reading the old copy.
 */
function hasGlobalReader(view: View, { Name }: VolumeRecord, nodeId: NodeId): boolean {
  const node = view.get('node', nodeId);
  return [...view.tasksOfNode(nodeId)].some(
    (task) => slotRefOf(task).kind !== 'slot' && mountsOfTask(view, task, node).some(({ name }) => name === Name),
  );
}

/**
 * Reports whether the superseded volumes of a record may go to the trash. Until the new generation is on two nodes, a
 * second failure could make an old volume the best data left.
 */
function isSafeWithoutOldVolumes(view: View, record: VolumeRecord): boolean {
  const awaitsCopy = record.Standby !== undefined && syncedStandbyOf(record) === undefined;
  return isReady(view, record.NodeID) && record.Problem === undefined && !awaitsCopy;
}

const isReady = (view: View, nodeId: NodeId) => view.get('node', nodeId)?.Status.State === 'ready';
