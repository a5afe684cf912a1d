import { modelError } from '../errors.ts';
import type { PortConfig, ServiceSpec } from '../spec/service-spec.ts';
import { type Labels, parseLabel } from './lookup.ts';
import type { PublishAddress } from './option-types.ts';

/** The sysctls that belong to the IPC namespace. */
const IPC_SYSCTL = /^(fs[./]mqueue[./]|kernel[./](msg|sem|shm))/;

/**
 * Throws if a container option contradicts another option or the rest of the spec, so that it could not take effect.
 *
 * @param labels The container labels that take effect. Each has a valid value.
 */
export function checkContainerOptions(spec: ServiceSpec, labels: Labels): void {
  const reason =
    swapProblem(spec, labels) ??
    ipcProblem(spec, labels) ??
    appArmorProblem(spec, labels) ??
    publishProblem(spec, labels) ??
    probeLabelProblem(spec, labels) ??
    primaryProblem(spec, labels);
  if (reason !== undefined) throw modelError('spec-unusable', { reason });
}

function swapProblem({ TaskTemplate }: ServiceSpec, labels: Labels): string | undefined {
  const { Limits, SwapBytes, MemorySwappiness } = TaskTemplate?.Resources ?? {};
  const swappiness = parseLabel(labels, 'ruche.container.memory-swappiness', undefined);
  if (swappiness !== undefined && MemorySwappiness !== undefined)
    return 'set either ruche.container.memory-swappiness or Resources.MemorySwappiness';
  const total = parseLabel(labels, 'ruche.container.memory-swap', undefined);
  if (total === undefined) return undefined;
  if (SwapBytes !== undefined) return 'set either ruche.container.memory-swap or Resources.SwapBytes';
  const memory = Number(Limits?.MemoryBytes ?? 0);
  if (total === -1 || (memory > 0 && memory <= total)) return undefined;
  return 'ruche.container.memory-swap limits the sum of memory and swap: set a memory limit that is not above it';
}

function ipcProblem({ TaskTemplate }: ServiceSpec, labels: Labels): string | undefined {
  const mode = parseLabel(labels, 'ruche.container.ipc', undefined);
  if (mode !== 'private' && parseLabel(labels, 'ruche.container.shm-size', undefined) !== undefined)
    return `with ruche.container.ipc=${mode}, the container has no /dev/shm of its own: remove ruche.container.shm-size`;
  const sysctl = Object.keys(TaskTemplate?.ContainerSpec?.Sysctls ?? {}).find((name) => IPC_SYSCTL.test(name));
  if (mode === 'host' && sysctl !== undefined)
    return `with ruche.container.ipc=host, the sysctl ${sysctl} would change the node: set it there instead`;
  return undefined;
}

function appArmorProblem({ TaskTemplate }: ServiceSpec, labels: Labels): string | undefined {
  const options = parseLabel(labels, 'ruche.container.security-opt', undefined) ?? [];
  const profiles = options.filter(({ kind }) => kind === 'apparmor');
  const isDisabled = TaskTemplate?.ContainerSpec?.Privileges?.AppArmor?.Mode === 'disabled';
  const allowed = isDisabled ? 0 : 1;
  return profiles.length > allowed ? 'a container can have only one AppArmor profile: remove the others' : undefined;
}

function probeLabelProblem({ TaskTemplate, Networks }: ServiceSpec, labels: Labels): string | undefined {
  for (const probe of ['ruche.probe.readiness', 'ruche.probe.liveness', 'ruche.probe.primary']) {
    if (labels[probe] === undefined) {
      const setting = Object.keys(labels).find((label) => label.startsWith(`${probe}.`));
      if (setting !== undefined) return `${setting} has no effect without ${probe}: add that label, or remove this one`;
    } else if ([...(TaskTemplate?.Networks ?? []), ...(Networks ?? [])].some(({ Target }) => Target === 'host')) {
      return `on the host network, ${probe} could reach any process of the node: use a health check instead`;
    }
  }
  return undefined;
}

function primaryProblem({ Mode, EndpointSpec }: ServiceSpec, labels: Labels): string | undefined {
  const label = 'ruche.probe.primary';
  if (labels[label] === undefined) return undefined;
  if ((Mode?.Global ?? Mode?.GlobalJob ?? Mode?.ReplicatedJob) !== undefined)
    return `${label} needs a replicated service: set a number of replicas, with at most one on each node`;
  if (EndpointSpec?.Mode === 'dnsrr')
    return `with the endpoint mode dnsrr, clients would stay with a former primary: use the mode vip with ${label}`;
  const direct = EndpointSpec?.Ports?.find(({ PublishMode }) => PublishMode === 'host');
  if (direct === undefined) return undefined;
  return `port ${direct.PublishedPort ?? direct.TargetPort} would also lead to standbys, despite ${label}: publish it without mode=host and without a host address`;
}

/** This label makes a port private, so every spec in which the port would stay public is an error. */
function publishProblem({ TaskTemplate, Networks, EndpointSpec }: ServiceSpec, labels: Labels): string | undefined {
  const label = 'ruche.container.publish-addresses';
  const entries = parseLabel(labels, label, undefined);
  if (entries === undefined) return undefined;
  if ([...(TaskTemplate?.Networks ?? []), ...(Networks ?? [])].some(({ Target }) => Target === 'host'))
    return `${label} has no effect on the host network: configure the address in the application`;
  for (const entry of entries) {
    const ports = (EndpointSpec?.Ports ?? []).filter((port) => coversPort(entry, port));
    if (ports.length === 0)
      return `${label} has an entry for ${entry.address} that matches no published port: publish the port with mode=host, or remove the entry`;
    const ingress = ports.find(({ PublishMode }) => PublishMode !== 'host');
    if (ingress !== undefined)
      return `the routing mesh would publish port ${ingress.PublishedPort ?? ingress.TargetPort} on all addresses, despite ${label}: publish it with mode=host`;
  }
  return undefined;
}

export function coversPort({ ports }: PublishAddress, { Protocol = 'tcp', PublishedPort = 0 }: PortConfig): boolean {
  if (ports === undefined) return true;
  return ports.protocol === Protocol && ports.first <= PublishedPort && PublishedPort <= ports.last;
}
