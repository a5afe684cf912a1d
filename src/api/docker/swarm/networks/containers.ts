import {
  deriveMac,
  type Network,
  type NodeId,
  type NodeNetworkAttachment,
  type Task,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { taskName } from '../../../lookup/objects.ts';
import type { ApiObject } from '../representation.ts';
import { syntheticNetwork } from './synthetic-network.ts';

/** Swarm's name for a node's endpoint on the ingress network. */
const INGRESS_SANDBOX = 'ingress-sbox';

/**
 * Returns the `Containers` field of a network as Docker reports it: the node's containers by ID, plus the node's load
 * balancer endpoint. Scans the node's tasks.
 */
export function containersOn(view: View, network: Network, nodeId: NodeId): ApiObject {
  const { ID, Spec } = network;
  const containers: Record<string, ApiObject> = {};
  for (const task of view.tasksOfNode(nodeId)) {
    const addresses = task.NetworksAttachments?.find((attachment) => attachment.Network === ID)?.Addresses;
    const id = containerIdOf(task);
    if (addresses === undefined || id === '' || task.Status.State !== 'running') continue;
    containers[id] = endpoint(task.Internal.Attachment?.Names?.[0] ?? taskName(view, task), addresses);
  }
  const nodeAttachment = view
    .get('node', nodeId)
    ?.Internal.Attachments?.find((attachment) => attachment.Network === ID);
  const hasNodeEndpoint =
    nodeAttachment !== undefined && nodeAttachment.IdleSince === undefined && nodeAttachment.Addresses.length > 0;
  return hasNodeEndpoint ? { ...containers, ...nodeEndpointEntry(Spec, nodeAttachment.Addresses) } : containers;
}

/** Returns the `Containers` entry for the node's load balancer endpoint. */
function nodeEndpointEntry(
  { Name, Ingress }: Pick<Network['Spec'], 'Name' | 'Ingress'>,
  addresses: readonly string[],
): ApiObject {
  return { [Ingress === true ? INGRESS_SANDBOX : `lb-${Name}`]: endpoint(`${Name}-endpoint`, addresses) };
}

function containerIdOf({ Internal, Status }: Task): string {
  return Internal.Attachment?.ContainerID ?? Status.ContainerStatus?.ContainerID ?? '';
}

/** `EndpointID` is empty because Ruche identifies endpoints by their addresses. */
function endpoint(Name: string, addresses: readonly string[]): ApiObject {
  const findAddress = (isIpv6: boolean) => addresses.find((address) => address.includes(':') === isIpv6) ?? '';
  return {
    Name,
    EndpointID: '',
    MacAddress: addresses.length > 0 ? deriveMac(addresses) : '',
    IPv4Address: findAddress(false),
    IPv6Address: findAddress(true),
  };
}

/**
 * Returns a network as a worker reports it: the engine's network `local`, plus the node's load balancer endpoint.
 *
 * The ingress network exists on every node while any port is published, so it is reported even if the engine does not
 * have it.
 */
export function networkOnWorker(
  local: ApiObject | undefined,
  idOrName: string,
  nodeEndpoints: readonly NodeNetworkAttachment[],
): ApiObject | undefined {
  const nodeEndpoint = nodeEndpoints.find(({ network: { Network, Name, Ingress } }) =>
    local === undefined ? Ingress && [Network, Name].includes(idOrName) : local.Id === Network,
  );
  if (nodeEndpoint === undefined) return local;
  const { network, addresses } = nodeEndpoint;
  const base = local ?? withoutContainers(network);
  // The cast follows the Engine API format.
  const Containers = { ...(base.Containers as object), ...nodeEndpointEntry(network, addresses) };
  return { ...base, Ingress: network.Ingress, Containers };
}

function withoutContainers({ Network: Id, Name, Subnets }: NodeNetworkAttachment['network']): ApiObject {
  const base = syntheticNetwork({
    ...{ Name, Id, Scope: 'swarm', Driver: 'overlay', ipamDriver: 'default' },
    ...{ Options: {}, Labels: {} },
  });
  const EnableIPv6 = Subnets.some((subnet) => subnet.includes(':'));
  return { ...base, EnableIPv6, IPAM: { ...base.IPAM, Config: Subnets.map((Subnet) => ({ Subnet })) } };
}
