import { parseAddress } from '../address/address.ts';
import { modelError } from '../errors.ts';
import type { ContainerSpec, Healthcheck, ResourceRequirements } from '../spec/container-spec.ts';
import { CDI_RESOURCE_PREFIX } from '../spec/generic-resources.ts';
import type { ServiceSpec, TaskSpec } from '../spec/service-spec.ts';
import { sampleMounts } from '../spec/template-check.ts';
import { dataMounts } from '../volume/local-volumes.ts';
import { logOptionsProblem } from './log-options.ts';
import { mountsProblem } from './mount-checks.ts';
import { taskNetworks } from './policies.ts';

const MAX_PORT = 65_535;
/**
 * The limit on the replicas of a service, and on the completions of a job, whose tasks are all retained. It is ten
 * times the size that the `scale` benchmark measures. Without it, a typo could exhaust the memory of all managers.
 */
const MAX_REPLICAS = 100_000;
/** The limits on the lists that the scheduler and the allocator go through for each node or task, and on their entries. */
const MAX_LIST_ENTRIES = 256;
const MAX_EXPRESSION_LENGTH = 1_024;
/** One transaction of at most 200 changes assigns a task, and it can release, remove and create a record for each of these mounts. */
const MAX_DATA_MOUNTS = 64;
/** The smallest limits that an engine can apply. Swarm's own checks allow smaller ones. */
const MIN_MEMORY_LIMIT_BYTES = 6 * 1024 * 1024;
const MIN_CPU_LIMIT_NANOS = 10_000_000;
/** The kernel's limits. */
const MAX_HOSTNAME_LENGTH = 64;
const MAX_OOM_SCORE_ADJ = 1000;

/** In `ContainerSpec.Hosts`, this name stands for an address of the task's node. */
export const HOST_GATEWAY = 'host-gateway';

/**
 * Deliberately rejects specs that Swarm accepts although their tasks could never run or would not behave as specified.
 * Otherwise the tasks would be rejected repeatedly, with the error appearing far from the mistake.
 */
export function checkFeasible(spec: ServiceSpec): void {
  const replicas = spec.Mode?.Replicated?.Replicas ?? 0;
  if (replicas > MAX_REPLICAS) rejectSpec(`a service may have at most ${MAX_REPLICAS} replicas, not ${replicas}`);
  const completions = spec.Mode?.ReplicatedJob?.TotalCompletions ?? 0;
  if (completions > MAX_REPLICAS) rejectSpec(`a job may have at most ${MAX_REPLICAS} completions, not ${completions}`);
  for (const { TargetPort = 0, PublishedPort = 0 } of spec.EndpointSpec?.Ports ?? []) {
    if (TargetPort === 0) rejectSpec('EndpointSpec: a port needs a TargetPort');
    if (TargetPort > MAX_PORT) rejectSpec(`EndpointSpec: target port ${TargetPort} is above ${MAX_PORT}`);
    if (PublishedPort > MAX_PORT) rejectSpec(`EndpointSpec: published port ${PublishedPort} is above ${MAX_PORT}`);
  }
  const task = spec.TaskTemplate ?? {};
  checkListSizes(spec);
  checkDataMounts(spec);
  checkRollback(spec);
  checkResources(task.Resources ?? {});
  checkLogDriver(task.LogDriver ?? {});
  if (task.NetworkAttachmentSpec !== undefined) rejectSpec('TaskSpec: a service cannot have a NetworkAttachmentSpec');
  if (task.ContainerSpec !== undefined) checkContainer(task.ContainerSpec);
  checkVolumeTemplates(spec);
}

/** Applies the rules for volumes to the names that their templates yield, as far as those are known without a node. */
function checkVolumeTemplates(spec: ServiceSpec): void {
  const problem = mountsProblem(sampleMounts(spec).filter(({ Type }) => Type === 'volume'));
  if (problem !== undefined) rejectSpec(`ContainerSpec: ${problem}`);
}

/** The options of other drivers, and of the node's default driver, are left for the node to check. */
function checkLogDriver({ Name, Options = {} }: NonNullable<TaskSpec['LogDriver']>): void {
  const problem = Name === 'json-file' || Name === 'local' ? logOptionsProblem(Name, Options) : undefined;
  if (problem !== undefined) rejectSpec(`TaskSpec: ${problem}`);
}

function checkListSizes(spec: ServiceSpec): void {
  const { Placement: { Constraints = [], Preferences = [], Platforms = [] } = {}, Resources } = spec.TaskTemplate ?? {};
  const lists = {
    'placement constraints': Constraints,
    'placement preferences': Preferences,
    platforms: Platforms,
    'generic resources': Resources?.Reservations?.GenericResources ?? [],
    networks: taskNetworks(spec),
    'network aliases': [...new Set(taskNetworks(spec).flatMap(({ Aliases = [] }) => Aliases))],
    mounts: spec.TaskTemplate?.ContainerSpec?.Mounts ?? [],
    'name servers': spec.TaskTemplate?.ContainerSpec?.DNSConfig?.Nameservers ?? [],
  };
  for (const [what, { length }] of Object.entries(lists)) {
    if (length > MAX_LIST_ENTRIES) rejectSpec(`a service may have at most ${MAX_LIST_ENTRIES} ${what}, not ${length}`);
  }
  const expressions = [...Constraints, ...Preferences.map(({ Spread }) => Spread?.SpreadDescriptor ?? '')];
  if (expressions.some(({ length }) => length > MAX_EXPRESSION_LENGTH))
    rejectSpec(`a placement constraint or preference may have at most ${MAX_EXPRESSION_LENGTH} characters`);
}

