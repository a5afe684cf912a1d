import { baseError } from '../../base/index.ts';
import type { ContainerCreate, HostConfig } from '../../engine/index.ts';
import {
  type ContainerSpec,
  HOST_GATEWAY,
  type Integer,
  type Mount,
  parseHostEntry,
  parseLogFlag,
  type ResourceRequirements,
  type TaskTemplate,
} from '../../model/index.ts';
import { agentError } from '../errors.ts';
import { withContainerOptions } from './container-options.ts';
import { nonEmpty, nonZero, optionalField } from './optional-fields.ts';

type TaskSpec = TaskTemplate['Spec'];

/** Predefined networks that select a container network mode and are not cluster networks. */
const NETWORK_MODES: readonly string[] = ['host', 'none', 'bridge'];

/**
 * Builds the engine's HostConfig from a task spec. Resource limits become cgroup limits, but reservations do not. No
 * restart policy is set, so the engine never restarts a container on its own.
 */
export function hostConfig(task: TaskSpec, spec: ContainerSpec): HostConfig {
  const mounts = containerMounts(spec.Mounts ?? []);
  const config: HostConfig = {
    ...limits(task.Resources),
    ...optionalField('NetworkMode', networkMode(task)),
    ...optionalField('Ulimits', nonEmpty(spec.Ulimits)),
    ...optionalField('CapAdd', nonEmpty(spec.CapabilityAdd)),
    ...optionalField('CapDrop', nonEmpty(spec.CapabilityDrop)),
    ...optionalField('GroupAdd', nonEmpty(spec.Groups)),
    ...optionalField('SecurityOpt', nonEmpty(securityOptions(spec.Privileges))),
    ...optionalField('ReadonlyRootfs', spec.ReadOnly),
    ...optionalField('Init', spec.Init),
    ...optionalField('Sysctls', spec.Sysctls),
    ...optionalField('ExtraHosts', nonEmpty(spec.Hosts?.flatMap(extraHost))),
    ...optionalField('Dns', nonEmpty(spec.DNSConfig?.Nameservers)),
    ...optionalField('DnsSearch', nonEmpty(spec.DNSConfig?.Search)),
    ...optionalField('DnsOptions', nonEmpty(spec.DNSConfig?.Options)),
    ...optionalField('Mounts', nonEmpty(mounts)),
    ...optionalField('OomScoreAdj', nonZero(spec.OomScoreAdj)),
    ...optionalField('Isolation', spec.Isolation === 'default' ? undefined : spec.Isolation),
    ...optionalField('LogConfig', logConfig(task.LogDriver ?? {})),
  };
  return withContainerOptions(config, spec);
}

/** Options without a driver name apply to the engine's default driver. */
function logConfig({ Name = '', Options = {} }: NonNullable<TaskSpec['LogDriver']>): HostConfig['LogConfig'] {
  if (Name === '' && Object.keys(Options).length === 0) return undefined;
  // Docker Engine does not rotate `json-file` logs by default, and then refuses to start with `compress`.
  const needsRotation = Name === 'json-file' && parseLogFlag(Options.compress ?? '') === true;
  return { Type: Name, Config: needsRotation ? { 'max-size': '10m', 'max-file': '3', ...Options } : Options };
}

function limits(resources: ResourceRequirements | undefined): HostConfig {
  const memory = nonZero(resources?.Limits?.MemoryBytes);
  return {
    ...optionalField('NanoCpus', nonZero(resources?.Limits?.NanoCPUs)),
    ...optionalField('Memory', memory),
    ...optionalField('PidsLimit', nonZero(resources?.Limits?.Pids)),
    ...optionalField('MemorySwap', memorySwap(memory, resources?.SwapBytes)),
    ...optionalField('MemorySwappiness', resources?.MemorySwappiness),
  };
}

/** The engine's MemorySwap is the sum of memory and swap. In both the spec and the engine, -1 means unlimited. */
function memorySwap(memory: Integer | undefined, swap: Integer | undefined): Integer | undefined {
  if (swap === undefined || memory === undefined) return undefined;
  if (Number(swap) < 0) return -1;
  const sum = BigInt(memory) + BigInt(swap);
  return sum <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(sum) : sum;
}

