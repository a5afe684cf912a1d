import { macOf, type Network, type NodeEnd, type NodeId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { taskName } from '../lookup.ts';
import type { Shown } from '../representation.ts';
import { givenNetwork } from './attached-network.ts';

/** Swarm's name for a node's own end in the network of published ports. */
const INGRESS_END = 'ingress-sbox';

/** What a node has on a network, as Docker shows it: its containers by their ids, and its own end. Walks the node's tasks. */
export function containersOn(view: View, network: Network, nodeId: NodeId): Shown {
  const { ID, Spec } = network;
  const shown: Record<string, Shown> = {};
  for (const task of view.tasksOfNode(nodeId)) {
    const addresses = task.NetworksAttachments?.find((one) => one.Network === ID)?.Addresses;
    const id = containerOf(task);
    if (addresses === undefined || id === '' || task.Status.State !== 'running') continue;
    shown[id] = endpoint(task.Internal.Attachment?.Names?.[0] ?? taskName(view, task), addresses);
  }
  const own = view.get('node', nodeId)?.Internal.Attachments?.find((one) => one.Network === ID);
  const hasEnd = own !== undefined && own.IdleSince === undefined && own.Addresses.length > 0;
  return hasEnd ? { ...shown, ...ownEnd(Spec, own.Addresses) } : shown;
}

/** A node's own end in a network, as it stands among the containers. */
export function ownEnd(
  { Name, Ingress }: Pick<Network['Spec'], 'Name' | 'Ingress'>,
  addresses: readonly string[],
): Shown {
  return { [Ingress === true ? INGRESS_END : `lb-${Name}`]: endpoint(`${Name}-endpoint`, addresses) };
}

function containerOf({ Internal, Status }: Task): string {
  return Internal.Attachment?.ContainerID ?? Status.ContainerStatus?.ContainerID ?? '';
}

/** An end has no id of its own: it is told apart by its addresses. */
function endpoint(Name: string, addresses: readonly string[]): Shown {
  const of = (isIpv6: boolean) => addresses.find((address) => address.includes(':') === isIpv6) ?? '';
  return {
    Name,
    EndpointID: '',
    MacAddress: addresses.length > 0 ? macOf(addresses) : '',
    IPv4Address: of(false),
    IPv6Address: of(true),
  };
}

/**
 * A network as a node shows it that is no manager: what its engine has under the name or id `text`, with the node's own end. That of published
 * ports is on every node while a port is published, also where no container is in it.
 */
export function shownOnWorker(local: Shown | undefined, text: string, ends: readonly NodeEnd[]): Shown | undefined {
  const end = ends.find(({ network: { Network, Name, Ingress } }) =>
    local === undefined ? Ingress && [Network, Name].includes(text) : local.Id === Network,
  );
  if (end === undefined) return local;
  const { network, addresses } = end;
  const shown = local ?? withoutContainers(network);
  // The Engine API's own shape.
  const Containers = { ...(shown.Containers as object), ...ownEnd(network, addresses) };
  return { ...shown, Ingress: network.Ingress, Containers };
}

function withoutContainers({ Network: Id, Name, Subnets }: NodeEnd['network']): Shown {
  const given = givenNetwork({
    ...{ Name, Id, Scope: 'swarm', Driver: 'overlay', ipamDriver: 'default' },
    ...{ Options: {}, Labels: {} },
  });
  const EnableIPv6 = Subnets.some((subnet) => subnet.includes(':'));
  return { ...given, EnableIPv6, IPAM: { ...given.IPAM, Config: Subnets.map((Subnet) => ({ Subnet })) } };
}
