import { COMMAND, type Network, type NetworkId, type NetworkSpec, STACK_LABEL } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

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
  if (network === undefined) return networkUnallocatedReason(view, id);
  return `no available IP addresses in ${describeNetwork(network)}: ${enlargementAdvice(network)}`;
}

/** Names a network and its subnets, for example `network web (10.0.1.0/24)`. */
export function describeNetwork({ ID, Spec, Allocated }: Network): string {
  const subnets = (Allocated?.IPAM.Config ?? []).map(({ IPRange, Subnet = '' }) => IPRange || Subnet);
  return `network ${Spec.Name ?? ID} (${subnets.join(', ')})`;
}

/** Explains how to get more addresses. The subnets of an existing network cannot change. */
export function enlargementAdvice({ Spec }: Network): string {
  if (Spec.Ingress !== true) return 'scale down, or move services to a network with a larger --subnet';
  return (
    'scale down services that publish ports, or remove all published ports and recreate the network with ' +
    `"${COMMAND.dockerNetworkCreate} --driver overlay --ingress" and a larger --subnet`
  );
}

/** Names the object that holds what `waiting` needs, unless the users of the waiting object's stack may not see it. */
export function describeOwner(
  kind: 'service' | 'network',
  owner: Pick<NetworkSpec, 'Name' | 'Labels'> | undefined,
  waiting: Pick<NetworkSpec, 'Labels'>,
): string {
  const stack = waiting.Labels?.[STACK_LABEL];
  if (owner === undefined) return `another ${kind}`;
  if (stack !== undefined && stack !== owner.Labels?.[STACK_LABEL]) return `a ${kind} outside the stack`;
  return `${kind} ${owner.Name}`;
}
