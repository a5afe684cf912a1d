import { LOG_DRIVERS } from '../../../model/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';

/** The `HostConfig` fields that the engine supports. */
const supportedFields = new Set([
  'NetworkMode',
  'PortBindings',
  'PublishAllPorts',
  'Memory',
  'MemorySwap',
  'MemorySwappiness',
  'NanoCpus',
  'PidsLimit',
  'Ulimits',
  'CapAdd',
  'CapDrop',
  'GroupAdd',
  'SecurityOpt',
  'ReadonlyRootfs',
  'Init',
  'Sysctls',
  'ExtraHosts',
  'Dns',
  'DnsSearch',
  'DnsOptions',
  'Mounts',
  'Binds',
  'Tmpfs',
  'OomScoreAdj',
  'LogConfig',
  'AutoRemove',
  'CpuPeriod',
  'CpuQuota',
  'CpuShares',
  'CpusetCpus',
  'CpusetMems',
  'MemoryReservation',
  'ShmSize',
  'Devices',
  'DeviceCgroupRules',
  'MaskedPaths',
  'ReadonlyPaths',
  'Privileged',
  'PidMode',
  'UTSMode',
  'VolumesFrom',
  'VolumeDriver',
  'RestartPolicy',
  // These concern only the client: its initial terminal size and the file to which it writes the container ID.
  'ConsoleSize',
  'ContainerIDFile',
]);

/** The accepted values of the other fields. Most of them match what the engine does anyway. */
const acceptedValues: Readonly<Record<string, readonly unknown[]>> = {
  IpcMode: ['private', 'shareable', 'host', 'none'],
  CgroupnsMode: ['host', 'private'],
  UsernsMode: ['host'],
  Runtime: ['runc'],
  Isolation: ['default', 'process'],
};

/** The CLI flag for each field, for error messages. Fields without an entry are reported by their API name. */
export const cliFlags: Readonly<Record<string, string>> = {
  'HostConfig.Annotations': '--annotation',
  'HostConfig.BlkioDeviceReadBps': '--device-read-bps',
  'HostConfig.BlkioDeviceReadIOps': '--device-read-iops',
  'HostConfig.BlkioDeviceWriteBps': '--device-write-bps',
  'HostConfig.BlkioDeviceWriteIOps': '--device-write-iops',
  'HostConfig.BlkioWeight': '--blkio-weight',
  'HostConfig.BlkioWeightDevice': '--blkio-weight-device',
  'HostConfig.CgroupParent': '--cgroup-parent',
  'HostConfig.CgroupnsMode': '--cgroupns',
  'HostConfig.CpuRealtimePeriod': '--cpu-rt-period',
  'HostConfig.CpuRealtimeRuntime': '--cpu-rt-runtime',
  'HostConfig.DeviceRequests': '--gpus',
  'HostConfig.IpcMode': '--ipc',
  'HostConfig.Isolation': '--isolation',
  'HostConfig.Links': '--link',
  'HostConfig.LogConfig.Type': '--log-driver',
  'HostConfig.NetworkMode': '--network',
  'HostConfig.OomKillDisable': '--oom-kill-disable',
  'HostConfig.Runtime': '--runtime',
  'HostConfig.StorageOpt': '--storage-opt',
  'HostConfig.UsernsMode': '--userns',
  'NetworkingConfig.DriverOpts': '--network driver-opt',
  'NetworkingConfig.LinkLocalIPs': '--link-local-ip',
  'NetworkingConfig.Links': '--link',
};

/** Reports whether a request field is missing or has Go's zero value, which clients send for unset options. */
export function isZeroValue(value: unknown): boolean {
  if (value === undefined || value === null || value === '' || value === 0 || value === false) return true;
  if (Array.isArray(value)) return value.length === 0;
  return typeof value === 'object' && Object.values(value).every(isZeroValue);
}

/** Throws the error for an unsupported field, with its CLI flag, its value if that is a scalar, and its API name. */
export function rejectField(field: string, value: unknown): never {
  const valueSuffix = typeof value === 'string' || typeof value === 'number' ? ` ${value}` : '';
  const flag = cliFlags[field];
  throw embeddedError('container-field-unsupported', {
    field: flag === undefined ? `${field}${valueSuffix}` : `${flag}${valueSuffix} (${field})`,
  });
}

/** Rejects every setting that the engine would otherwise silently ignore, and names it in the error. */
export function rejectUnsupported({ HostConfig: config = {} }: ContainerCreate): void {
  for (const [field, requested] of Object.entries(config)) {
    if (supportedFields.has(field) || isZeroValue(requested) || acceptedValues[field]?.includes(requested)) continue;
    rejectField(`HostConfig.${field}`, requested);
  }
  const driver = config.LogConfig?.Type ?? '';
  if (!['', 'none', ...LOG_DRIVERS].includes(driver)) rejectField('HostConfig.LogConfig.Type', driver);
}
