import { equalCanonical, type TaskId, type TaskTemplate } from '../../model/index.ts';
import type { AssignedTask, Assignments, Fence } from '../../rpc/index.ts';

/** The assignments that the agent has applied, as of one fence. */
export interface AppliedAssignments {
  readonly fence: Fence | undefined;
  readonly tasks: ReadonlyMap<TaskId, AssignedTask>;
  readonly templates: ReadonlyMap<string, TaskTemplate>;
  /** A complete set that is still arriving: the number of the next chunk and the tasks received so far. */
  readonly partialSet:
    | { readonly fence: Fence; readonly nextChunk: number; readonly tasks: ReadonlySet<TaskId> }
    | undefined;
}

/** The decision about incoming assignments. */
export type ReconcileResult =
  | {
      readonly kind: 'apply';
      /** The tasks to remove from the cache. */
      readonly removed: readonly TaskId[];
      /** True for the final chunk, which advances the fence. */
      readonly isLast: boolean;
    }
  /** Already applied. The acknowledgment may have been lost. */
  | { readonly kind: 'duplicate' }
  /** Older than the applied assignments. It must not stop any task. */
  | { readonly kind: 'stale' }
  /** An incremental update that does not follow the applied assignments, or a chunk whose predecessors are missing. */
  | { readonly kind: 'needComplete' };

/** Returns a template's key in the format that the store and `removedTemplates` use. */
export function templateKey(ref: { readonly ServiceID: string; readonly SpecVersion: number }): string {
  return `${ref.ServiceID}.${ref.SpecVersion}`;
}

/** Compares fences by epoch, then term, then index. The result is negative if `a` is older. */
export function compareFences(a: Fence, b: Fence): number {
  return a.epoch - b.epoch || a.term - b.term || a.index - b.index;
}

/**
 * Decides how to handle incoming assignments.
 *
 * A complete set at the current fence is applied again, because it can correct a faulty incremental update. The tasks
 * of a chunked set are applied as they arrive, and tasks that the set omits are removed with its last chunk.
 */
export function reconcile(current: AppliedAssignments, incoming: Assignments): ReconcileResult {
  const age = current.fence === undefined ? 1 : compareFences(incoming.fence, current.fence);
  if (age < 0) return { kind: 'stale' };
  if (incoming.kind === 'complete') return reconcileComplete(current, incoming);
  const { appliesTo } = incoming;
  // The chunks of a large update leave the fence unchanged until the last one. Applying a chunk twice is harmless.
  const isIntermediateChunk = appliesTo !== undefined && compareFences(appliesTo, incoming.fence) === 0;
  if (age === 0 && !isIntermediateChunk) return { kind: 'duplicate' };
  const followsCurrent =
    current.fence !== undefined && appliesTo !== undefined && compareFences(appliesTo, current.fence) === 0;
  if (!followsCurrent || !hasTemplates(current, incoming)) return { kind: 'needComplete' };
  return { kind: 'apply', removed: incoming.removedTasks, isLast: !isIntermediateChunk };
}

function reconcileComplete(
  { partialSet, tasks }: AppliedAssignments,
  { fence, chunk, tasks: chunkTasks }: Assignments,
): ReconcileResult {
  const number = chunk?.number ?? 1;
  const isNext = partialSet?.nextChunk === number && compareFences(partialSet.fence, fence) === 0;
  // Chunk 1 always starts a new set and discards any partial one.
  if (number !== 1 && !isNext) return { kind: 'needComplete' };
  if (chunk?.isLast === false) return { kind: 'apply', removed: [], isLast: false };
  const earlier = number === 1 ? undefined : partialSet?.tasks;
  const last = new Set(chunkTasks.map(({ ID }) => ID));
  const removed = [...tasks.keys()].filter((id) => !last.has(id) && earlier?.has(id) !== true);
  return { kind: 'apply', removed, isLast: true };
}

/** Returns whether a cached task has arrived as newly assigned, with different addresses or generic resources. */
export function isReassigned(current: AssignedTask, incoming: AssignedTask): boolean {
  const allocations = ({ NetworksAttachments = [], GenericResources = [] }: AssignedTask) => [
    NetworksAttachments,
    GenericResources,
  ];
  return (
    incoming.Status.State === 'assigned' &&
    incoming.DesiredState !== 'shutdown' &&
    incoming.DesiredState !== 'remove' &&
    !equalCanonical(allocations(current), allocations(incoming))
  );
}

/** Returns whether every task's template is either in the message, or cached and not removed by the message. */
function hasTemplates(current: AppliedAssignments, { tasks, templates, removedTemplates }: Assignments): boolean {
  const sent = new Set(templates.map(templateKey));
  const removed = new Set(removedTemplates);
  return tasks.map(templateKey).every((key) => sent.has(key) || (current.templates.has(key) && !removed.has(key)));
}