function checkDataMounts(spec: ServiceSpec): void {
  const count = new Set(dataMounts(spec).map(({ Source }) => Source)).size;
  if (count > MAX_DATA_MOUNTS)
    rejectSpec(
      `a service may write to at most ${MAX_DATA_MOUNTS} volumes and host paths, not ${count}: make some read-only, or list them in the label ruche.volume.ignore`,
    );
}

function rejectSpec(reason: string): never {
  throw modelError('spec-unusable', { reason });
}

function checkRollback({ RollbackConfig: config = {} }: ServiceSpec): void {
  if ((config.Delay ?? 0) < 0) rejectSpec('TaskSpec: rollback-delay cannot be negative');
  if ((config.Monitor ?? 0) < 0) rejectSpec('TaskSpec: rollback-monitor cannot be negative');
  const ratio = config.MaxFailureRatio ?? 0;
  if (ratio < 0 || ratio > 1) rejectSpec('TaskSpec: rollback-maxfailureratio cannot be less than 0 or bigger than 1');
}

function checkResources({ Limits = {}, Reservations = {} }: ResourceRequirements): void {
  const { MemoryBytes = MIN_MEMORY_LIMIT_BYTES, NanoCPUs = MIN_CPU_LIMIT_NANOS } = Limits;
  if (MemoryBytes < MIN_MEMORY_LIMIT_BYTES) rejectSpec('TaskSpec: a memory limit must be at least 6MiB');
  if (NanoCPUs < MIN_CPU_LIMIT_NANOS) rejectSpec('TaskSpec: a CPU limit must be at least 0.01');
  if ((Limits.Pids ?? 0) < -1) rejectSpec(`TaskSpec: invalid pids limit ${Limits.Pids}: use -1 for no limit`);
  for (const { NamedResourceSpec, DiscreteResourceSpec } of Reservations.GenericResources ?? []) {
    if (NamedResourceSpec === undefined && DiscreteResourceSpec === undefined) {
      rejectSpec('TaskSpec: a generic resource must be named or discrete');
    }
    if (NamedResourceSpec !== undefined)
      rejectSpec('TaskSpec: generic resources must be reserved by count, not by name');
    if ((DiscreteResourceSpec?.Kind ?? '') === '') rejectSpec('TaskSpec: a generic resource needs a Kind');
    if (DiscreteResourceSpec?.Kind?.startsWith(CDI_RESOURCE_PREFIX))
      rejectSpec('TaskSpec: reserve CDI devices with the container label ruche.container.gpus');
    if ((DiscreteResourceSpec?.Value ?? 0) < 0) rejectSpec('TaskSpec: a generic resource cannot be negative');
  }
}

const signals = new Set(
  (
    'ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT SEGV STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU ' +
    'URG USR1 USR2 VTALRM WINCH XCPU XFSZ'
  ).split(' '),
);

/** The Linux capabilities from capabilities(7), without the `CAP_` prefix. */
const capabilities = new Set(
  (
    'ALL AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID ' +
    'IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN NET_BIND_SERVICE NET_BROADCAST NET_RAW ' +
    'PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO ' +
    'SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM'
  ).split(' '),
);

const ulimits = new Set(
  'core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack'.split(' '),
);

function checkContainer(container: ContainerSpec): void {
  checkHealthcheck(container.Healthcheck ?? {});
  const problem =
    mountsProblem(container.Mounts ?? []) ?? processProblem(container) ?? privilegesProblem(container.Privileges ?? {});
  if (problem !== undefined) rejectSpec(`ContainerSpec: ${problem}`);
  for (const entry of container.Hosts ?? []) checkHostEntry(entry);
  for (const { Runtime, ConfigName } of container.Configs ?? []) {
    if (Runtime !== undefined && container.Privileges?.CredentialSpec === undefined)
      rejectSpec(`ContainerSpec: config ${ConfigName} needs a File, because only credential specs use Runtime`);
  }
  const signal = container.StopSignal ?? '';
  if (signal !== '' && !isSignal(signal)) rejectSpec(`ContainerSpec: invalid stop signal ${signal}`);
  checkCapabilities(container);
  checkUlimits(container);
  if (container.Isolation !== undefined)
    rejectSpec(`ContainerSpec: isolation ${container.Isolation} is only supported on Windows`);
  for (const address of container.DNSConfig?.Nameservers ?? []) {
    if (parseAddress(address) === undefined) rejectSpec(`ContainerSpec: name server ${address} is not an IP address`);
  }
  for (const key of Object.keys(container.Sysctls ?? {})) {
    if (!isNamespacedSysctl(key)) {
      rejectSpec(`ContainerSpec: sysctl ${key} is not namespaced and cannot be set in a container`);
    }
  }
}

