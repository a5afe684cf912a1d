import { controlError, networkUsage, overlapsOf, tasksInNetwork } from '../../../control/index.ts';
import type { Network, Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { strictFlag } from '../../http/query.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { taskName } from '../lookup.ts';
import { freshView } from '../manager-access.ts';
import { type Shown, showNetwork } from '../representation.ts';
import { containersOn, shownOnWorker } from './containers.ts';
import { predefinedShown } from './filters.ts';
import { findNetwork, networkNamed } from './find.ts';
import { findLocal } from './local.ts';

/** An id of a network of one machine: no swarm network has it. */
const LOCAL_ID = /^[0-9a-f]{64}$/;

/** `GET /networks/{id}`: with `scope` of one kind only, with `verbose` also who uses it and how many addresses are left. */
export async function inspectNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const id = exchange.param('id');
  const isVerbose = strictFlag(exchange.query, 'verbose');
  const scope = exchange.query.get('scope') ?? '';
  const view =
    ports.swarm.manager() === undefined || scope === 'local'
      ? undefined
      : await freshView(ports.swarm, exchange.signal);
  const named = view === undefined || LOCAL_ID.test(id) ? undefined : networkNamed(view, id);
  if (view !== undefined && named !== undefined)
    return json(shown(ports, view, named, { apiMinor: exchange.apiMinor, isVerbose }));
  const local = scope === 'swarm' ? predefinedShown(id) : await findLocal(ports, exchange, id);
  const isToldOnly = ports.swarm.manager() === undefined && scope !== 'local';
  const here = isToldOnly ? shownOnWorker(local, id, ports.nodeEnds?.() ?? []) : local;
  if (here !== undefined) return json(here);
  const found = view && findNetwork(view, id);
  if (view === undefined || found === undefined) throw controlError('object-not-found', { object: 'network', id });
  return json(shown(ports, view, found, { apiMinor: exchange.apiMinor, isVerbose }));
}

function shown(
  { swarm }: ApiPorts,
  view: View,
  network: Network,
  { apiMinor, isVerbose }: { readonly apiMinor: number; readonly isVerbose: boolean },
): Shown {
  const here = swarm.membership();
  const Containers = here.kind === 'active' ? containersOn(view, network, here.nodeId) : {};
  const plain = { ...showNetwork(network, apiMinor), Containers, ...peers(view, network) };
  return isVerbose ? { ...plain, ...users(view, network), Status: status(view, network) } : plain;
}

/** The nodes that have a part in the network. Walks all nodes. */
function peers(view: View, network: Network): Shown {
  const Peers: Shown[] = [];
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

/** As API 1.52 shows the use of subnets; why a network has none, and what of nodes came to lie over them. */
function status(view: View, network: Network): Shown {
  const { Waiting } = network.Internal;
  const Subnets = Object.fromEntries(
    [...networkUsage(view, network, view.storeTime)].map(([subnet, { inUse, free }]) => [
      subnet,
      { IPsInUse: inUse, DynamicIPsAvailable: free },
    ]),
  );
  const Overlaps = overlapsOf(view, network);
  return {
    IPAM: { Subnets },
    ...(Waiting !== undefined && { Waiting }),
    ...(Overlaps.length > 0 && { Overlaps }),
  };
}

/** The services of a network with their virtual addresses and running tasks. */
function users(view: View, network: Network): Shown {
  const services = new Map<string, { readonly service: Service; readonly tasks: Shown[] }>();
  for (const task of tasksInNetwork(view, network)) {
    const service = view.get('service', task.ServiceID);
    const addresses = task.NetworksAttachments?.find(({ Network: id }) => id === network.ID)?.Addresses ?? [];
    if (service === undefined || task.Status.State !== 'running' || addresses.length === 0) continue;
    const entry = services.get(service.ID) ?? { service, tasks: [] };
    services.set(service.ID, entry);
    entry.tasks.push({
      Name: taskName(view, task),
      EndpointID: '',
      EndpointIP: bare(addresses[0]),
      Info: { 'Host IP': view.get('node', task.NodeID ?? '')?.Status.Addr ?? '' },
    });
  }
  const entries = [...services.values()].map(({ service, tasks }) => {
    const vip = service.Endpoint?.VirtualIPs?.find(({ NetworkID }) => NetworkID === network.ID)?.Addr;
    return [service.Spec.Name ?? '', { VIP: bare(vip), Ports: [], LocalLBIndex: 0, Tasks: tasks }];
  });
  return entries.length === 0 ? {} : { Services: Object.fromEntries(entries) };
}

function bare(address: string | undefined): string {
  return address?.split('/')[0] ?? '';
}
