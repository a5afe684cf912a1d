/** Tells each node what has become of the records of which it keeps copies. See docs/design/copies.md. */
import type { Instant } from '../../../base/index.ts';
import { type CopyReview, LEVEL_0_6, type Node, type NodeId, type VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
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

/** Reports whether a node's version has a trash, and understands the requests about it. */
export function supportsTrash({ Description }: Node): boolean {
  return (Description?.Internal?.Ruche?.NewestLevel ?? 0) >= LEVEL_0_6;
}

function hasCopies(node: Node | undefined): node is Node {
  const { HasPool, HasTrash } = node?.Description?.Internal ?? {};
  return node !== undefined && (HasPool ?? HasTrash) === true && supportsTrash(node);
}

/** Returns the records whose primary or standby is a node. */
function recordsOn(view: View, nodeId: string): VolumeRecord[] {
  return [...view.find('volumeRecord', 'node', nodeId), ...view.find('volumeRecord', 'standby', nodeId)];
}

/**
 * Reviews the copies of each node with a pool or a trash, every two minutes. It writes nothing to the store.
 *
 * The input lists the node's pooled records, so that a review also follows the removal of one.
 */
export function copyReviewJob(review: ReviewCopies): LeaderJob<{ nodeId: NodeId; recordIds: string[] }> {
  return {
    name: 'copy-reviews',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: INTERVAL_MS },
    concurrency: 16,
    keys: (view) => [...view.list('node')].filter(hasCopies).map(({ ID }) => ID),
    *changedKeys({ changes }) {
      for (const { table, id, before, after } of changes) {
        if (table === 'node' && (hasCopies(before) || hasCopies(after))) yield id;
        if (table === 'volumeRecord' && after === undefined && before?.IsPooled)
          yield* [before.NodeID, before.Standby?.NodeID ?? []].flat();
      }
    },
    input(view, id) {
      const node = view.get('node', id);
      if (!hasCopies(node) || node.Status.State !== 'ready') return undefined;
      const recordIds = recordsOn(view, id).flatMap(({ ID, IsPooled }) => (IsPooled ? ID : []));
      return { nodeId: node.ID, recordIds: recordIds.sort() };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + INTERVAL_MS),
    perform: ({ nodeId }, signal) => review(nodeId, signal),
    record: () => undefined,
  };
}
