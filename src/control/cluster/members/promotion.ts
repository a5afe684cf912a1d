import { featureLevelError, type Node, nameOf, rucheVersionOf } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/**
 * Checks that a worker can become a manager.
 *
 * @throws If the version that it last reported does not support the feature level, so that it could never join.
 */
export function checkPromotion(view: View, node: Node): void {
  // A node that has never connected has not reported a version.
  if (node.Description?.Internal?.Ruche === undefined) return;
  const cause = featureLevelError(view.cluster()?.Internal, rucheVersionOf(node.Description));
  if (cause !== undefined)
    throw controlError('node-promote-version', { node: nameOf('node', node) || node.ID, reason: cause.message });
}