/** Returns the predefined network that the task requests, if any. */
export function networkMode(task: TaskSpec): string | undefined {
  return task.Networks?.map(({ Target }) => Target).find(
    (target) => target !== undefined && NETWORK_MODES.includes(target),
  );
}

/** Converts `IP hostname [alias ...]` to the engine's `hostname:IP`, with one entry for each name. */
function extraHost(entry: string): readonly string[] {
  const { address, names } = parseHostEntry(entry);
  return names.map((name) => `${name}:${address}`);
}

/** Replaces `host-gateway` in the extra hosts. Without an address, the engine resolves the name itself. */
export function withHostGateway(create: ContainerCreate, address: string | undefined): ContainerCreate {
  const hosts = create.HostConfig?.ExtraHosts;
  if (address === undefined || hosts === undefined) return create;
  const ExtraHosts = hosts.map((entry) => entry.replace(`:${HOST_GATEWAY}`, `:${address}`));
  return { ...create, HostConfig: { ...create.HostConfig, ExtraHosts } };
}

function securityOptions(privileges: ContainerSpec['Privileges']): readonly string[] {
  if (privileges === undefined) return [];
  const { SELinuxContext: label, Seccomp, AppArmor, NoNewPrivileges } = privileges;
  const labelOptions = [
    ['user', label?.User],
    ['role', label?.Role],
    ['type', label?.Type],
    ['level', label?.Level],
  ].flatMap(([key, value]) => (value === undefined || value === '' ? [] : [`label=${key}:${value}`]));
  return [
    ...(label?.Disable === true ? ['label=disable'] : labelOptions),
    ...(Seccomp?.Mode === 'unconfined' ? ['seccomp=unconfined'] : []),
    ...(Seccomp?.Mode === 'custom' ? [`seccomp=${decodeBase64(Seccomp.Profile ?? '')}`] : []),
    ...(AppArmor?.Mode === 'disabled' ? ['apparmor=unconfined'] : []),
    ...(NoNewPrivileges === true ? ['no-new-privileges=true'] : []),
  ];
}

function decodeBase64(base64: string): string {
  return new TextDecoder().decode(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
}

/** Validates a container's mounts. Throws Docker Swarm's error for the first invalid one. */
function containerMounts(mounts: readonly Mount[]): readonly Mount[] {
  return mounts.map((mount) => validateMount({ ...mount, Type: mountType(mount.Type) }));
}

/** Returns the bind mount sources that must already exist on the node. Docker Swarm does not create them. */
export function bindSources(mounts: readonly Mount[]): readonly string[] {
  return mounts.flatMap(({ Type, Source, BindOptions }) =>
    mountType(Type) === 'bind' && Source !== undefined && BindOptions?.CreateMountpoint !== true ? [Source] : [],
  );
}

function validateMount(mount: Mount): Mount {
  const { Type: type, Source: source = '', Target: target = '' } = mount;
  if (!isAbsolute(target)) throw agentError('mount-target-relative', { target });
  switch (type) {
    case 'bind':
      if (!isAbsolute(source)) throw agentError('mount-bind-relative', { source });
      return mount;
    case 'volume':
      if (isAbsolute(source)) throw agentError('mount-volume-absolute', { source });
      return mount;
    case 'tmpfs':
      if (source !== '') throw agentError('mount-tmpfs-source');
      return mount;
    case 'image':
      return mount;
    case 'cluster':
      throw baseError('not-implemented', { what: `a mount of type ${type}` });
    default:
      throw agentError('mount-type', { type: type ?? '' });
  }
}

/** As in the Docker API: an empty type is a bind mount. */
function mountType(type: Mount['Type']): NonNullable<Mount['Type']> {
  return type === undefined || (type as string) === '' ? 'bind' : type;
}

function isAbsolute(path: string): boolean {
  return path.startsWith('/');
}
