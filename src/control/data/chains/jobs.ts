/** The leader's jobs that extend, shorten and expire the chains of continuous backups. A key is the ID of a chain. */
import type { Instant } from '../../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  type BackupChain,
  backupChainId,
  type ChainTip,
  equalCanonical,
  isRehearsal,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { nodesAffectedBy } from '../../placement/groups/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { findRepository, requireRepository, storedError } from '../backups/index.ts';
import {
  advanceTip,
  type ChainPlan,
  findChain,
  findTip,
  HOUR_MS,
  intervalOfChain,
  membersOfChain,
  needsRenewal,
  planChain,
  renewTip,
  type StoredLink,
} from './plan.ts';

/** The deadline of one link or expiry, including the time that it waits for other users of the repository. */
const TIMEOUT_MS = 12 * HOUR_MS;
/** Each link adds an index file that every restic command reads, until a prune merges them. Links expire after about this many. */
const LINKS_PER_EXPIRY = 120;

export interface IntervalResult {
  /** A store time from before the snapshots were taken. */
  readonly confirmedAt: Instant;
  /** There is none if the data is unchanged. */
  readonly link: StoredLink | undefined;
}

export interface ChainExpiry {
  /** The chains whose tips could not be restored. */
  readonly broken: ReadonlyArray<{ readonly chainId: string; readonly tip: ChainTip }>;
  readonly hasLinks: boolean;
  /** The number of expired links that an append-only repository has refused to delete. */
  readonly unprunedLinks: number;
}

/** The I/O of continuous backups. It reads the tips when it starts, and it limits its own concurrency. */
export interface ChainIo {
  /** The length of an hour in milliseconds. The simulator shortens it. */
  readonly hourMs: number;
  /** Stores the current state of the volumes, unless they are unchanged. */
  extend(plan: ChainPlan, signal: AbortSignal): Promise<IntervalResult>;
  /** Stores a full link of the hourly state. The chain keeps growing meanwhile, so a large volume gets no gap. */
  renew(plan: ChainPlan, signal: AbortSignal): Promise<StoredLink>;
  /** Finds the chains that lack a link, and deletes the links that have expired. */
  expire(signal: AbortSignal): Promise<ChainExpiry>;
}

export function chainJobs(io: ChainIo): LeaderJob[] {
  return [intervalJob(io), renewalJob(io), expiryJob(io)];
}

function chainIds(records: Iterable<VolumeRecord>): string[] {
  return [...records].filter(({ IsPooled }) => IsPooled).map(({ ID }) => backupChainId(ID));
}

function allChainIds(view: View): string[] {
  return [...chainIds(view.list('volumeRecord')), ...Array.from(view.list('backupChain'), ({ ID }) => ID)];
}

function* changedChainIds({ changes }: Commit, view: View): Generator<string> {
  if (view.count('backupRepository') + view.count('backupChain') === 0) return;
  for (const { table, id } of changes) {
    if (table === 'backupChain') yield id;
    if (table === 'volumeRecord') yield backupChainId(id);
    if (table === 'backupRepository' || table === 'recovery') yield* allChainIds(view);
  }
  for (const nodeId of new Set(changes.flatMap((changed) => nodesAffectedBy(view, changed))))
    yield* chainIds(view.find('volumeRecord', 'node', nodeId));
}

function chainUpdate(view: View, ID: string, Spec: BackupChain['Spec'], now: Instant): Transaction | undefined {
  const stored = view.get('backupChain', ID);
  if (equalCanonical(stored?.Spec, Spec)) return undefined;
  if (stored !== undefined) return putIfUnchanged('backupChain', { ...stored, Spec });
  const object = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0 } };
  return {
    preconditions: [{ kind: 'absent', table: 'backupChain', id: ID }],
    changes: [{ kind: 'put', table: 'backupChain', object }],
  };
}

type IntervalInput =
  | { readonly kind: 'forget' }
  /** New settings of the repository abort an attempt that hangs with the old ones. */
  | { readonly kind: 'extend'; readonly plan: ChainPlan; readonly repositoryVersion: number };

/** Stores a link at each interval, and deletes the record of a chain whose group is gone. */
function intervalJob(io: ChainIo): LeaderJob<IntervalInput, IntervalResult | undefined> {
  return {
    name: 'backup-chains',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 2_000, maxMs: 60_000 },
    concurrency: Number.POSITIVE_INFINITY,
    keys: allChainIds,
    changedKeys: changedChainIds,
    input(view, chainId) {
      const plan = planChain(view, chainId);
      if (plan !== undefined) return { kind: 'extend', plan, repositoryVersion: requireRepository(view).Version.Index };
      const isObsolete = view.get('backupChain', chainId) !== undefined && membersOfChain(view, chainId).length === 0;
      return isObsolete ? { kind: 'forget' } : undefined;
    },
    dueAt(view, chainId) {
      const plan = planChain(view, chainId);
      const confirmedAt = plan && findTip(view, plan) && findChain(view, chainId)?.Confirmed?.At;
      return confirmedAt === undefined ? 0 : confirmedAt + intervalOfChain(view, membersOfChain(view, chainId));
    },
    perform: async (input, signal) => (input.kind === 'forget' ? undefined : await io.extend(input.plan, signal)),
    record(view, id, outcome, { now }) {
      const plan = planChain(view, id);
      if (plan === undefined) return { preconditions: [], changes: [{ kind: 'remove', table: 'backupChain', id }] };
      return chainUpdate(view, id, afterInterval(view, plan, outcome), now);
    },
  };
}

