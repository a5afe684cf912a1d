/** Tells each node what has become of the records of which it keeps copies. See docs/design/copies.md. */
import type { Instant } from '../../../base/index.ts';
import { type CopyReview, holdersOf, type Node, type NodeId, type VolumeRecord } from '../../../model/index.ts';
import type { Commit, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { activeDumpRestores } from './operations.ts';
import { isLeftBehind } from './records.ts';

const INTERVAL_MS = 2 * 60_000;
/** Deleting a volume visits every file. */
const TIMEOUT_MS = 30 * 60_000;

/** Asks a node for the records of its copies, and sends it the result of `planCopyReview`. It is safe to repeat. */
export type ReviewCopies = (nodeId: NodeId, signal: AbortSignal) => Promise<void>;

/** Reports whether the current data of a record is lost, is on a node that is not ready, or has yet to be chosen. */
export function isDataUnreachable(view: View, record: VolumeRecord): boolean {
  const isAvailable = view.get('node', record.NodeID)?.Status.State === 'ready' && record.Problem === undefined;
  return !isAvailable && !isLeftBehind(record);
}

/** @param now The current store time. */
export function planCopyReview(view: View, recordIds: readonly string[], now: Instant): CopyReview {
  const records = recordIds.flatMap((id) => view.get('volumeRecord', id) ?? []);
  return {
    clusterId: view.cluster()?.ID ?? '',
    now,
    removedIds: recordIds.filter((id) => view.get('volumeRecord', id) === undefined),
    unreachableIds: records.filter((record) => isDataUnreachable(view, record)).map(({ ID }) => ID),
    revertibleIds: activeDumpRestores(view).map(({ ID }) => ID),
  };
}

function hasCopies(node: Node | undefined): node is Node {
  const { HasPool, HasTrash } = node?.Description?.Internal ?? {};
  return node !== undefined && (HasPool ?? HasTrash) === true;
}

/** Returns the records whose primary or standby is a node. */
function recordsOn(view: View, nodeId: string): VolumeRecord[] {
  return [...view.find('volumeRecord', 'node', nodeId), ...view.find('volumeRecord', 'standby', nodeId)];
}

/** Returns the records that a commit has removed, or whose current data it may have made reachable or unreachable. */
function* affectedRecords({ changes }: Commit, view: View): Iterable<VolumeRecord> {
  for (const { table, id, before, after } of changes) {
    if (table === 'node' && before?.Status.State !== after?.Status.State) yield* view.find('volumeRecord', 'node', id);
    if (table !== 'volumeRecord' || before === undefined) continue;
    if (before.NodeID !== after?.NodeID || before.Problem !== after.Problem) yield before;
  }
}

/** A change of the lists starts a review without waiting for the interval. */
interface ReviewInput {
  readonly nodeId: NodeId;
  /** The pooled records of which the node is the primary or the standby. */
  readonly recordIds: string[];
  /** The records of which the node may have the best copy that is left, so that it must not delete any for space. */
  readonly unreachableIds: string[];
}

/** Reviews the copies of each node with a pool or a trash, every two minutes. It writes nothing to the store. */
export function copyReviewJob(review: ReviewCopies): LeaderJob<ReviewInput> {
  return {
    name: 'copy-reviews',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: INTERVAL_MS },
    concurrency: 16,
    keys: (view) => [...view.list('node')].filter(hasCopies).map(({ ID }) => ID),
    *changedKeys(commit, view) {
      for (const { table, id, before, after } of commit.changes)
        if (table === 'node' && (hasCopies(before) || hasCopies(after))) yield id;
      for (const record of affectedRecords(commit, view)) yield* holdersOf(record);
    },
    input(view, id) {
      const node = view.get('node', id);
      if (!hasCopies(node) || node.Status.State !== 'ready') return undefined;
      const recordIds = recordsOn(view, id).flatMap(({ ID, IsPooled }) => (IsPooled ? ID : []));
      const unreachable = [...view.find('volumeRecord', 'holder', id)].filter((record) =>
        isDataUnreachable(view, record),
      );
      return { nodeId: node.ID, recordIds: recordIds.sort(), unreachableIds: unreachable.map(({ ID }) => ID).sort() };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + INTERVAL_MS),
    perform: ({ nodeId }, signal) => review(nodeId, signal),
    record: () => undefined,
  };
}
