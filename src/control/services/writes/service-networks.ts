import {
  checkPortConflicts,
  DEFAULT_DATA_PATH_PORT,
  isClusterEncrypted,
  isClusterWide,
  isPredefinedNetwork,
  joinsIngress,
  modelError,
  type Network,
  type PortConfig,
  portKey,
  type Service,
  type ServiceId,
  type ServiceSpec,
  taskNetworks,
  tunnelPorts,
} from '../../../model/index.ts';
import { type Precondition, packedPortCount, type View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { ingressNetwork } from './network.ts';
import { checkEphemeralPorts, checkPortOwners, isPortPublished } from './port-owners.ts';

/** Returns the network that the target of an attachment refers to, if there is one. */
export type NetworkLookup = (view: View, target: string) => Network | undefined;

/** Host-local networks that users attach services to by mistake. */
const hostNetworkNames = new Set(['docker_gwbridge']);

/** Resolves the spec's network names to IDs for storage. Throws Swarm's errors for unusable networks. */
export function withNetworkIds(view: View, spec: ServiceSpec, findNetwork: NetworkLookup): ServiceSpec {
  const networks = taskNetworks(spec);
  if (networks.length === 0) return spec;
  const resolved = networks.map((attachment) => ({
    ...attachment,
    Target: resolveTarget(view, attachment.Target ?? '', findNetwork),
  }));
  for (const { Target, DriverOpts = {} } of resolved) checkDriverOptions(view, Target, Object.keys(DriverOpts));
  if (resolved.some(({ Target }) => Target === 'host')) checkHostNetworkSysctls(spec);
  if ((spec.TaskTemplate?.Networks ?? []).length === 0) return { ...spec, Networks: resolved };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks: resolved } };
}

/**
 * Rejects the attachment options that Docker would act on, because Ruche passes none to a driver. Docker's overlay driver
 * ignores options outside its own namespace.
 */
function checkDriverOptions(view: View, target: string, names: readonly string[]): void {
  const spec = view.get('network', target)?.Spec;
  const name = names.find((option) => spec === undefined || !isClusterWide(spec) || option.startsWith('com.docker.'));
  if (name !== undefined)
    throw modelError('spec-unusable', {
      reason: `network ${spec?.Name ?? target}: the attachment option ${name} is not supported; remove driver-opt, and use --sysctl for interface settings`,
    });
}

function checkHostNetworkSysctls(spec: ServiceSpec): void {
  const name = Object.keys(spec.TaskTemplate?.ContainerSpec?.Sysctls ?? {}).find((key) => key.startsWith('net'));
  if (name !== undefined)
    throw modelError('spec-unusable', {
      reason: `ContainerSpec: sysctl ${name} cannot be set on the host network; set it on the nodes instead`,
    });
}

function resolveTarget(view: View, name: string, findNetwork: NetworkLookup): string {
  if (isPredefinedNetwork(name)) return name;
  const network = findNetwork(view, name);
  if (network?.Spec.Ingress === true) throw modelError('network-is-ingress', { name: network.Spec.Name ?? '' });
  if (network !== undefined) return network.ID;
  if (name === 'none') throw controlError('service-network-none', { name });
  if (hostNetworkNames.has(name)) throw controlError('service-network-local', { name });
  throw controlError('service-network-not-found', { name });
}

/** Drivers that attach tasks directly to the physical network, bypassing the host's network stack. */
const underlayDrivers = new Set(['macvlan', 'ipvlan']);

/** Rejects host-mode ports on a task with only macvlan or ipvlan networks. In Docker, they never receive traffic. */
function checkReachable(view: View, spec: ServiceSpec): void {
  const port = (spec.EndpointSpec?.Ports ?? []).find(({ PublishMode }) => PublishMode === 'host');
  const drivers = taskNetworks(spec).map(({ Target = '' }) => view.get('network', Target)?.Spec.Driver ?? '');
  if (port === undefined || joinsIngress(spec, spec.Labels) || drivers.length === 0) return;
  if (drivers.every((driver) => underlayDrivers.has(driver)))
    throw modelError('spec-unusable', {
      reason: `port ${port.TargetPort}: a task that is attached only to ${drivers.join(' and ')} networks is reachable only at its own IP address; remove --publish`,
    });
}

/**
 * The most ports, or ranges of ports, that fit in a log entry. An updated service has four copies of each port, and its
 * write has a precondition for each.
 */
const MAX_PORT_ENTRIES = 3_500;

/** The request would fit in the log, but the allocator's later write would not, and the ports would stay closed. */
function checkPortCount({ EndpointSpec: { Ports = [] } = {} }: ServiceSpec): void {
  if (Ports.length <= MAX_PORT_ENTRIES) return;
  if (packedPortCount(Ports) > MAX_PORT_ENTRIES)
    throw modelError('spec-unusable', {
      reason: `a service may have at most ${MAX_PORT_ENTRIES} separate ports: publish a range such as 10000-19999:10000-19999`,
    });
}

/** Rejects ports that are in use or unreachable, and ingress ports when there is no ingress network. */
export function checkPorts(view: View, spec: ServiceSpec, serviceId?: ServiceId): void {
  checkReachable(view, spec);
  checkPortCount(spec);
  const portOwners = new Map<ServiceId, Service>();
  for (const port of fixedPorts(spec))
    for (const service of view.find('service', 'port', portKey(port))) portOwners.set(service.ID, service);
  if (serviceId !== undefined) portOwners.delete(serviceId);
  checkPortConflicts(spec, portOwners.values());
  checkPortOwners(view, spec);
  checkEphemeralPorts(view, spec);
  checkTunnelPorts(view, spec);
  if (joinsIngress(spec, spec.Labels) && ingressNetwork(view) === undefined) throw controlError('ingress-missing');
}

/** WireGuard uses one of its two ports at a time. A service could take the other one, which the next key rotation needs. */
function checkTunnelPorts(view: View, spec: ServiceSpec): void {
  const cluster = view.cluster();
  if (!isClusterEncrypted(cluster?.Spec)) return;
  const reserved = tunnelPorts(cluster?.DataPathPort || DEFAULT_DATA_PATH_PORT);
  for (const { Protocol, PublishedPort: port = 0 } of fixedPorts(spec))
    if (Protocol === 'udp' && reserved.includes(port)) throw controlError('port-used-by-encryption', { port });
}

/** Returns preconditions that the spec's networks still exist and its ports are still free at commit time. */
export function networkPreconditions(view: View, spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const targets = new Set(
    taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : [Target])),
  );
  const networks = [...targets].map((id): Precondition => ({ kind: 'exists', table: 'network', id }));
  const ports = fixedPorts(spec).map(
    (port): Precondition => ({
      kind: 'portFree',
      table: 'service',
      port: portKey(port),
      // The first use of a host-mode port is exclusive, so that two stacks cannot both become its owner.
      mode: port.PublishMode === 'host' && isPortPublished(view, port) ? 'host' : 'ingress',
      ...(serviceId !== undefined && { exceptId: serviceId }),
    }),
  );
  return [...networks, ...ports];
}

function fixedPorts({ EndpointSpec }: ServiceSpec): readonly PortConfig[] {
  return (EndpointSpec?.Ports ?? []).filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
}
