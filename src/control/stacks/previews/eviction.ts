/** The managers' part in keeping previews within their disk budget. `node/disk/preview-disk.ts` has the node's part. */
import { DEFAULT_PREVIEW_DISK_BYTES, type NodeId, nameOf, parentStackOf, stackId } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { isPreview, isRemoved, isUndeployedPreview, planDeployment, unrestrictedCaller } from '../deployment/index.ts';

export interface PreviewBudget {
  readonly stack: string;
  /** The disk space that this preview shares with the others of its stack, on each node. */
  readonly budgetBytes: number;
}

/** Returns the budgets of those stacks that are previews. That includes one with only imported volumes or trash. */
export function previewDiskBudgets(view: View, stacks: readonly string[]): PreviewBudget[] {
  return stacks
    .filter((stack) => isPreview(view, stack) || isUndeployedPreview(view, stack))
    .map((stack) => {
      const settings = view.get('stack', stackId(parentStackOf(stack) ?? ''))?.Previews;
      return { stack, budgetBytes: settings?.DiskBytes ?? DEFAULT_PREVIEW_DISK_BYTES };
    });
}

/**
 * Decides the removal of a preview that a node has no space for. Workers are not trusted, so the preview must have a
 * task or a volume on that node.
 *
 * @returns `undefined` if there is nothing to remove, or if the node has no say.
 */
export function previewEviction(
  view: View,
  name: string,
  nodeId: NodeId,
  { now, random }: WriteContext,
): Transaction | undefined {
  const [stack, node] = [view.get('stack', stackId(name)), view.get('node', nodeId)];
  if (stack?.Preview === undefined || isRemoved(stack) || node === undefined) return undefined;
  const tasks = [...view.find('service', 'stack', name)].flatMap(({ ID }) => [...view.tasksOfService(ID)]);
  const isOnNode = [...tasks, ...view.find('volumeRecord', 'stack', name)].some(({ NodeID }) => NodeID === nodeId);
  if (!isOnNode) return undefined;
  const caller = unrestrictedCaller(`(disk limit on ${nameOf('node', node)})`);
  return planDeployment(view, { kind: 'removal', stack: name }, { now, random, caller }).submission.transaction;
}
