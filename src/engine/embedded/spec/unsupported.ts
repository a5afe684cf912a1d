import type { ContainerCreate, HostConfig } from '../../port/container.ts';
import { embeddedError } from '../errors.ts';

/** Fields of `HostConfig` that are built. */
const built = new Set([
  'NetworkMode',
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
  // The client's own: the size of its first terminal, the file that it writes the id to.
  'ConsoleSize',
  'ContainerIDFile',
]);

/** Values that ask for what is so anyway. */
const idleValues: Readonly<Record<string, readonly unknown[]>> = {
  IpcMode: ['private', 'shareable'],
  CgroupnsMode: ['host', 'private'],
  Runtime: ['runc'],
  Isolation: ['default', 'process'],
  RestartPolicy: ['no'],
  VolumeDriver: ['local'],
};

/** What users of the CLI call a field; of others the name says it all. */
const options: Readonly<Record<string, string>> = {
  'HostConfig.Annotations': '--annotation',
  'HostConfig.BlkioDeviceReadBps': '--device-read-bps',
  'HostConfig.BlkioDeviceReadIOps': '--device-read-iops',
  'HostConfig.BlkioDeviceWriteBps': '--device-write-bps',
  'HostConfig.BlkioDeviceWriteIOps': '--device-write-iops',
  'HostConfig.BlkioWeight': '--blkio-weight',
  'HostConfig.BlkioWeightDevice': '--blkio-weight-device',
  'HostConfig.CgroupParent': '--cgroup-parent',
  'HostConfig.CgroupnsMode': '--cgroupns',
  'HostConfig.CpuPeriod': '--cpu-period',
  'HostConfig.CpuQuota': '--cpu-quota',
  'HostConfig.CpuRealtimePeriod': '--cpu-rt-period',
  'HostConfig.CpuRealtimeRuntime': '--cpu-rt-runtime',
  'HostConfig.CpuShares': '--cpu-shares',
  'HostConfig.CpusetCpus': '--cpuset-cpus',
  'HostConfig.CpusetMems': '--cpuset-mems',
  'HostConfig.DeviceCgroupRules': '--device-cgroup-rule',
  'HostConfig.DeviceRequests': '--gpus',
  'HostConfig.Devices': '--device',
  'HostConfig.IpcMode': '--ipc',
  'HostConfig.Isolation': '--isolation',
  'HostConfig.Links': '--link',
  'HostConfig.LogConfig.Type': '--log-driver',
  'HostConfig.MaskedPaths': '--security-opt systempaths',
  'HostConfig.MemoryReservation': '--memory-reservation',
  'HostConfig.NetworkMode': '--network',
  'HostConfig.OomKillDisable': '--oom-kill-disable',
  'HostConfig.PidMode': '--pid',
  'HostConfig.PortBindings': '--publish',
  'HostConfig.Privileged': '--privileged',
  'HostConfig.PublishAllPorts': '--publish-all',
  'HostConfig.ReadonlyPaths': '--security-opt systempaths',
  'HostConfig.RestartPolicy': '--restart',
  'HostConfig.Runtime': '--runtime',
  'HostConfig.ShmSize': '--shm-size',
  'HostConfig.StorageOpt': '--storage-opt',
  'HostConfig.UTSMode': '--uts',
  'HostConfig.UsernsMode': '--userns',
  'HostConfig.VolumeDriver': '--volume-driver',
  'HostConfig.VolumesFrom': '--volumes-from',
  'NetworkingConfig.Aliases': '--network-alias',
  'NetworkingConfig.DriverOpts': '--network driver-opt',
  'NetworkingConfig.IPAMConfig': '--ip',
  'NetworkingConfig.Links': '--link',
  'NetworkingConfig.MacAddress': '--mac-address',
  MacAddress: '--mac-address',
};

/** An empty list of these takes Docker's own away, as `--security-opt systempaths=unconfined` asks. */
const lists: readonly string[] = ['MaskedPaths', 'ReadonlyPaths'];

function isNothing(value: unknown): boolean {
  if (value === undefined || value === null || value === '' || value === 0 || value === false) return true;
  if (Array.isArray(value)) return value.length === 0;
  return typeof value === 'object' && Object.values(value).every(isNothing);
}

/** A field as people know it: its option, with the value where that is one word, and where it stands in the API. */
export function refuseField(field: string, value: unknown): never {
  const word = typeof value === 'string' || typeof value === 'number' ? ` ${value}` : '';
  const option = options[field];
  throw embeddedError('container-field-not-built', {
    field: option === undefined ? `${field}${word}` : `${option}${word} (${field})`,
  });
}

/** Refuses by name every wish that the engine would otherwise ignore. */
export function refuseUnbuilt(create: ContainerCreate, hasNamespace: boolean): void {
  if (!isNothing(create.MacAddress)) refuseField('MacAddress', create.MacAddress);
  refuseHostConfig(create.HostConfig ?? {}, hasNamespace);
  for (const endpoint of Object.values(create.NetworkingConfig?.EndpointsConfig ?? {})) {
    for (const [field, value] of Object.entries(endpoint ?? {}))
      if (!isNothing(value)) refuseField(`NetworkingConfig.${field}`, value);
  }
}

function refuseHostConfig(config: HostConfig, hasNamespace: boolean): void {
  const restart = config.RestartPolicy?.Name ?? '';
  if (config.AutoRemove === true && !['', 'no'].includes(restart))
    throw embeddedError('container-auto-remove-restarts');
  for (const [field, value] of Object.entries(config)) {
    // Who made the namespace leads the ports there.
    if (hasNamespace && field === 'PortBindings') continue;
    const asked: unknown = field === 'RestartPolicy' ? config.RestartPolicy?.Name : value;
    const asksForNothing = lists.includes(field) ? asked === null || asked === undefined : isNothing(asked);
    if (built.has(field) || asksForNothing || idleValues[field]?.includes(asked)) continue;
    refuseField(`HostConfig.${field}`, asked);
  }
  const mode = config.NetworkMode ?? '';
  if (!hasNamespace && !['', 'default', 'none', 'host'].includes(mode)) refuseField('HostConfig.NetworkMode', mode);
  const driver = config.LogConfig?.Type ?? '';
  if (!['', 'json-file', 'none'].includes(driver)) refuseField('HostConfig.LogConfig.Type', driver);
}
