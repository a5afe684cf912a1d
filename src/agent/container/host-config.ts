import { baseError } from '../../base/index.ts';
import type { HostConfig } from '../../engine/index.ts';
import type { ContainerSpec, Integer, Mount, ResourceRequirements, TaskTemplate } from '../../model/index.ts';
import { agentError } from '../errors.ts';
import { filled, filledNumber, present } from './optional-fields.ts';

type TaskSpec = TaskTemplate['Spec'];

/** Predefined networks that are a mode of the container and not a network of the cluster. */
const NETWORK_MODES: readonly string[] = ['host', 'none', 'bridge'];

/**
 * The engine's side of a task's spec. Limits become cgroup limits, reservations do not; the engine never restarts a container by
 * itself: it is given no restart policy.
 */
export function hostConfig(task: TaskSpec, spec: ContainerSpec): HostConfig {
  const mounts = containerMounts(spec.Mounts ?? []);
  const logDriver = task.LogDriver?.Name;
  return {
    ...limits(task.Resources),
    ...present('NetworkMode', networkMode(task)),
    ...present('Ulimits', filled(spec.Ulimits)),
    ...present('CapAdd', filled(spec.CapabilityAdd)),
    ...present('CapDrop', filled(spec.CapabilityDrop)),
    ...present('GroupAdd', filled(spec.Groups)),
    ...present('SecurityOpt', filled(securityOptions(spec.Privileges))),
    ...present('ReadonlyRootfs', spec.ReadOnly),
    ...present('Init', spec.Init),
    ...present('Sysctls', spec.Sysctls),
    ...present('ExtraHosts', filled(spec.Hosts?.flatMap(extraHost))),
    ...present('Dns', filled(spec.DNSConfig?.Nameservers)),
    ...present('DnsSearch', filled(spec.DNSConfig?.Search)),
    ...present('DnsOptions', filled(spec.DNSConfig?.Options)),
    ...present('Mounts', filled(mounts)),
    ...present('OomScoreAdj', filledNumber(spec.OomScoreAdj)),
    ...present('Isolation', spec.Isolation === 'default' ? undefined : spec.Isolation),
    ...(logDriver === undefined || logDriver === ''
      ? {}
      : { LogConfig: { Type: logDriver, Config: task.LogDriver?.Options ?? {} } }),
  };
}

function limits(resources: ResourceRequirements | undefined): HostConfig {
  const memory = filledNumber(resources?.Limits?.MemoryBytes);
  return {
    ...present('NanoCpus', filledNumber(resources?.Limits?.NanoCPUs)),
    ...present('Memory', memory),
    ...present('PidsLimit', filledNumber(resources?.Limits?.Pids)),
    ...present('MemorySwap', memorySwap(memory, resources?.SwapBytes)),
    ...present('MemorySwappiness', resources?.MemorySwappiness),
  };
}

/** The engine counts memory and swap together; -1 is without limit in both. */
function memorySwap(memory: Integer | undefined, swap: Integer | undefined): Integer | undefined {
  if (swap === undefined || memory === undefined) return undefined;
  if (Number(swap) < 0) return -1;
  const sum = BigInt(memory) + BigInt(swap);
  return sum <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(sum) : sum;
}

/** The network that the engine has by itself and the task asked for. */
export function networkMode(task: TaskSpec): string | undefined {
  return task.Networks?.map(({ Target }) => Target).find(
    (target) => target !== undefined && NETWORK_MODES.includes(target),
  );
}

/** A service's `IP hostname [alias …]` as the engine's `hostname:IP`; Swarm's worker takes the first name only. */
function extraHost(entry: string): readonly string[] {
  const [address, name] = entry.trim().split(/\s+/);
  return address === undefined || name === undefined ? [] : [`${name}:${address}`];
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
    ...(Seccomp?.Mode === 'custom' ? [`seccomp=${decodedText(Seccomp.Profile ?? '')}`] : []),
    ...(AppArmor?.Mode === 'disabled' ? ['apparmor=unconfined'] : []),
    ...(NoNewPrivileges === true ? ['no-new-privileges=true'] : []),
  ];
}

function decodedText(base64: string): string {
  return new TextDecoder().decode(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
}

/** The mounts of a container, or Swarm's refusal of the first that can't be (reference 8.4). */
function containerMounts(mounts: readonly Mount[]): readonly Mount[] {
  return mounts.map((mount) => checked({ ...mount, Type: typeOf(mount.Type) }));
}

/** Sources of bind mounts: they must exist on the node, Swarm creates none. */
export function bindSources(mounts: readonly Mount[]): readonly string[] {
  return mounts.flatMap(({ Type, Source, BindOptions }) =>
    typeOf(Type) === 'bind' && Source !== undefined && BindOptions?.CreateMountpoint !== true ? [Source] : [],
  );
}

function checked(mount: Mount): Mount {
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
      throw baseError('not-built-yet', { what: `a mount of type ${type}` });
    default:
      throw agentError('mount-type', { type: type ?? '' });
  }
}

/** As in the Docker API: an empty type is a bind mount. */
function typeOf(type: Mount['Type']): NonNullable<Mount['Type']> {
  return type === undefined || (type as string) === '' ? 'bind' : type;
}

function isAbsolute(path: string): boolean {
  return path.startsWith('/');
}
