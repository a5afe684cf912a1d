/** Finds out whether a failed release has changed its volumes. See docs/design/release-checks.md. */
import { messageOf } from '../../../../base/index.ts';
import {
  type DataRollback,
  type NodeId,
  type StoredStack,
  type VolumeComparison,
  type VolumeReference,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { stackKeys } from '../revisions/deployments.ts';
import { latestRecord, withLatestRecord } from '../revisions/lookup.ts';
import { describeChangedData, withNote, withResult } from './fail-deployment.ts';
import { storedLogLine } from './failure-log.ts';
import { withDeployment } from './progress.ts';

/** Together, the attempts outlast the restart of a daemon. */
const ATTEMPTS = 5;

export interface ComparisonIo {
  /** Asks a node whether any volume has changed since its snapshot with one of these IDs was taken. */
  compareSnapshots(nodeId: NodeId, ids: readonly string[], signal: AbortSignal): Promise<boolean>;
  /** Asks a node whether a file of a volume was written since a time of day, in milliseconds since the epoch. */
  hasWritesSince(nodeId: NodeId, volume: VolumeReference, sinceMs: number, signal: AbortSignal): Promise<boolean>;
}

interface ComparisonInput {
  readonly revision: number;
  readonly data: DataRollback;
}

function awaitedComparison(stack: StoredStack | undefined) {
  const { Phase, Data } = stack?.Deployment ?? {};
  return Phase === 'rollout' && (Data?.Phase === 'checking' || Data?.Phase === 'comparing') ? Data : undefined;
}

/** Resolves with the names of the changed volumes. */
async function findChanges(io: ComparisonIo, data: DataRollback, signal: AbortSignal): Promise<string[]> {
  const bySnapshot = (data.OnlyCompares ? data.Remaining : []).map(async (snapshot) =>
    (await io.compareSnapshots(snapshot.NodeID, snapshot.IDs, signal)) ? volumesOfSnapshot(snapshot) : [],
  );
  const compared = (data.Compared ?? []).map((comparison) => compareVolumes(io, comparison, signal));
  return [...new Set((await Promise.all([...bySnapshot, ...compared])).flat())];
}

/** A snapshot also differs if only the owner of a directory was set, so the files decide in that case. */
async function compareVolumes(
  io: ComparisonIo,
  { NodeID, Volumes, SinceMs, SnapshotIDs }: VolumeComparison,
  signal: AbortSignal,
): Promise<string[]> {
  if (SnapshotIDs !== undefined && !(await io.compareSnapshots(NodeID, SnapshotIDs, signal))) return [];
  const results = await Promise.all(
    Volumes.map((Name) => io.hasWritesSince(NodeID, { Name, Labels: {} }, SinceMs, signal)),
  );
  return Volumes.filter((_, index) => results[index]);
}

/** Returns the rollback after a comparison that has found no change. */
function afterComparison({ Compared = [], ...data }: DataRollback): DataRollback {
  if (data.OnlyCompares) return { ...data, Phase: 'done', Remaining: [] };
  if (data.Phase === 'comparing') return { ...data, Phase: 'restoring' };
  if (data.Services.length === 0) return { ...data, Phase: 'done' };
  const stopping = Compared.filter(({ Service }) => data.Services.includes(Service));
  return { ...data, Phase: 'requested', ...(stopping.length > 0 && { Compared: stopping }) };
}

function comparedVolumes({ OnlyCompares, Remaining, Compared = [] }: DataRollback): string[] {
  return OnlyCompares ? Remaining.flatMap(volumesOfSnapshot) : [...new Set(Compared.flatMap(({ Volumes }) => Volumes))];
}

/**
 * Lets a rollback continue if the failed release has left its volumes unchanged, and stops the
 * deployment otherwise. A key is the ID of a stack.
 */
export function dataComparisonJob(io: ComparisonIo): LeaderJob<ComparisonInput, readonly string[]> {
  return {
    name: 'release-data-comparison',
    timeoutMs: 30_000,
    backoff: { initialMs: 1_000, maxMs: 5_000 },
    concurrency: Number.POSITIVE_INFINITY,
    ...stackKeys,
    input(view, id) {
      const stack = view.get('stack', id);
      const data = awaitedComparison(stack);
      return stack && data && { revision: latestRecord(stack).Number, data };
    },
    dueAt: () => 0,
    perform: ({ data }, signal) => findChanges(io, data, signal),
    record(view, id, outcome, { now }) {
      const stack = view.get('stack', id);
      const data = awaitedComparison(stack);
      if (stack === undefined || data === undefined) return undefined;
      if (outcome.kind === 'failed' && outcome.failures < ATTEMPTS) return undefined;
      if (outcome.kind === 'succeeded' && outcome.result.length === 0)
        return putIfUnchanged('stack', withDeployment(stack, { Data: afterComparison(data), ProgressAt: now }));
      const notes =
        outcome.kind === 'succeeded'
          ? describeChangedData(view, stack, outcome.result, 'has changed')
          : [
              `The volumes could not be compared: ${storedLogLine(messageOf(outcome.error))}.`,
              ...describeChangedData(view, stack, comparedVolumes(data), 'may have changed'),
            ];
      return putIfUnchanged('stack', withResult(notes.reduce(withNote, withoutRollback(stack)), 'failed'));
    },
  };
}

/** Drops a rollback that has not written any service yet, and the notes that describe it. */
function withoutRollback(stack: StoredStack): StoredStack {
  const { Rollback: _rollback, ...Deployment } = stack.Deployment;
  const Notes = latestRecord(stack).Notes?.slice(0, Deployment.Data?.EarlierNotes ?? 0) ?? [];
  return withLatestRecord({ ...stack, Deployment }, { State: 'deploying', Notes, Remedies: [] });
}
