import {
  desiredReplicas,
  INGRESS,
  isJob,
  joinsIngress,
  maxConcurrent,
  type Network,
  type Node,
  type ServiceSpec,
  serviceModeKind,
  taskNetworks,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { describeNetwork, enlargementAdvice } from './messages.ts';
import { NetworkPool } from './network-pool.ts';

/** The share of a network's addresses from which users are warned. Updates and restarts need the rest temporarily. */
export const NEARLY_FULL = 0.8;

export interface AddressUsage {
  /** The number of tasks, services and nodes that have an address. Addresses in their reuse cooldown are not counted. */
  readonly used: number;
  /** The number of tasks, services and nodes that the subnets can hold. */
  readonly capacity: number;
}

const capacities = new WeakMap<NonNullable<Network['Allocated']>, number>();

/** Returns a network's address usage in constant time, or `undefined` if the swarm does not manage its addresses. */
export function addressUsage(view: View, network: Network): AddressUsage | undefined {
  const { Allocated } = network;
  if (Allocated === undefined || (Allocated.IPAM.Config ?? []).length === 0) return undefined;
  const capacity = capacities.get(Allocated) ?? new NetworkPool(network).free;
  capacities.set(Allocated, capacity);
  const { tasks, services, nodes } = view.addressOwners(network.ID);
  return { used: tasks + services + nodes, capacity };
}

/** Returns a warning if a network is nearly full. */
export function addressWarning(view: View, network: Network): string | undefined {
  const usage = addressUsage(view, network);
  if (usage === undefined || usage.used < usage.capacity * NEARLY_FULL) return undefined;
  const isFull = usage.used >= usage.capacity;
  const missing = isFull && network.Spec.Ingress === true ? unattachedNodes(view, network) : 0;
  const nodes = missing === 0 ? '' : `, and ${missing} ${missing === 1 ? 'node' : 'nodes'} cannot publish ports`;
  return `${describeNetwork(network)} has ${usage.used} of ${usage.capacity} addresses in use${nodes}: ${enlargementAdvice(network)}`;
}

/** Explains why a node does not publish ports, if the ingress network has no address left for it. */
export function missingIngressAddress(view: View, { Internal }: Node): string | undefined {
  const [ingress] = view.find('network', 'role', INGRESS);
  if (ingress === undefined || Internal.Attachments?.some(({ Network }) => Network === ingress.ID)) return undefined;
  const usage = addressUsage(view, ingress);
  if (usage === undefined || usage.used < usage.capacity) return undefined;
  return `this node cannot publish ports, because ${describeNetwork(ingress)} has no address for it: ${enlargementAdvice(ingress)}`;
}

/** Returns a warning for each network that a new or changed service would leave nearly full. */
export function serviceAddressWarnings(view: View, spec: ServiceSpec, previous?: ServiceSpec): readonly string[] {
  const previousNetworks = previous === undefined ? [] : networksOfService(view, previous);
  return networksOfService(view, spec).flatMap((network) => {
    const usage = addressUsage(view, network);
    if (usage === undefined) return [];
    const before = previousNetworks.includes(network) ? previous : undefined;
    const tasks = taskCount(view, spec) - (before === undefined ? 0 : taskCount(view, before));
    if (tasks < 0) return [];
    const vips = before === undefined && spec.EndpointSpec?.Mode !== 'dnsrr' ? 1 : 0;
    // In the worst case, each new task goes to a node that needs an address too.
    const needed = usage.used + tasks + vips + Math.min(tasks, unattachedNodes(view, network));
    if (needed < usage.capacity * NEARLY_FULL) return [];
    const consequence = needed > usage.capacity ? ', so some tasks may not start' : '';
    return `with this service, ${describeNetwork(network)} needs about ${needed} addresses and has ${usage.capacity}${consequence}: ${enlargementAdvice(network)}`;
  });
}

function unattachedNodes(view: View, { ID }: Network): number {
  return view.count('node') - view.addressOwners(ID).nodes;
}

/** Returns the networks of a stored spec, including the ingress network if its tasks join that. */
export function networksOfService(view: View, spec: ServiceSpec): readonly Network[] {
  const named = taskNetworks(spec).flatMap(({ Target = '' }) => view.get('network', Target) ?? []);
  return [...new Set([...(joinsIngress(spec, spec.Labels) ? view.find('network', 'role', INGRESS) : []), ...named])];
}

/** Returns how many tasks the service runs at a time. The constraints of a global service are ignored. */
function taskCount(view: View, spec: ServiceSpec): number {
  if (serviceModeKind(spec).startsWith('global')) return view.count('node');
  return isJob(spec) ? maxConcurrent(spec) : desiredReplicas(spec);
}
