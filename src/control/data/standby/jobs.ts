/**
 * The leader's jobs for standbys. The key of a group is the ID of its first record.
 *
 * A sync copies a group's volumes to its standby.
 */
import { type Instant, RucheError } from '../../../base/index.ts';
import {
  knownCopyOf,
  type NodeId,
  type StandbyAssignment,
  type StandbyCopy,
  type StandbyEntry,
  syncedStandbyOf,
  type TaskTemplate,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { nodesAffectedBy } from '../../placement/groups/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { isBeingReplaced, RecordWrites } from '../../volumes/records/index.ts';
import { storedError } from '../backups/index.ts';
import {
  findStandbyGroup,
  planSync,
  type StandbyGroup,
  type SyncPlan,
  standbyNodeOf,
  templatesOfGroup,
} from './group.ts';
import { poolHealthOf } from './outage.ts';

/**
 * The time limit of one sync. It is long because a first copy can take hours; a transfer that makes no progress is
 * aborted much earlier.
 */
const SYNC_TIMEOUT_MS = 48 * 3_600_000;
/**
 * The most syncs in progress at once. It can be high because most syncs wait or transfer nothing, and the data streams
 * have a lower limit of their own.
 */
const MAX_CONCURRENT_SYNCS = 256;
/**
 * After a long sync, the next one waits for at least this share of the interval, so that the application has its disk
 * to itself for a while.
 */
const REST_SHARE = 0.25;
/** A problem is reported after this many failed syncs in a row. Fewer are normal while a node restarts. */
const REPORTED_FAILURES = 3;
/** How often the state of a busy volume's copy is stored. Storing each sync would write to Raft every second. */
const KNOWN_COPY_INTERVAL_MS = 60_000;
/** How often a standby pulls its group's images again. A node can remove an image that none of its tasks uses. */
const PULL_INTERVAL_MS = 30 * 60_000;
/**
 * The time limit of a pull. It is longer than the node's own limit, so that the node's more detailed error is the one
 * reported.
 */
const PULL_TIMEOUT_MS = 70 * 60_000;

/** The time from the end of one comparison of a copy with its original to the start of the next one. */
const COMPARISON_INTERVAL_MS = 24 * 3_600_000;
/** The time limit of a comparison. At the rate of the nodes, it is enough for about 5 TiB. */
const COMPARISON_TIMEOUT_MS = 7 * 24 * 3_600_000;

export interface ComparisonPlan extends Pick<SyncPlan, 'from' | 'to'> {
  readonly recordIds: readonly string[];
}

type SyncResult = Pick<StandbyCopy, 'entries'>;

/** The I/O of the standby jobs. All methods are idempotent. */
export interface StandbyIo {
  /**
   * Resolves when the standby durably has every write from before the call. It rejects with the code `standby-failed`
   * if the standby could not store the sync.
   */
  sync(plan: SyncPlan, signal: AbortSignal): Promise<SyncResult>;
  /** Compares the standby's copy with the original. The standby itself keeps and reports a difference. */
  compare(plan: ComparisonPlan, signal: AbortSignal): Promise<void>;
  /** Has a primary prove that its volumes descend from a standby's copies. It notes a failed proof in their marks. */
  prove(
    primary: NodeId,
    standby: NodeId,
    records: ReadonlyArray<Pick<VolumeRecord, 'ID' | 'Name'>>,
    signal: AbortSignal,
  ): Promise<void>;
  /** Pulls the images of future tasks on a node. It rejects if the node could not start one of these tasks. */
  prepare(nodeId: NodeId, templates: readonly TaskTemplate[], signal: AbortSignal): Promise<void>;
}

/**
 * Creates the job that syncs each standby at its interval. It writes to the store only after the first copy, when
 * syncs start or stop failing, and once a minute while the data changes.
 */
export function standbySyncJob(io: Pick<StandbyIo, 'sync'>): LeaderJob<SyncPlan, SyncResult> {
  return {
    name: 'standby-syncs',
    timeoutMs: SYNC_TIMEOUT_MS,
    // Back off, because each attempt can pause the tasks.
    backoff: { initialMs: 500, maxMs: 30_000 },
    concurrency: MAX_CONCURRENT_SYNCS,
    keys: recordsWithStandby,
    changedKeys: recordsAffectedBy,
    input(view, id) {
      const group = groupOfKey(view, id);
      if (group === undefined || group.records.some((record) => isBeingReplaced(view, record))) return undefined;
      return planSync(view, group);
    },
    dueAt(view, id, lastSuccessAt) {
      const group = groupOfKey(view, id);
      return group && (lastSuccessAt === undefined ? 0 : nextSyncAt(group, lastSuccessAt));
    },
    perform: (plan, signal) => io.sync(plan, signal),
    record(view, id, outcome, context) {
      if (outcome.kind === 'succeeded') return recordSync(view, id, outcome.result, context);
      // Store the error only once. Its message can differ in each attempt, which would cause a write to the store every
      // time.
      if (outcome.failures !== REPORTED_FAILURES) return undefined;
      const { error } = outcome;
      const isAtFault = error instanceof RucheError && error.code === 'standby-failed';
      return changeAssignment(view, id, context, ({ IsAtFault: _earlier, ...stored }) => ({
        ...stored,
        PassError: storedError(error),
        ...(isAtFault && { IsAtFault: true }),
      }));
    },
  };
}

function recordSync(view: View, id: string, { entries }: SyncResult, context: WriteContext): Transaction | undefined {
  const writes = new RecordWrites(view, context);
  const Epoch = view.cluster()?.Internal.Epoch ?? 0;
  for (const record of groupOfKey(view, id)?.records ?? []) {
    const Standby = record.Standby && afterSync(record.Standby);
    const Entry = entries.find(({ recordId }) => recordId === record.ID);
    const isDue = Entry !== undefined && isWorthStoring(record, Entry, Epoch, context.now);
    const change = isDue ? { Standby, KnownCopy: { Entry, Epoch, At: context.now } } : { Standby };
    writes.update(record, change, { kind: 'synced' });
  }
  return writes.transactions()[0];
}

function isWorthStoring(record: VolumeRecord, entry: StandbyEntry, epoch: number, now: Instant): boolean {
  const known = knownCopyOf(record, epoch);
  if (known === undefined) return true;
  return known.Entry.snapshotId !== entry.snapshotId && now >= known.At + KNOWN_COPY_INTERVAL_MS;
}

/** Returns an assignment without the failures of earlier syncs. */
function afterSync(stored: StandbyAssignment): StandbyAssignment {
  const { PassError: _error, IsAtFault: _fault, FailedNodeIDs: _failed, ...rest } = stored;
  return rest;
}

/**
 * Returns the store time of a group's next sync. The syncs of one primary start together, so that they can share one
 * flush of its pool. Those of different nodes are spread over the interval.
 */
function nextSyncAt({ nodeId, intervalMs }: StandbyGroup, lastEndAt: Instant): Instant {
  const phaseMs = [...nodeId].reduce((hash, character) => (hash * 31 + character.charCodeAt(0)) % intervalMs, 0);
  const earliest = lastEndAt + intervalMs * REST_SHARE;
  return Math.ceil((earliest - phaseMs) / intervalMs) * intervalMs + phaseMs;
}

/**
 * Creates the job that pulls each group's images on its standby. It is separate from the sync job, so that a release
 * with a new image does not interrupt a first copy.
 */
export function standbyImageJob(
  io: Pick<StandbyIo, 'prepare'>,
): LeaderJob<{ nodeId: NodeId; templates: TaskTemplate[] }> {
  return {
    name: 'standby-images',
    timeoutMs: PULL_TIMEOUT_MS,
    backoff: { initialMs: 2_000, maxMs: 5 * 60_000 },
    concurrency: 16,
    keys: recordsWithStandby,
    changedKeys: recordsAffectedBy,
    input(view, id) {
      const group = groupOfKey(view, id);
      const nodeId = group && standbyNodeOf(group);
      if (group === undefined || nodeId === undefined) return undefined;
      if (view.get('node', nodeId)?.Status.State !== 'ready') return undefined;
      return { nodeId, templates: templatesOfGroup(view, group) };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + PULL_INTERVAL_MS),
    perform: ({ nodeId, templates }, signal) => io.prepare(nodeId, templates, signal),
    record(view, id, outcome, context) {
      if (outcome.kind === 'succeeded')
        return changeAssignment(view, id, context, ({ StartError: _error, RejectedNodeIDs: _ids, ...rest }) => rest);
      if (outcome.failures !== REPORTED_FAILURES) return undefined;
      return changeAssignment(view, id, context, (stored) => ({ ...stored, StartError: storedError(outcome.error) }));
    },
  };
}

/**
 * Creates the job that compares each standby's copy with the original: after the first copy, and then once a day. The
 * time is stored, so that an election does not make all nodes read their data again.
 */
export function standbyComparisonJob(io: Pick<StandbyIo, 'compare'>): LeaderJob<ComparisonPlan> {
  return {
    name: 'standby-comparisons',
    timeoutMs: COMPARISON_TIMEOUT_MS,
    backoff: { initialMs: 60_000, maxMs: 3_600_000 },
    concurrency: 16,
    keys: recordsWithStandby,
    changedKeys: recordsAffectedBy,
    input(view, id) {
      const group = groupOfKey(view, id);
      const plan = group?.records.every((record) => hasWorkingCopy(view, record)) && planSync(view, group);
      if (!plan) return undefined;
      const { from, to, volumes } = plan;
      // Leave a failing disk to the move or the failover that saves its data.
      if ([from, to].some((nodeId) => poolHealthOf(view.get('node', nodeId)) !== undefined)) return undefined;
      return { from, to, recordIds: volumes.map(({ recordId }) => recordId) };
    },
    dueAt(view, id) {
      const comparedAt = view.get('volumeRecord', id)?.Standby?.ComparedAt;
      return comparedAt === undefined ? 0 : comparedAt + COMPARISON_INTERVAL_MS;
    },
    perform: (plan, signal) => io.compare(plan, signal),
    record(view, id, outcome, context) {
      if (outcome.kind === 'succeeded')
        return changeAssignment(view, id, context, ({ ComparisonError: _error, ...rest }) => ({
          ...rest,
          ComparedAt: context.now,
        }));
      if (outcome.failures !== REPORTED_FAILURES) return undefined;
      const ComparisonError = storedError(outcome.error);
      return changeAssignment(view, id, context, (stored) => ({ ...stored, ComparisonError }));
    },
  };
}

function hasWorkingCopy(view: View, record: VolumeRecord): boolean {
  const isWorking = syncedStandbyOf(record) !== undefined && record.Standby?.PassError === undefined;
  return isWorking && !isBeingReplaced(view, record);
}

function groupOfKey(view: View, id: string): StandbyGroup | undefined {
  const record = view.get('volumeRecord', id);
  const group = record?.Standby && findStandbyGroup(view, record);
  return group?.records[0]?.ID === id ? group : undefined;
}

function changeAssignment(
  view: View,
  id: string,
  context: WriteContext,
  change: (stored: StandbyAssignment) => StandbyAssignment,
): Transaction | undefined {
  const writes = new RecordWrites(view, context);
  for (const record of groupOfKey(view, id)?.records ?? [])
    writes.update(record, { Standby: record.Standby && change(record.Standby) });
  return writes.transactions()[0];
}

function idsWithStandby(records: Iterable<VolumeRecord>): string[] {
  return [...records].filter(({ Standby }) => Standby !== undefined).map(({ ID }) => ID);
}

export function recordsWithStandby(view: View): string[] {
  return idsWithStandby(view.list('volumeRecord'));
}

export function* recordsAffectedBy({ changes }: Commit, view: View): Iterable<string> {
  for (const { table, id, before } of changes) if (table === 'volumeRecord' && before?.Standby !== undefined) yield id;
  if (view.count('volumeRecord') === 0) return;
  const nodeIds = new Set(changes.flatMap((changed) => nodesAffectedBy(view, changed)));
  for (const { table, id, after } of changes) {
    if (table === 'node') yield* idsWithStandby(view.find('volumeRecord', 'standby', id));
    if (table === 'volumeRecord' && after !== undefined) nodeIds.add(after.NodeID);
  }
  for (const nodeId of nodeIds) yield* idsWithStandby(view.find('volumeRecord', 'node', nodeId));
}
