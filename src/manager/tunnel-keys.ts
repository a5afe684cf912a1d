import { type NodeDescription, type NodeId, tunnelKeyPrefix } from '../model/index.ts';
import type { View } from '../store/index.ts';

/**
 * Returns a node's description without its tunnel keys if one of them imitates the key of another node. The node then
 * cannot join encrypted networks, and the scheduler reports that.
 *
 * A tunnel address is derived from the start of a key. A node that reported a different key with the same start would
 * therefore take the other node's traffic. Honest keys are random, so they never collide.
 */
export function withoutImitatedTunnelKeys(view: View, nodeId: NodeId, description: NodeDescription): NodeDescription {
  const { TunnelKeys = [], ...Internal } = description.Internal ?? {};
  const isImitated = TunnelKeys.some(({ PublicKey }) =>
    [...view.find('node', 'tunnelKeyPrefix', tunnelKeyPrefix(PublicKey))].some(
      (other) =>
        other.ID !== nodeId && !other.Description?.Internal?.TunnelKeys?.some((key) => key.PublicKey === PublicKey),
    ),
  );
  return isImitated ? { ...description, Internal } : description;
}
