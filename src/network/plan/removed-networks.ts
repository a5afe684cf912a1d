import type { EndpointRecord, NetworkRecord } from '../../model/index.ts';
import { rangesOverlap } from './names.ts';

/**
 * Omits each network that cannot exist next to a removed network on which local tasks are still stopping. Tasks on the
 * omitted network wait until those have stopped. This happens if a stack with a fixed subnet is removed and deployed again.
 */
export function withoutBlockedNetworks(
  records: ReadonlyMap<string, EndpointRecord>,
): ReadonlyMap<string, EndpointRecord> {
  const networks = [...records.values()].filter((record) => record.Kind === 'network');
  const removed = networks.filter(({ IsRemoved }) => IsRemoved);
  const blocked = new Set(
    networks.flatMap((network) =>
      !network.IsRemoved && removed.some((other) => isConflicting(network, other)) ? network.Network : [],
    ),
  );
  return blocked.size === 0 ? records : new Map([...records].filter(([, { Network }]) => !blocked.has(Network)));
}

function isConflicting(one: NetworkRecord, other: NetworkRecord): boolean {
  if (one.Ingress && other.Ingress) return true;
  return one.Subnets.some((subnet) => other.Subnets.some((range) => rangesOverlap(subnet, range)));
}
