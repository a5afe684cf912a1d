import type { NetworkId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** Status message of a task that is waiting for allocation. The task's `Err` field gives the reason. */
export const WAITING_MESSAGE = 'waiting for addresses and ports';

/**
 * Explains why a network cannot be used yet. The text is stored in task statuses, so it must be stable while the cause
 * is unchanged.
 */
export function networkUnallocatedReason(view: View, id: NetworkId): string {
  const network = view.get('network', id);
  if (network === undefined) return `network ${id} no longer exists`;
  const { PendingReason } = network.Internal;
  const name = network.Spec.Name ?? id;
  return PendingReason === undefined
    ? `network ${name} has no subnet yet`
    : `network ${name} has no subnet: ${PendingReason}`;
}

export function networkExhaustedReason(view: View, id: NetworkId): string {
  const network = view.get('network', id);
  const subnets = (network?.Allocated?.IPAM.Config ?? [])
    .map(({ IPRange, Subnet = '' }) => IPRange || Subnet)
    .join(', ');
  return (
    `no available IP addresses in network ${network?.Spec.Name ?? id} (${subnets}): wait for an address to be released, ` +
    'or use a network with a larger subnet'
  );
}
