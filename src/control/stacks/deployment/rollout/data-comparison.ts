/** Finds out whether a failed release has changed its volumes. See docs/design/snapshots.md. */
import { messageOf } from '../../../../base/index.ts';
import type { NodeId, StoredStack, TakenSnapshot } from '../../../../model/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { stackKeys } from '../revisions/deployments.ts';
import { latestRecord, withLatestRecord } from '../revisions/lookup.ts';
import { describeChangedData, withNote, withResult } from './fail-deployment.ts';
import { storedLogLine } from './failure-log.ts';
import { withDeployment } from './progress.ts';

/** Together, the attempts outlast the restart of a daemon. */
const ATTEMPTS = 5;

/** Asks a node whether any volume has changed since its snapshot with one of these IDs was taken. */
export type CompareSnapshots = (nodeId: NodeId, ids: readonly string[], signal: AbortSignal) => Promise<boolean>;

function awaitedComparison(stack: StoredStack | undefined) {
  const { Phase, Data } = stack?.Deployment ?? {};
  return Phase === 'rollout' && Data?.Phase === 'comparing' ? Data : undefined;
}

/**
 * Lets a rollback continue if the stopped tasks of the failed release have left their volumes unchanged, and stops the
 * deployment otherwise. A key is the ID of a stack.
 */
export function dataComparisonJob(
  hasChanged: CompareSnapshots,
): LeaderJob<{ revision: number; snapshots: readonly TakenSnapshot[] }, boolean> {
  return {
    name: 'release-data-comparison',
    timeoutMs: 30_000,
    backoff: { initialMs: 1_000, maxMs: 5_000 },
    concurrency: Number.POSITIVE_INFINITY,
    ...stackKeys,
    input(view, id) {
      const stack = view.get('stack', id);
      const data = awaitedComparison(stack);
      return stack && data && { revision: latestRecord(stack).Number, snapshots: data.Remaining };
    },
    dueAt: () => 0,
    async perform({ snapshots }, signal) {
      const results = await Promise.all(snapshots.map(({ NodeID, IDs }) => hasChanged(NodeID, IDs, signal)));
      return results.includes(true);
    },
    record(view, id, outcome, { now }) {
      const stack = view.get('stack', id);
      const data = awaitedComparison(stack);
      if (stack === undefined || data === undefined) return undefined;
      if (outcome.kind === 'failed' && outcome.failures < ATTEMPTS) return undefined;
      if (outcome.kind === 'succeeded' && !outcome.result) {
        const Data = { ...data, Phase: 'done', Remaining: [] } as const;
        return putIfUnchanged('stack', withDeployment(stack, { Data, ProgressAt: now }));
      }
      const notes =
        outcome.kind === 'succeeded'
          ? [describeChangedData(view, stack, data, 'has changed')]
          : [
              `The volumes could not be compared with their snapshots: ${storedLogLine(messageOf(outcome.error))}.`,
              describeChangedData(view, stack, data, 'may have changed'),
            ];
      return putIfUnchanged('stack', withResult(notes.reduce(withNote, withoutRollback(stack)), 'failed'));
    },
  };
}

/** Drops a rollback that has not written any service yet, and the notes that describe it. */
function withoutRollback(stack: StoredStack): StoredStack {
  const { Rollback: _rollback, ...Deployment } = stack.Deployment;
  return withLatestRecord({ ...stack, Deployment }, { State: 'deploying', Notes: [], Remedies: [] });
}
