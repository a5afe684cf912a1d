import { isNamespacedSysctl, parseDeviceCgroupRule } from '../../../model/index.ts';
import type { HostConfig } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';
import { deviceRules } from '../security/paths.ts';
import type { OciResources } from './oci.ts';

/** Docker's minimum memory limit. A process cannot start with less. */
const MIN_MEMORY_BYTES = 6 * 1_048_576;
/** The CPU scheduling period in microseconds, which is the default of both the kernel and Docker. */
const CPU_PERIOD_US = 100_000;
const NANO = 1_000_000_000;
/** The smallest CPU quota that the kernel accepts. */
const MIN_CPU_QUOTA_US = 1_000;
const MAX_CPU_PERIOD_US = 1_000_000;
/** The range of `cpu.shares` in the kernel. */
const MIN_CPU_SHARES = 2;
const MAX_CPU_SHARES = 262_144;

export interface ResourceHost {
  readonly cpus: number;
  readonly cgroupVersion: 1 | 2;
  readonly canLimitSwap: boolean;
}

function reject(reason: string): never {
  throw embeddedError('container-resources-invalid', { reason });
}

function checkCpuset(name: 'cpus' | 'mems', list: string): void {
  if (list !== '' && !/^\d+(-\d+)?(,\d+(-\d+)?)*$/.test(list))
    reject(`Invalid value ${list} for cpuset ${name}: use a list such as 0-2,4`);
}

function resolveCpu(config: HostConfig, host: ResourceHost): NonNullable<OciResources['cpu']> {
  const nanoCpus = Number(config.NanoCpus ?? 0);
  const period = Number(config.CpuPeriod ?? 0);
  const quota = Number(config.CpuQuota ?? 0);
  const shares = Number(config.CpuShares ?? 0);
  const { CpusetCpus: cpus = '', CpusetMems: mems = '' } = config;
  if (nanoCpus < 0 || nanoCpus > host.cpus * NANO)
    reject(`range of CPUs is from 0.01 to ${host.cpus}.00, as there are only ${host.cpus} CPUs available`);
  if (nanoCpus > 0 && (period !== 0 || quota !== 0))
    reject('conflicting options: --cpus cannot be combined with --cpu-period or --cpu-quota');
  if (period !== 0 && (period < MIN_CPU_QUOTA_US || period > MAX_CPU_PERIOD_US))
    reject(`the CPU period must be between ${MIN_CPU_QUOTA_US} and ${MAX_CPU_PERIOD_US} microseconds`);
  if (quota !== 0 && quota !== -1 && quota < MIN_CPU_QUOTA_US)
    reject(`the CPU quota must be at least ${MIN_CPU_QUOTA_US} microseconds, or -1 for no limit`);
  if (shares !== 0 && (shares < MIN_CPU_SHARES || shares > MAX_CPU_SHARES))
    reject(`CPU shares must be between ${MIN_CPU_SHARES} and ${MAX_CPU_SHARES}`);
  checkCpuset('cpus', cpus);
  checkCpuset('mems', mems);
  return {
    ...(nanoCpus > 0 && {
      period: CPU_PERIOD_US,
      quota: Math.max(MIN_CPU_QUOTA_US, Math.round((nanoCpus / NANO) * CPU_PERIOD_US)),
    }),
    ...(period !== 0 && { period }),
    ...(quota !== 0 && { quota }),
    ...(shares !== 0 && { shares }),
    ...(cpus !== '' && { cpus }),
    ...(mems !== '' && { mems }),
  };
}

function allowDevices(text: string): object {
  const rule = parseDeviceCgroupRule(text) ?? reject(`invalid device cgroup rule format: '${text}'`);
  return { allow: true, ...rule };
}

function resolveMemory(config: HostConfig, host: ResourceHost): NonNullable<OciResources['memory']> {
  const limit = Number(config.Memory ?? 0);
  const swap = Number(config.MemorySwap ?? 0);
  const swappiness = config.MemorySwappiness === undefined ? -1 : Number(config.MemorySwappiness);
  const reservation = Number(config.MemoryReservation ?? 0);
  if (limit !== 0 && limit < MIN_MEMORY_BYTES) reject('Minimum memory limit allowed is 6MB');
  if (swap > 0 && limit === 0) reject('You should always set the Memory limit when using Memoryswap limit, see usage');
  if (swap > 0 && swap < limit) reject('Minimum memoryswap limit should be larger than memory limit, see usage');
  if (swappiness < -1 || swappiness > 100)
    reject(`Invalid value: ${swappiness}, valid memory swappiness range is 0-100`);
  if (reservation !== 0 && reservation < MIN_MEMORY_BYTES) reject('Minimum memory reservation allowed is 6MB');
  if (limit > 0 && limit < reservation)
    reject('Minimum memory limit can not be less than memory reservation limit, see usage');
  return {
    ...(limit > 0 ? { limit } : {}),
    ...(reservation > 0 ? { reservation } : {}),
    ...(limit > 0 && host.canLimitSwap ? { swap: swap === 0 ? limit * 2 : swap } : {}),
    // cgroup v2 has no per-cgroup swappiness, so the host's setting applies.
    ...(swappiness >= 0 && host.cgroupVersion === 1 ? { swappiness } : {}),
  };
}

/** Converts resource limits to the OCI format. As in Docker, the default swap allowance equals the memory limit. */
export function resolveResources(config: HostConfig, host: ResourceHost): OciResources {
  const memory = resolveMemory(config, host);
  if (Number(config.ShmSize ?? 0) < 0) reject('SHM size can not be less than 0');
  const cpu = resolveCpu(config, host);
  const pids = Number(config.PidsLimit ?? 0);
  return {
    devices: [...deviceRules, ...(config.DeviceCgroupRules ?? []).map(allowDevices)],
    ...(Object.keys(memory).length > 0 ? { memory } : {}),
    ...(Object.keys(cpu).length > 0 ? { cpu } : {}),
    ...(pids > 0 ? { pids: { limit: pids } } : {}),
  };
}

/** Docker's defaults for a private network namespace, which let any user bind low ports and use ping. */
const networkDefaults = {
  'net.ipv4.ip_unprivileged_port_start': '0',
  'net.ipv4.ping_group_range': '0 2147483647',
} as const;

/** Returns a container's sysctls including the defaults. Rejects any sysctl that would affect the host. */
export function resolveSysctls(
  requested: Readonly<Record<string, string>>,
  hasOwnNetwork: boolean,
): Readonly<Record<string, string>> {
  for (const name of Object.keys(requested)) {
    if (!isNamespacedSysctl(name) || (name.startsWith('net') && !hasOwnNetwork))
      throw embeddedError('container-sysctl-invalid', { name });
  }
  return { ...(hasOwnNetwork ? networkDefaults : {}), ...requested };
}
