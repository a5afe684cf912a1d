import { modelError } from '../errors.ts';
import { parseAddress } from '../network/address.ts';
import type { ContainerSpec, Healthcheck, ResourceRequirements } from './container-spec.ts';
import type { ServiceSpec } from './service-spec.ts';

const MAX_PORT = 65_535;
/**
 * The limit on the replicas of a service, and on the completions of a job, whose tasks are all retained. It is ten
 * times the size that the `scale` benchmark measures. Without it, a typo could exhaust the memory of all managers.
 */
const MAX_REPLICAS = 100_000;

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
  checkRollback(spec);
  checkResources(task.Resources ?? {});
  if (task.ContainerSpec !== undefined) checkContainer(task.ContainerSpec);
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
  if ((Limits.Pids ?? 0) < -1) rejectSpec(`TaskSpec: invalid pids limit ${Limits.Pids}: use 0 or -1 for no limit`);
  for (const { NamedResourceSpec, DiscreteResourceSpec } of Reservations.GenericResources ?? []) {
    if (NamedResourceSpec === undefined && DiscreteResourceSpec === undefined) {
      rejectSpec('TaskSpec: a generic resource must be named or discrete');
    }
    if (NamedResourceSpec !== undefined)
      rejectSpec('TaskSpec: generic resources must be reserved by count, not by name');
    if ((DiscreteResourceSpec?.Kind ?? '') === '') rejectSpec('TaskSpec: a generic resource needs a Kind');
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
  for (const { Target: target = '', Type: type } of container.Mounts ?? []) {
    if (target === '') rejectSpec('ContainerSpec: a mount needs a Target');
    const isLiteralPath = type !== 'npipe' && !target.includes('{{');
    if (isLiteralPath && !target.startsWith('/'))
      rejectSpec(`ContainerSpec: mount target ${target} must be an absolute path`);
    if (isLiteralPath && /^\/+$/.test(target)) rejectSpec("ContainerSpec: a mount can't have the target /");
  }
  const signal = container.StopSignal ?? '';
  if (signal !== '' && !isSignal(signal)) rejectSpec(`ContainerSpec: invalid stop signal ${signal}`);
  for (const name of [...(container.CapabilityAdd ?? []), ...(container.CapabilityDrop ?? [])]) {
    if (!capabilities.has(name.toUpperCase().replace(/^CAP_/, '')))
      rejectSpec(`ContainerSpec: unknown capability ${name}`);
  }
  for (const { Name: name = '', Soft = 0, Hard = 0 } of container.Ulimits ?? []) {
    if (!ulimits.has(name)) rejectSpec(`ContainerSpec: unknown ulimit ${name}`);
    const softExceedsHard = Hard !== -1 && (Soft === -1 || Soft > Hard);
    if (softExceedsHard)
      rejectSpec(`ContainerSpec: ulimit ${name}: the soft limit (${Soft}) is above the hard limit (${Hard})`);
  }
  if (container.Isolation !== undefined)
    rejectSpec(`ContainerSpec: isolation ${container.Isolation} is only supported on Windows`);
  for (const address of container.DNSConfig?.Nameservers ?? []) {
    if (parseAddress(address) === undefined) rejectSpec(`ContainerSpec: name server ${address} is not an IP address`);
  }
  for (const key of Object.keys(container.Sysctls ?? {})) {
    if (!/^(net|fs\.mqueue|kernel\.(shm|msg|sem|domainname))[._/a-z0-9-]*$/i.test(key)) {
      rejectSpec(`ContainerSpec: sysctl ${key} is not namespaced and cannot be set in a container`);
    }
  }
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
  return signals.has(shortName) || /^RTM(IN|AX)([+-]\d{1,2})?$/.test(shortName);
}
