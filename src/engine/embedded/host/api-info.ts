import {
  LOG_DRIVERS,
  MAX_UNMAPPED_SERVICES,
  type NodeDescription,
  runcReport,
  SERVICE_ID_LABEL,
} from '../../../model/index.ts';
import type { Container } from '../containers/container.ts';
import type { EngineContext } from '../context.ts';
import type { HostInfo } from './host-info.ts';

/** The host's cgroup and security features, as reported to API clients. */
export interface HostFeatures {
  readonly cgroupVersion: 1 | 2;
  readonly canLimitSwap: boolean;
  /** In the format of `SecurityOptions` in `GET /info`. */
  readonly securityOptions: readonly string[];
}

/** Returns the host features for the API. As in Docker, containers get their own cgroup namespace only on cgroup v2. */
export function toHostFeatures(
  host: Pick<HostInfo, 'cgroupVersion' | 'canLimitSwap' | 'appArmorProfile'>,
): HostFeatures {
  return {
    cgroupVersion: host.cgroupVersion,
    canLimitSwap: host.canLimitSwap,
    securityOptions: [
      ...(host.appArmorProfile === undefined ? [] : ['name=apparmor']),
      'name=seccomp,profile=builtin',
      ...(host.cgroupVersion === 2 ? ['name=cgroupns'] : []),
    ],
  };
}

const NANO = 1_000_000_000;

/** Returns the swarm node description of this host. Each label has the form `name=value`. */
export async function describeNode(
  context: EngineContext,
  version: string,
  labels: readonly string[],
): Promise<NodeDescription> {
  const { host, containers, userNamespaceObstacle } = context;
  const volumeDrivers = await context.volumes.drivers();
  const ServicesSharingQuotas = host.capabilities.has('CAP_SYS_RESOURCE') ? [] : servicesWithUlimits(containers.all());
  const Runc = runcReport(host.runcVersion, 'embedded');
  return {
    Hostname: host.hostname,
    Platform: { Architecture: host.architecture === 'amd64' ? 'x86_64' : 'aarch64', OS: 'linux' },
    Resources: { NanoCPUs: host.cpus * NANO, MemoryBytes: host.memoryBytes },
    Engine: {
      EngineVersion: version,
      ...(labels.length > 0 && { Labels: Object.fromEntries(labels.map(splitLabel)) }),
      Plugins: [
        ...LOG_DRIVERS.map((Name) => ({ Type: 'Log', Name })),
        ...['bridge', 'ipvlan', 'macvlan', 'overlay'].map((Name) => ({ Type: 'Network', Name })),
        ...volumeDrivers.map((Name) => ({ Type: 'Volume', Name })),
      ],
    },
    Internal: {
      ...(Runc && { Runc }),
      ...describeUserNamespaces(containers.all(), userNamespaceObstacle),
      ...(ServicesSharingQuotas.length > 0 && { ServicesSharingQuotas }),
    },
  };
}

type ContainerState = Pick<Container, 'record' | 'isRunning'>;

/** Returns the fields of the node's description that tell which tasks lack the user namespaces that they asked for. */
export function describeUserNamespaces(
  containers: readonly ContainerState[],
  obstacle: string | undefined,
): NonNullable<NodeDescription['Internal']> {
  // This covers all tasks, so the description need not change with them.
  if (obstacle !== undefined) return { UserNamespaceObstacle: obstacle };
  const UnmappedServices = unmappedServices(containers);
  const ServicesAwaitingUserNamespace = servicesAwaitingUserNamespace(containers);
  return {
    ...(UnmappedServices.length > 0 && { UnmappedServices }),
    ...(ServicesAwaitingUserNamespace.length > 0 && { ServicesAwaitingUserNamespace }),
  };
}

function servicesAwaitingUserNamespace(containers: readonly ContainerState[]): string[] {
  const denied = containers.filter(
    ({ isRunning, record }) => isRunning && record.hasUserNamespace === false && record.unmappedTarget === undefined,
  );
  return servicesOf(denied);
}

/** Without `CAP_SYS_RESOURCE`, root must create the user namespace of a container with `ulimits`. See `withUserNamespace`. */
function servicesWithUlimits(containers: readonly ContainerState[]): string[] {
  const running = containers.filter(({ isRunning, record }) => isRunning && record.hasUserNamespace);
  return servicesOf(running.filter(({ record }) => (record.create.HostConfig?.Ulimits ?? []).length > 0));
}

function servicesOf(containers: readonly ContainerState[]): string[] {
  const services = new Set(containers.flatMap(({ record }) => record.create.Labels?.[SERVICE_ID_LABEL] ?? []));
  return [...services].sort().slice(0, MAX_UNMAPPED_SERVICES);
}

/** The newest container of a service counts even if it has exited. Otherwise, each run of a job would change the description. */
function unmappedServices(containers: readonly ContainerState[]): string[] {
  const started = containers.filter(({ record }) => ['running', 'exited'].includes(record.state.kind));
  started.sort((a, b) => Date.parse(b.record.createdAt) - Date.parse(a.record.createdAt));
  const unmapped: string[] = [];
  for (const [service, own] of Map.groupBy(started, ({ record }) => record.create.Labels?.[SERVICE_ID_LABEL] ?? '')) {
    const current = own.filter(({ isRunning }, index) => isRunning || index === 0);
    if (current.some(({ record }) => record.unmappedTarget !== undefined)) unmapped.push(service);
  }
  return unmapped.sort().slice(0, MAX_UNMAPPED_SERVICES);
}

function splitLabel(label: string): readonly [string, string] {
  const [key = '', value = ''] = label.split(/=(.*)/s);
  return [key, value];
}
