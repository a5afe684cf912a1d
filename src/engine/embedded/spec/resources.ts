import { isNamespacedSysctl } from '../../../model/index.ts';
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

export interface ResourceHost {
  readonly cpus: number;
  readonly cgroupVersion: 1 | 2;
  readonly canLimitSwap: boolean;
}

/** Converts resource limits to the OCI format. As in Docker, the default swap allowance equals the memory limit. */
export function resolveResources(config: HostConfig, host: ResourceHost): OciResources {
  const limit = Number(config.Memory ?? 0);
  const swap = Number(config.MemorySwap ?? 0);
  const swappiness = config.MemorySwappiness === undefined ? -1 : Number(config.MemorySwappiness);
  const nanoCpus = Number(config.NanoCpus ?? 0);
  const pids = Number(config.PidsLimit ?? 0);
  const reject = (reason: string): never => {
    throw embeddedError('container-resources-invalid', { reason });
  };
  if (limit !== 0 && limit < MIN_MEMORY_BYTES) reject('Minimum memory limit allowed is 6MB');
  if (swap > 0 && limit === 0) reject('You should always set the Memory limit when using Memoryswap limit, see usage');
  if (swap > 0 && swap < limit) reject('Minimum memoryswap limit should be larger than memory limit, see usage');
  if (swappiness < -1 || swappiness > 100)
    reject(`Invalid value: ${swappiness}, valid memory swappiness range is 0-100`);
  if (nanoCpus < 0 || nanoCpus > host.cpus * NANO)
    reject(`range of CPUs is from 0.01 to ${host.cpus}.00, as there are only ${host.cpus} CPUs available`);
  const memory = {
    ...(limit > 0 ? { limit } : {}),
    ...(limit > 0 && host.canLimitSwap ? { swap: swap === 0 ? limit * 2 : swap } : {}),
    // cgroup v2 has no per-cgroup swappiness, so the host's setting applies.
    ...(swappiness >= 0 && host.cgroupVersion === 1 ? { swappiness } : {}),
  };
  return {
    devices: deviceRules,
    ...(Object.keys(memory).length > 0 ? { memory } : {}),
    ...(nanoCpus > 0
      ? {
          cpu: {
            period: CPU_PERIOD_US,
            quota: Math.max(MIN_CPU_QUOTA_US, Math.round((nanoCpus / NANO) * CPU_PERIOD_US)),
          },
        }
      : {}),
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