function checkCapabilities(container: ContainerSpec): void {
  for (const name of [...(container.CapabilityAdd ?? []), ...(container.CapabilityDrop ?? [])]) {
    if (!capabilities.has(name.toUpperCase().replace(/^CAP_/, '')))
      rejectSpec(`ContainerSpec: unknown capability ${name}`);
  }
}

function checkUlimits(container: ContainerSpec): void {
  for (const { Name: name = '', Soft = 0, Hard = 0 } of container.Ulimits ?? []) {
    if (!ulimits.has(name)) rejectSpec(`ContainerSpec: unknown ulimit ${name}`);
    const softExceedsHard = Hard !== -1 && (Soft === -1 || Soft > Hard);
    if (softExceedsHard)
      rejectSpec(`ContainerSpec: ulimit ${name}: the soft limit (${Soft}) is above the hard limit (${Hard})`);
  }
}

/** Reports whether a sysctl affects only the container's own network, IPC or UTS namespace. runc sets no others. */
export function isNamespacedSysctl(name: string): boolean {
  const namespaced =
    /^((net|fs\.mqueue)\.[\w.-]+|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced|domainname))$/;
  const dotted = name.replaceAll('/', '.');
  return namespaced.test(dotted) && !dotted.includes('..');
}

function processProblem(container: ContainerSpec): string | undefined {
  const { Env = [], Dir = '/', Hostname = '', Groups = [], OomScoreAdj = 0, StopGracePeriod = 0 } = container;
  const unnamed = Env.findIndex((entry) => entry === '' || entry.startsWith('='));
  if (unnamed >= 0) return `environment variable ${unnamed + 1} has no name: use NAME=value`;
  if (!Dir.startsWith('/')) return `the working directory ${Dir} must be an absolute path`;
  if (Hostname.length > MAX_HOSTNAME_LENGTH && !Hostname.includes('{{'))
    return `the hostname ${Hostname} is longer than ${MAX_HOSTNAME_LENGTH} characters`;
  if (Groups.includes('')) return 'a group needs a name or an ID';
  if (Math.abs(Number(OomScoreAdj)) > MAX_OOM_SCORE_ADJ)
    return `OomScoreAdj ${OomScoreAdj} must be between -${MAX_OOM_SCORE_ADJ} and ${MAX_OOM_SCORE_ADJ}`;
  return StopGracePeriod < 0 ? 'the stop grace period cannot be negative' : undefined;
}

function privilegesProblem(privileges: NonNullable<ContainerSpec['Privileges']>): string | undefined {
  const { Seccomp: { Mode, Profile } = {}, SELinuxContext: { Disable, ...labels } = {} } = privileges;
  if (Disable && Object.values(labels).some((label) => label !== ''))
    return 'SELinuxContext cannot both disable labeling and set a label';
  if (Mode !== 'custom')
    return Profile === undefined ? undefined : 'a seccomp profile requires the seccomp mode custom';
  return isSeccompProfile(Profile ?? '')
    ? undefined
    : 'the seccomp mode custom requires a JSON profile with a defaultAction';
}

function isSeccompProfile(base64: string): boolean {
  try {
    const profile: unknown = JSON.parse(atob(base64));
    return typeof profile === 'object' && profile !== null && 'defaultAction' in profile;
  } catch {
    return false;
  }
}

/** Splits an entry of `ContainerSpec.Hosts`, which has the format of a line in /etc/hosts. */
export function parseHostEntry(entry: string): { readonly address: string; readonly names: readonly string[] } {
  const [address = '', ...names] = entry.trim().split(/\s+/);
  return { address: address.replace(/^\[(.*)\]$/, '$1'), names };
}

function checkHostEntry(entry: string): void {
  const { address, names } = parseHostEntry(entry);
  const isAddress = address === HOST_GATEWAY || parseAddress(address) !== undefined;
  if (!isAddress || names.length === 0 || names.some((name) => /[:=]/.test(name)))
    rejectSpec(
      `ContainerSpec: invalid host ${JSON.stringify(entry)}: use an IP address or ${HOST_GATEWAY}, and a name`,
    );
}

/** Docker accepts a health check of an unknown type but never runs it. A check without a command would always fail. */
function checkHealthcheck({ Test: [kind, ...command] = [] }: Healthcheck): void {
  if (kind === undefined || kind === 'NONE') return;
  if (kind !== 'CMD' && kind !== 'CMD-SHELL')
    rejectSpec(`ContainerSpec: unknown health check type ${JSON.stringify(kind)}: use CMD, CMD-SHELL or NONE`);
  if (command.length === 0) rejectSpec(`ContainerSpec: a health check of type ${kind} needs a command`);
}

function isSignal(name: string): boolean {
  if (/^\d+$/.test(name)) return Number(name) >= 1 && Number(name) <= 64;
  const shortName = name.toUpperCase().replace(/^SIG/, '');
  return signals.has(shortName) || /^RT(MIN(\+([1-9]|1[0-5]))?|MAX(-([1-9]|1[0-4]))?)$/.test(shortName);
}
