import { canonical, NEWEST_MINOR } from '../json/canonical.ts';
import type { ContainerSpec, Mount, RestartPolicy } from './container-spec.ts';
import {
  type EndpointSpec,
  type PortConfig,
  type ServiceMode,
  type ServiceSpec,
  serviceSpecSchema,
  type TaskSpec,
  type UpdateConfig,
} from './service-spec.ts';

/** Before this API minor version, networks may be set at the top level of a service spec. */
const NETWORKS_MOVED_MINOR = 44;

/**
 * Returns the stored form of a valid service spec. It applies the same conversions as Swarm, so that a GET returns what
 * Swarm would. Fields newer than the client's `apiMinor` are dropped. The function is idempotent.
 */
export function canonicalServiceSpec(spec: ServiceSpec, apiMinor: number = NEWEST_MINOR): ServiceSpec {
  return convertedServiceSpec(canonical(serviceSpecSchema, spec, apiMinor), apiMinor);
}

/** Like `canonicalServiceSpec`, for a spec that has already been through `canonical`. */
export function convertedServiceSpec(spec: ServiceSpec, apiMinor: number): ServiceSpec {
  const TaskTemplate = canonicalTask(spec.TaskTemplate ?? {});
  const { Networks, ...rest } = spec;
  const keepsNetworks = apiMinor < NETWORKS_MOVED_MINOR || apiMinor === NEWEST_MINOR;
  const usesLegacy = keepsNetworks && TaskTemplate.Networks === undefined && Networks !== undefined;
  return canonical(serviceSpecSchema, {
    ...rest,
    ...(usesLegacy && { Networks }),
    TaskTemplate,
    Mode: canonicalMode(spec.Mode ?? {}),
    ...(spec.UpdateConfig && { UpdateConfig: canonicalRollout(spec.UpdateConfig) }),
    ...(spec.RollbackConfig && { RollbackConfig: canonicalRollout(spec.RollbackConfig) }),
    ...(spec.EndpointSpec && { EndpointSpec: canonicalEndpoint(spec.EndpointSpec) }),
  });
}

function canonicalTask(task: TaskSpec): TaskSpec {
  const { Runtime, Placement, ...rest } = task;
  const Preferences = Placement?.Preferences?.filter((preference) => preference.Spread !== undefined);
  return {
    ...rest,
    ...(task.ContainerSpec && { ContainerSpec: canonicalContainer(task.ContainerSpec) }),
    ...(task.RestartPolicy && { RestartPolicy: canonicalRestart(task.RestartPolicy) }),
    ...(Placement && { Placement: { ...Placement, ...(Preferences && { Preferences }) } }),
    ...(Runtime !== undefined && Runtime !== 'container' && { Runtime }),
  };
}

function canonicalContainer(container: ContainerSpec): ContainerSpec {
  const { Isolation, Mounts, ...rest } = container;
  const isolation = lowercaseOr(Isolation, 'default');
  return {
    ...rest,
    ...(Mounts && { Mounts: Mounts.map(canonicalMount) }),
    ...(isolation !== 'default' && { Isolation: isolation }),
  };
}

/** As in Swarm, `Consistency` is dropped, because it has no meaning on Linux. */
function canonicalMount(mount: Mount): Mount {
  const { Consistency: _, BindOptions, Type, ...rest } = mount;
  const Propagation = lowercaseOr(BindOptions?.Propagation, 'rprivate');
  return {
    ...rest,
    Type: lowercaseOr(Type, 'bind'),
    ...(BindOptions && {
      BindOptions: { ...BindOptions, Propagation },
    }),
  };
}

function canonicalRestart(policy: RestartPolicy): RestartPolicy {
  return { ...policy, Condition: policy.Condition ?? 'any', MaxAttempts: policy.MaxAttempts ?? 0 };
}

function canonicalRollout(config: UpdateConfig): UpdateConfig {
  return { ...config, FailureAction: config.FailureAction ?? 'pause', Order: config.Order ?? 'stop-first' };
}

function canonicalMode(mode: ServiceMode): ServiceMode {
  if (mode.Global !== undefined) return { Global: {} };
  if (mode.GlobalJob !== undefined) return { GlobalJob: {} };
  if (mode.ReplicatedJob !== undefined) {
    const MaxConcurrent = mode.ReplicatedJob.MaxConcurrent ?? 1;
    return { ReplicatedJob: { MaxConcurrent, TotalCompletions: mode.ReplicatedJob.TotalCompletions ?? MaxConcurrent } };
  }
  return { Replicated: { Replicas: mode.Replicated?.Replicas ?? 1 } };
}

function canonicalEndpoint(endpoint: EndpointSpec): EndpointSpec {
  return {
    Mode: endpoint.Mode ?? 'vip',
    ...(endpoint.Ports && { Ports: endpoint.Ports.map(canonicalPort) }),
  };
}

const protocols = ['tcp', 'udp', 'sctp'] as const;

/** As in Swarm, an unknown protocol becomes tcp and an unknown publish mode becomes ingress. */
function canonicalPort(port: PortConfig): PortConfig {
  return {
    ...port,
    Protocol: protocols.find((protocol) => protocol === port.Protocol?.toLowerCase()) ?? 'tcp',
    PublishMode: port.PublishMode?.toLowerCase() === 'host' ? 'host' : 'ingress',
  };
}

/** Swarm compares some enum values case-insensitively. Validation has already rejected invalid ones. */
function lowercaseOr<T extends string>(value: T | undefined, fallback: T): T {
  return value === undefined ? fallback : (value.toLowerCase() as T);
}
