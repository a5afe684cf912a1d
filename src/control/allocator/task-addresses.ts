import type { Instant } from '../../base/index.ts';
import { isTerminal, type NetworkAttachment, type NetworkId, restsUntil, type Task } from '../../model/index.ts';
import { isAssigned } from '../tasks/index.ts';

const nothing: readonly NetworkAttachment[] = [];

/** The addresses that a task has: live, stopping, or ended a moment ago; `until` says when it gives them back. */
export function heldBy(
  task: Task | undefined,
  now: Instant,
): {
  readonly attachments: readonly NetworkAttachment[];
  readonly until?: Instant;
} {
  const attachments = task?.NetworksAttachments ?? nothing;
  if (task === undefined || attachments.length === 0 || !isTerminal(task.Status.State)) return { attachments };
  const until = restsUntil(task.Internal.AppliedAt);
  return until <= now ? { attachments: nothing } : { attachments, until };
}

/** Store time until which an ended task must stay in the store, since it is what says that its addresses rest. */
export function restingUntil(task: Task): Instant | undefined {
  const has = (task.NetworksAttachments ?? nothing).length > 0;
  return has && isTerminal(task.Status.State) ? restsUntil(task.Internal.AppliedAt) : undefined;
}

/** Networks that a task has a part in on its node, from its placing to its end. */
export function usesNetworks(task: Task | undefined): readonly NetworkId[] {
  if (task?.NodeID === undefined || !isAssigned(task) || isTerminal(task.Status.State)) return [];
  return (task.NetworksAttachments ?? nothing).map(({ Network }) => Network);
}

/** Whether anything changed about a task that the allocator keeps account of. */
export function holdChanged(before: Task | undefined, after: Task | undefined): boolean {
  if (before?.NetworksAttachments === undefined && after?.NetworksAttachments === undefined) return false;
  return (
    before?.NetworksAttachments !== after?.NetworksAttachments ||
    before?.NodeID !== after?.NodeID ||
    stageOf(before) !== stageOf(after)
  );
}

function stageOf(task: Task | undefined): number {
  if (task === undefined) return 0;
  if (isTerminal(task.Status.State)) return 3;
  return isAssigned(task) ? 2 : 1;
}
