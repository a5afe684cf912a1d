import {
  controlError,
  describeOverlaps,
  findNetworkExact,
  networkUsage,
  tasksInNetwork,
  visibleView,
} from '../../../../control/index.ts';
import { isKnownToRun } from '../../../../control/replicas/tasks/index.ts';
import { isEncrypted, type Network, present, type Service } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { strictFlag } from '../../../http/query.ts';
import { type ApiResponse, json } from '../../../http/response.ts';
import { findNetwork } from '../../../lookup/networks.ts';
import { taskName } from '../../../lookup/objects.ts';
import { latestView } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import type { ApiObject } from '../representation.ts';
import { containersOn, networkOnWorker } from './containers.ts';
import { findPredefinedNetwork } from './filters.ts';
import { findLocal } from './local.ts';

/** Format of a local network's ID. Swarm network IDs never match it. */
const LOCAL_ID = /^[0-9a-f]{64}$/;

/** `scope` limits the lookup to swarm or local networks, and `verbose` adds services and address usage. */
export async function inspectNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const id = exchange.param('id');
  const isVerbose = strictFlag(exchange.query, 'verbose');
  const scope = exchange.query.get('scope') ?? '';
  if (!['', 'local', 'swarm'].includes(scope)) {
    // Only a plugin of a Docker Engine can provide a network with another scope, such as `global`.
    const network = await findLocal(ports, exchange, id);
    if (network?.Scope !== scope) throw controlError('object-not-found', { object: 'network', id });
    return json(network);
  }
  const view =
    ports.swarm.manager() === undefined || scope === 'local'
      ? undefined
      : visibleView(await latestView(ports.swarm, exchange.signal), exchange.identity?.permissions);
  const named = view === undefined || LOCAL_ID.test(id) ? undefined : findNetworkExact(view, id);
  if (view !== undefined && named !== undefined)
    return json(describeNetwork(ports, view, named, { apiMinor: exchange.apiMinor, isVerbose }));
  const local = scope === 'swarm' ? findPredefinedNetwork(id) : await findLocal(ports, exchange, id);
  const isWorkerLookup = ports.swarm.manager() === undefined && scope !== 'local';
  const localNetwork = isWorkerLookup ? networkOnWorker(local, id, ports.nodeAttachments?.() ?? []) : local;
  if (localNetwork !== undefined) return json(localNetwork);
  const found = view && findNetwork(view, id);
  if (view === undefined || found === undefined) throw controlError('object-not-found', { object: 'network', id });
  return json(describeNetwork(ports, view, found, { apiMinor: exchange.apiMinor, isVerbose }));
}

function describeNetwork(
  { swarm }: ApiPorts,
  view: View,
  network: Network,
  { apiMinor, isVerbose }: { readonly apiMinor: number; readonly isVerbose: boolean },
): ApiObject {
  const membership = swarm.membership();
  const Containers = membership.kind === 'active' ? containersOn(view, network, membership.nodeId) : {};
  const base = { ...present('network', network, apiMinor), Containers, ...peers(view, network) };
  return isVerbose ? { ...base, ...serviceDetails(view, network), Status: status(view, network) } : base;
}

/** Lists the nodes that are attached to the network. Scans all nodes. */
function peers(view: View, network: Network): ApiObject {
  const Peers: ApiObject[] = [];
  for (const { ID, Description, Status, Internal } of view.list('node')) {
    const attachment = Internal.Attachments?.find(({ Network: id }) => id === network.ID);
    if (attachment === undefined || attachment.IdleSince !== undefined) continue;
    Peers.push({
      Name: Description?.Hostname ?? ID,
      IP: Description?.Internal?.DataPath?.Address ?? Status.Addr ?? '',
    });
  }
  return Peers.length === 0 ? {} : { Peers };
}

/** Reports subnet usage in the API 1.52 format, encryption, why allocation is pending, and overlaps with node subnets. */
function status(view: View, network: Network): ApiObject {
  const { PendingReason } = network.Internal;
  const Subnets = Object.fromEntries(
    [...networkUsage(view, network, view.storeTime)].map(([subnet, { inUse, free }]) => [
      subnet,
      { IPsInUse: inUse, DynamicIPsAvailable: free },
    ]),
  );
  const Overlaps = describeOverlaps(view, network);
  return {
    IPAM: { Subnets },
    ...(isEncrypted(network.Spec, view.cluster()?.Spec) && { Encrypted: true }),
    ...(PendingReason !== undefined && { Waiting: PendingReason }),
    ...(Overlaps.length > 0 && { Overlaps }),
  };
}

/** Lists the services on a network, with their VIPs and running tasks. */
function serviceDetails(view: View, network: Network): ApiObject {
  const services = new Map<string, { readonly service: Service; readonly tasks: ApiObject[] }>();
  for (const task of tasksInNetwork(view, network)) {
    const service = view.get('service', task.ServiceID);
    const addresses = task.NetworksAttachments?.find(({ Network: id }) => id === network.ID)?.Addresses ?? [];
    if (service === undefined || !isKnownToRun(view, task) || addresses.length === 0) continue;
    const entry = services.get(service.ID) ?? { service, tasks: [] };
    services.set(service.ID, entry);
    entry.tasks.push({
      Name: taskName(view, task),
      EndpointID: '',
      EndpointIP: stripPrefixLength(addresses[0]),
      Info: { 'Host IP': view.get('node', task.NodeID ?? '')?.Status.Addr ?? '' },
    });
  }
  const entries = [...services.values()].map(({ service, tasks }) => {
    const vip = service.Endpoint?.VirtualIPs?.find(({ NetworkID }) => NetworkID === network.ID)?.Addr;
    return [service.Spec.Name ?? '', { VIP: stripPrefixLength(vip), Ports: [], LocalLBIndex: 0, Tasks: tasks }];
  });
  return entries.length === 0 ? {} : { Services: Object.fromEntries(entries) };
}

function stripPrefixLength(address: string | undefined): string {
  return address?.split('/')[0] ?? '';
}
