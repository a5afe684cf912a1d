import {
  checkPortConflicts,
  isPredefinedNetwork,
  modelError,
  type Network,
  type PortConfig,
  portKey,
  predefinedNetworks,
  type Service,
  type ServiceId,
  type ServiceSpec,
  taskNetworks,
  usesIngress,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { findNetwork, ingressNetwork } from '../networks/find.ts';

/** Networks of one machine that people name by mistake. */
const machineNetworks = new Set(['docker_gwbridge']);

/** The spec with its networks named by id, as they are stored. Refuses what is no network for services, in Swarm's words. */
export function withNetworkIds(view: View, spec: ServiceSpec): ServiceSpec {
  const networks = taskNetworks(spec);
  if (networks.length === 0) return spec;
  const resolved = networks.map((attachment) => ({ ...attachment, Target: targetOf(view, attachment.Target ?? '') }));
  if ((spec.TaskTemplate?.Networks ?? []).length === 0) return { ...spec, Networks: resolved };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks: resolved } };
}

function targetOf(view: View, name: string): string {
  if (isPredefinedNetwork(name)) return name;
  if (name === '') {
    // The beginning of every id.
    const matches = view.count('network') + predefinedNetworks.length;
    throw apiError('object-ambiguous', { object: 'network', id: name, matches });
  }
  const network = findNetwork(view, name);
  if (network !== undefined) return checked(network).ID;
  if (name === 'none') throw apiError('service-network-none', { name });
  if (machineNetworks.has(name)) throw apiError('service-network-local', { name });
  throw apiError('service-network-not-found', { name });
}

function checked(network: Network): Network {
  const { Spec } = network;
  if (Spec.Ingress === true) throw modelError('network-is-ingress', { name: Spec.Name ?? '' });
  return network;
}

/** Drivers that put tasks on the nodes' own network, past the nodes themselves. */
const besideNodes = new Set(['macvlan', 'ipvlan']);

/** Docker takes such ports, and nobody ever answers there. */
function checkReachable(view: View, spec: ServiceSpec): void {
  const port = (spec.EndpointSpec?.Ports ?? []).find(({ PublishMode }) => PublishMode === 'host');
  const drivers = taskNetworks(spec).map(({ Target = '' }) => view.get('network', Target)?.Spec.Driver ?? '');
  if (port === undefined || usesIngress(spec) || drivers.length === 0) return;
  if (drivers.every((driver) => besideNodes.has(driver)))
    throw modelError('never-works', {
      what: `port ${port.TargetPort}: a task that is in ${drivers.join(' and ')} networks alone is reached at its own address: leave out --publish`,
    });
}

/** Refuses ports that another service holds, ports on all nodes without a network for them, and ports of nodes that lead nowhere. */
export function checkPorts(view: View, spec: ServiceSpec, own?: ServiceId): void {
  checkReachable(view, spec);
  const holders = new Map<ServiceId, Service>();
  for (const port of fixedPorts(spec))
    for (const service of view.find('service', 'port', portKey(port))) holders.set(service.ID, service);
  if (own !== undefined) holders.delete(own);
  checkPortConflicts(spec, holders.values());
  if (usesIngress(spec) && ingressNetwork(view) === undefined) throw apiError('ingress-missing');
}

/** What must still hold when a spec is written: its networks are there, its ports nobody else's. */
export function networksStillFit(spec: ServiceSpec, own?: ServiceId): readonly Precondition[] {
  const targets = new Set(
    taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : [Target])),
  );
  const networks = [...targets].map((id): Precondition => ({ kind: 'exists', table: 'network', id }));
  const ports = fixedPorts(spec).map(
    (port): Precondition => ({
      kind: 'portFree',
      table: 'service',
      port: portKey(port),
      mode: port.PublishMode === 'host' ? 'host' : 'ingress',
      ...(own !== undefined && { exceptId: own }),
    }),
  );
  return [...networks, ...ports];
}

function fixedPorts({ EndpointSpec }: ServiceSpec): readonly PortConfig[] {
  return (EndpointSpec?.Ports ?? []).filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
}
