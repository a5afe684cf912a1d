/** Ends the clone whose stack a node evicts. `node/disk/preview-disk.ts` decides when. */
import { cloneId, type NodeId, nameOf } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { previewEviction } from '../../stacks/previews/eviction.ts';
import { doesNotFit } from './errors.ts';
import { cloneEnd, isActive } from './records.ts';
import { stageOf } from './stages.ts';

/**
 * Decides the removal of a preview or a clone that a node has no space for.
 *
 * @returns `undefined` if there is nothing to remove, or if the node may not remove it.
 */
export function stackEviction(
  view: View,
  name: string,
  nodeId: NodeId,
  context: WriteContext,
): Transaction | undefined {
  const removal = previewEviction(view, name, nodeId, context);
  const [clone, node] = [view.get('clone', cloneId(name)), view.get('node', nodeId)];
  if (removal === undefined || node === undefined || clone === undefined || !isActive(clone)) return removal;

  const cause = `${nameOf('node', node)} ran short of disk space, and removed it`;
  // A release that fills the disk in a clone could do so in production, so `--yes` must not deploy it.
  const hasStartedRelease = clone.Spec.Purpose === 'rehearsal' && stageOf(clone).Kind !== 'data';
  const outcome = hasStartedRelease ? 'canceled' : 'inconclusive';
  return allOf([cloneEnd(clone, outcome, doesNotFit(cause), context.now), removal]);
}
