import type { HostConfig } from '../../engine/index.ts';
import { type ContainerSpec, containerLabelValue } from '../../model/index.ts';
import { optionalField } from './optional-fields.ts';

/** Applies the `ruche.container.*` labels to a HostConfig. Ports and GPUs are added later, when they are known. */
export function withContainerOptions(config: HostConfig, spec: ContainerSpec): HostConfig {
  const devices = containerLabelValue(spec, 'ruche.container.devices')?.map(({ source, target, permissions }) => ({
    PathOnHost: source,
    PathInContainer: target,
    CgroupPermissions: permissions,
  }));
  const pid = containerLabelValue(spec, 'ruche.container.pid');
  const ipc = containerLabelValue(spec, 'ruche.container.ipc');
  const security = containerLabelValue(spec, 'ruche.container.security-opt') ?? [];
  const profiles = security.flatMap((option) => (option.kind === 'apparmor' ? [`apparmor=${option.profile}`] : []));
  return {
    ...config,
    ...(containerLabelValue(spec, 'ruche.container.privileged') && { Privileged: true }),
    ...optionalField('Devices', devices),
    ...optionalField('DeviceCgroupRules', containerLabelValue(spec, 'ruche.container.device-cgroup-rules')),
    ...(pid !== 'private' && { PidMode: pid }),
    ...(ipc !== 'private' && { IpcMode: ipc }),
    ...optionalField('ShmSize', containerLabelValue(spec, 'ruche.container.shm-size')),
    ...optionalField('CpusetCpus', containerLabelValue(spec, 'ruche.container.cpuset-cpus')),
    ...optionalField('CpusetMems', containerLabelValue(spec, 'ruche.container.cpuset-mems')),
    ...optionalField('MemorySwap', containerLabelValue(spec, 'ruche.container.memory-swap')),
    ...optionalField('MemorySwappiness', containerLabelValue(spec, 'ruche.container.memory-swappiness')),
    ...(profiles.length > 0 && { SecurityOpt: [...(config.SecurityOpt ?? []), ...profiles] }),
    // The Engine API has no `systempaths` option. The docker CLI sends these empty lists for it too.
    ...(security.some(({ kind }) => kind === 'systempaths') && { MaskedPaths: [], ReadonlyPaths: [] }),
  };
}
