import { compareText } from '../../base/index.ts';
import type { SwarmSpec } from '../cluster/cluster.ts';
import { modelError } from '../errors.ts';
import type { Node } from '../node/node.ts';
import { isIngressNode, proxySettings } from './settings.ts';

/** Every node receives the records of the candidates, so their number must not grow with the cluster. */
export const MAX_CANDIDATES = 16;

/**
 * Returns the ingress nodes that may hold a floating address. They are the oldest ones, so that a new node never displaces
 * the holder. Even without such an address, each proxy probes them to find out whether it is cut off.
 */
export function candidateNodes(spec: SwarmSpec | undefined, nodes: Iterable<Node>): readonly Node[] {
  if (proxySettings(spec) === undefined) return [];
  return [...nodes]
    .filter((node) => isIngressNode(spec, node))
    .sort((a, b) => compareText(a.CreatedAt, b.CreatedAt) || compareText(a.ID, b.ID))
    .slice(0, MAX_CANDIDATES);
}

/** Throws if an update sets a floating address that a node uses for the cluster. The holder would take that node's traffic. */
export function checkFloatingAddress(before: SwarmSpec, after: SwarmSpec, nodes: Iterable<Node>): void {
  const address = proxySettings(after)?.FloatingAddress;
  if (address === undefined || address === proxySettings(before)?.FloatingAddress) return;
  for (const { ID, Status, Description } of nodes) {
    const { Address, PrivateAddr } = Description?.Internal?.DataPath ?? {};
    if ([Status.Addr, Address, PrivateAddr].includes(address))
      throw modelError('spec-unusable', {
        reason: `the floating address ${address} belongs to node ${Description?.Hostname ?? ID}: choose an unused address`,
      });
  }
}
