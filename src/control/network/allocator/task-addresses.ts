import type { Instant } from '../../../base/index.ts';
import { cooldownEnd, isTerminal, type NetworkAttachment, type NetworkId, type Task } from '../../../model/index.ts';
import { isAssigned } from '../../replicas/tasks/index.ts';

const noAttachments: readonly NetworkAttachment[] = [];

/** Returns the addresses that a task owns. A terminated task owns them until its cooldown ends at `until`. */
export function ownedAddresses(
  task: Task | undefined,
  now: Instant,
): { readonly attachments: readonly NetworkAttachment[]; readonly until?: Instant } {
  const attachments = task?.NetworksAttachments ?? noAttachments;
  if (task === undefined || attachments.length === 0 || !isTerminal(task.Status.State)) return { attachments };
  const until = cooldownEnd(task.Internal.AppliedAt);
  return until <= now ? { attachments: noAttachments } : { attachments, until };
}

/** Returns the store time until which a terminated task must be kept as the only record of its address cooldown. */
export function taskCooldownEnd(task: Task): Instant | undefined {
  const hasAddresses = (task.NetworksAttachments ?? noAttachments).length > 0;
  return hasAddresses && isTerminal(task.Status.State) ? cooldownEnd(task.Internal.AppliedAt) : undefined;
}

/** Returns the networks that a task uses on its node, from its assignment until it terminates. */
export function networksInUse(task: Task | undefined): readonly NetworkId[] {
  if (task?.NodeID === undefined || !isAssigned(task) || isTerminal(task.Status.State)) return [];
  return (task.NetworksAttachments ?? noAttachments).map(({ Network }) => Network);
}

/** Returns whether a task changed in a way that affects the allocator. */
export function allocationChanged(before: Task | undefined, after: Task | undefined): boolean {
  if (before?.NetworksAttachments === undefined && after?.NetworksAttachments === undefined) return false;
  return (
    before?.NetworksAttachments !== after?.NetworksAttachments ||
    before?.NodeID !== after?.NodeID ||
    lifecycleStage(before) !== lifecycleStage(after)
  );
}

function lifecycleStage(task: Task | undefined): number {
  if (task === undefined) return 0;
  if (isTerminal(task.Status.State)) return 3;
  return isAssigned(task) ? 2 : 1;
}
