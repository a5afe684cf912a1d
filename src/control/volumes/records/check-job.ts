/**
 * Checks that each node still has the data that the volume records place there. A node recognizes that data by its
 * mark, which is the record's ID and generation as saved on the node's own disk.
 */

import { compareText } from '../../../base/index.ts';
import {
  checkedVolumeOf,
  type ExpectedVolume,
  expectedVolumeOf,
  holdersOf,
  isForgottenGeneration,
  locksOf,
  MAX_ADOPTED_GENERATION,
  type Node,
  type NodeId,
  nodesOfOperation,
  nodesWithCopy,
  type VolumeCheck,
  type VolumeRecord,
  volumeLock,
} from '../../../model/index.ts';
import { MAX_CHANGES, type View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { allOf } from '../../runtime/writes.ts';
import { activeDumpRestores, changedOperation, findLockHolder } from './operations.ts';
import { isDispensable, RecordWrites, tasksOfRecord } from './records.ts';

const CHECK_INTERVAL_MS = 60_000;
/**
 * The interval for a node with a missing or wrong volume. That blocks deployments, so a repair must be noticed soon.
 */
const PROBLEM_INTERVAL_MS = 5_000;
/**
 * Limits the size of a transaction, in which each write has up to three changes. Writing the records starts another
 * check, which stores the remaining results.
 */
const MAX_WRITES_PER_CHECK = Math.floor(MAX_CHANGES / 3);

/** The I/O of the checks. Both methods are safe to repeat. */
export interface VolumeCheckIo {
  /** Has a node mark the unmarked volumes, and returns what it has found for each of `volumes`, in order. */
  check(nodeId: NodeId, volumes: readonly ExpectedVolume[], signal: AbortSignal): Promise<readonly VolumeCheck[]>;
  /** Has a node mark its copies of these volumes as outdated, unless they have at least the given generation. */
  supersede(nodeId: NodeId, volumes: readonly ExpectedVolume[], signal: AbortSignal): Promise<void>;
}

interface CheckInput {
  readonly nodeId: NodeId;
  readonly current: readonly ExpectedVolume[];
  readonly superseded: readonly ExpectedVolume[];
  /** The volumes that the store has on other nodes. Their results follow those of `current`. */
  readonly foreign: readonly ExpectedVolume[];
}

/**
 * Compares the records of each node with its volumes, after every change and once a minute. That marks adopted, moved
 * and restored volumes, and it finds a volume that was deleted while no task used it. A node can affect only its own
 * records, apart from a warning that it has newer data of a volume of which it is or was a holder.
 */
export function volumeCheckJob(io: VolumeCheckIo): LeaderJob<CheckInput, readonly VolumeCheck[]> {
  return {
    name: 'volume-checks',
    timeoutMs: 60_000,
    backoff: { initialMs: 1_000, maxMs: 30_000 },
    concurrency: 16,
    keys: (view) => new Set([...view.list('volumeRecord')].flatMap(nodesOf)),
    *changedKeys({ changes }, view) {
      for (const changed of changes) {
        const { table, id, before, after } = changed;
        if (table === 'volumeRecord') yield* [before, after].flatMap(nodesOf);
        if (table === 'node' && view.count('volumeRecord') > 0) yield id;
        const operation = changedOperation(changed)?.after;
        if (operation !== undefined) yield* nodesOfOperation(operation).map(({ NodeID }) => NodeID);
      }
    },
    input(view, id) {
      const node = view.get('node', id);
      if (node?.Status.State !== 'ready' || !hasVolumeHost(node)) return undefined;
      const current = checkedRecords(view, id).map(checkedVolumeOf);
      const superseded = supersededRecords(view, id).map(expectedVolumeOf);
      // The check of a new volume marks nothing.
      const foreign = foreignRecords(view, id).map((record) => ({
        ...expectedVolumeOf(record),
        State: 'new' as const,
      }));
      const isEmpty = current.length + superseded.length + foreign.length === 0;
      return isEmpty ? undefined : { nodeId: node.ID, current, superseded, foreign };
    },
    dueAt(view, id, lastSuccessAt) {
      if (lastSuccessAt === undefined) return 0;
      // Syncs also fail when the node has found that a volume has diverged from its standby's copy.
      const hasProblem = checkedRecords(view, id).some(({ Problem, Standby }) => Problem ?? Standby?.PassError);
      const hasNewerData = foreignRecords(view, id).some((record) => hasNewerCopy(record, id));
      return lastSuccessAt + (hasProblem || hasNewerData ? PROBLEM_INTERVAL_MS : CHECK_INTERVAL_MS);
    },
    async perform({ nodeId, current, superseded, foreign }, signal) {
      if (superseded.length > 0) await io.supersede(nodeId, superseded, signal);
      return await io.check(nodeId, [...current, ...foreign], signal);
    },
    record(view, id, outcome, context) {
      if (outcome.kind === 'failed') return undefined;
      const nodeId = id as NodeId; // The keys are node IDs.
      const superseded = supersededRecords(view, id);
      const checks = [...checkedRecords(view, id), ...foreignRecords(view, id)].flatMap((record, at) => {
        const writes = new RecordWrites(view, context);
        const check = outcome.result[at];
        if (check === undefined || check.isUnreadable) return [];
        // A transaction changes a record only once. Marking the old copy starts another check.
        if (superseded.includes(record)) return [];
        if (record.NodeID === id) recordCheck(writes, record, check);
        else recordForeignCheck(writes, record, nodeId, check);
        return writes.transactions();
      });
      const marked = superseded.flatMap((record) => {
        const writes = new RecordWrites(view, context);
        writes.update(record, {}, { kind: 'marked', nodeId });
        return writes.transactions();
      });
      const parts = [...marked, ...checks].slice(0, MAX_WRITES_PER_CHECK);
      return parts.length === 0 ? undefined : allOf(parts);
    },
  };
}

/** The simulated workers of a lab have no volumes. */
export function hasVolumeHost({ Description }: Node): boolean {
  return Description?.Engine?.EngineVersion !== 'simulated';
}

function nodesOf(record: VolumeRecord | undefined): NodeId[] {
  return record === undefined ? [] : holdersOf(record);
}

function hasNewerCopy(record: VolumeRecord, nodeId: string): boolean {
  return nodesWithCopy(record, 'newer').some((id) => id === nodeId);
}

function sortedById(records: Iterable<VolumeRecord>): VolumeRecord[] {
  return [...records].sort((a, b) => compareText(a.ID, b.ID));
}

/**
 * Returns the records of which a node has an outdated copy. It omits those into which a database dump is being loaded,
 * because the replica returns to the previous copy if that fails.
 */
function supersededRecords(view: View, nodeId: string): VolumeRecord[] {
  const loading = activeDumpRestores(view).flatMap(locksOf);
  return sortedById(view.find('volumeRecord', 'unmarked', nodeId)).filter(
    ({ NodeID, Name }) => !loading.includes(volumeLock(NodeID, Name)),
  );
}

/**
 * Returns the records to check on a node. It omits volumes that are about to be created, or whose data is being
 * replaced, because they would raise a false alarm.
 */
function checkedRecords(view: View, nodeId: string): VolumeRecord[] {
  return sortedById(view.find('volumeRecord', 'node', nodeId)).filter(({ Name, State, Claims, Replaces }) => {
    const isAwaited = State === 'new' && (Claims.length > 0 || Replaces !== undefined);
    return !isAwaited && findLockHolder(view, [volumeLock(nodeId, Name)]) === undefined;
  });
}

/**
 * Returns the records of other nodes of which a node is or was a holder. A failover may have made it their primary
 * without this store knowing, as after `ruche init --force-new-cluster` on a manager that was cut off.
 * The check of a superseded volume also makes the node stop a standalone container that writes to it again.
 */
function foreignRecords(view: View, nodeId: string): VolumeRecord[] {
  return sortedById(view.find('volumeRecord', 'holder', nodeId)).filter((record) => {
    if (record.NodeID === nodeId || record.State === 'new') return false;
    return record.IsPooled ?? nodesWithCopy(record, 'newer', 'superseded').some((id) => id === nodeId);
  });
}

function recordForeignCheck(
  writes: RecordWrites,
  record: VolumeRecord,
  nodeId: NodeId,
  { generation = 0 }: VolumeCheck,
): void {
  const { SkippedGeneration = 0 } = record;
  const isNewer = isForgottenGeneration(record, nodeId, generation);
  const skipped = Math.max(SkippedGeneration, Math.min(generation, MAX_ADOPTED_GENERATION));
  if (isNewer) writes.update(record, { SkippedGeneration: skipped }, { kind: 'reported-newer', nodeId });
  else writes.update(record, {}, { kind: 'reported-older', nodeId });
}

function recordCheck(
  writes: RecordWrites,
  record: VolumeRecord,
  { problem, generation = 0, isPooled, isShared }: VolumeCheck,
): void {
  if (isDispensable(record) && problem === 'missing') {
    if (tasksOfRecord(writes.view, record).length === 0) writes.remove(record);
  } else if (isDispensable(record) && problem === 'replaced') {
    // The new ID keeps the backups of the new volume apart from those of the old one.
    const { ID, CreatedAt: _created, Problem: _problem, LastBackup: _backup, Branches: _branches, ...kept } = record;
    writes.create({ ...kept, State: 'unmarked', Replaces: ID });
  } else if (record.State !== 'new') {
    const State = problem === undefined ? 'marked' : record.State;
    const Generation = Math.max(record.Generation, Math.min(generation, MAX_ADOPTED_GENERATION));
    writes.update(record, { State, Problem: problem, Generation, IsPooled: isPooled, IsShared: isShared });
  }
}