function afterInterval(view: View, plan: ChainPlan, outcome: JobOutcome<IntervalResult | undefined>) {
  const { chainId, Location, source } = plan;
  const stored = findChain(view, chainId) ?? { Location };
  if (outcome.kind === 'failed') return { ...stored, Error: storedError(outcome.error) };
  if (outcome.result === undefined) return stored;

  const { link, confirmedAt } = outcome.result;
  const previous = findTip(view, plan);
  const Tip = link === undefined ? previous : advanceTip(previous, source, link);
  if (Tip === undefined) return stored;
  const Confirmed = { At: confirmedAt, RecordIDs: source.Volumes.map(({ RecordID }) => RecordID) };
  const RenewalError = link?.kind === 'full' ? undefined : stored.RenewalError;
  return { Location, Tip, Confirmed, ...(RenewalError !== undefined && { RenewalError }) };
}

function renewalJob(io: ChainIo): LeaderJob<ChainPlan, StoredLink> {
  return {
    name: 'backup-chain-renewals',
    timeoutMs: TIMEOUT_MS,
    // Each attempt may read all data.
    backoff: { initialMs: io.hourMs / 12, maxMs: io.hourMs },
    concurrency: 1,
    keys: (view) => Array.from(view.list('backupChain'), ({ ID }) => ID),
    changedKeys: changedChainIds,
    input(view, chainId) {
      const plan = view.get('backupChain', chainId) && planChain(view, chainId);
      return plan && findTip(view, plan) && plan;
    },
    dueAt(view, chainId) {
      const tip = findChain(view, chainId)?.Tip;
      return tip !== undefined && needsRenewal(tip, io.hourMs) ? 0 : undefined;
    },
    perform: (plan, signal) => io.renew(plan, signal),
    record(view, chainId, outcome, { now }) {
      const stored = findChain(view, chainId);
      if (stored?.Tip === undefined) return undefined;
      if (outcome.kind === 'failed')
        return chainUpdate(view, chainId, { ...stored, RenewalError: storedError(outcome.error) }, now);
      const { RenewalError: _resolved, ...kept } = stored;
      return chainUpdate(view, chainId, { ...kept, Tip: renewTip(stored.Tip, outcome.result) }, now);
    },
  };
}

function expiryJob(io: ChainIo): LeaderJob<number, ChainExpiry> {
  return {
    name: 'backup-chain-expiry',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: io.hourMs / 360, maxMs: io.hourMs / 4 },
    concurrency: 1,
    keys: () => [BACKUP_REPOSITORY_ID],
    changedKeys: ({ changes }) =>
      changes.some(({ table }) => table === 'backupRepository' || table === 'backupChain')
        ? [BACKUP_REPOSITORY_ID]
        : [],
    input(view) {
      const repository = findRepository(view);
      const hasLinks = view.count('backupChain') > 0 || repository?.Internal.ChainExpiry?.HasLinks === true;
      return hasLinks && !isRehearsal(view) ? repository?.Version.Index : undefined;
    },
    dueAt(view) {
      const { ChainExpiry: last, Maintenance } = requireRepository(view).Internal;
      // A check or a repair may have found or deleted damaged links.
      if (last?.SucceededAt === undefined || last.SucceededAt < (Maintenance?.At ?? 0)) return 0;
      return last.SucceededAt + expiryPeriodOf(view, io.hourMs);
    },
    perform: (_version, signal) => io.expire(signal),
    record: (view, _key, outcome, { now }) => recordExpiry(view, outcome, now),
  };
}

function expiryPeriodOf(view: View, hourMs: number): number {
  const intervals = Array.from(view.list('backupChain'), ({ ID }) => intervalOfChain(view, membersOfChain(view, ID)));
  if (intervals.length === 0) return 24 * hourMs;
  const linksPerMs = intervals.reduce((sum, intervalMs) => sum + 1 / intervalMs, 0);
  return Math.min(hourMs, Math.max(hourMs / 4, LINKS_PER_EXPIRY / linksPerMs));
}

function recordExpiry(view: View, outcome: JobOutcome<ChainExpiry>, now: Instant): Transaction {
  const repository = requireRepository(view);
  const withInternal = (Internal: typeof repository.Internal) =>
    putIfUnchanged('backupRepository', { ...repository, Internal });
  if (outcome.kind === 'failed') {
    const last = repository.Internal.ChainExpiry;
    const Failure = { Since: last?.Failure?.Since ?? now, Error: storedError(outcome.error) };
    return withInternal({ ...repository.Internal, ChainExpiry: { HasLinks: true, ...last, Failure } });
  }

  const { broken, hasLinks, unprunedLinks } = outcome.result;
  const ChainExpiry = { SucceededAt: now, HasLinks: hasLinks, UnprunedLinks: unprunedLinks };
  const resets = broken.flatMap(({ chainId, tip }) => {
    const stored = findChain(view, chainId);
    // A full link since the listing has already replaced the chain.
    if (stored === undefined || !equalCanonical(stored.Tip?.Full, tip.Full)) return [];
    return chainUpdate(view, chainId, { Location: stored.Location, IsBroken: true }, now) ?? [];
  });
  return allOf([withInternal({ ...repository.Internal, ChainExpiry }), ...resets]);
}
