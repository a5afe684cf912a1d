import type { NetworkId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** Message of a task that waits for what the cluster gives it; its `Err` says for what. */
export const WAITING_MESSAGE = 'waiting for addresses and ports';

/** Why a network that is needed can't be used yet. Stands in the status of tasks: the same as long as the reason is. */
export function whyNotAllocated(view: View, id: NetworkId): string {
  const network = view.get('network', id);
  if (network === undefined) return `network ${id} is not there any more`;
  const { Waiting } = network.Internal;
  const name = network.Spec.Name ?? id;
  return Waiting === undefined ? `network ${name} has no subnet yet` : `network ${name} has no subnet: ${Waiting}`;
}

/** Why a network that has a subnet gives no address. */
export function whyNoAddress(view: View, id: NetworkId): string {
  const network = view.get('network', id);
  const subnets = (network?.Allocated?.IPAM.Config ?? [])
    .map(({ IPRange, Subnet = '' }) => IPRange || Subnet)
    .join(', ');
  return (
    `no address is free in network ${network?.Spec.Name ?? id} (${subnets}): the next one that is given back is used; ` +
    'a network with a larger subnet has more'
  );
}
