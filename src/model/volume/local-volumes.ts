import { parseBackupInterval } from '../labels/backup-labels.ts';
import { labelValue } from '../labels/lookup.ts';
import { OFF } from '../labels/rule.ts';
import type { VolumeAffinity } from '../labels/value-types.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec, TaskSpec } from '../spec/service-spec.ts';
import { isHostPath } from '../wording/index.ts';

/** File system types of the `local` volume driver whose data is on another machine. */
const NETWORK_TYPES: ReadonlySet<string> = new Set(['nfs', 'nfs4', 'cifs', 'smb3', 'ceph', 'glusterfs']);

/** Matches a templated volume name that differs for every task, so that no replacement can reuse the volume. */
const PER_TASK_NAME = /\{\{[^{}]*\.Task\.(ID|Name)\b/;

/** A deployment gives this label to the read-only mount of a volume that needs a standby, if no service writes to it. */
export const COPIED_VOLUME_LABEL = 'ruche.volume.copied';

const none: readonly Mount[] = [];

/**
 * Returns the mounts through which a task writes data that stays on its node, and that its replacement would mount
 * again: writable, named volumes of the `local` driver. Their names may contain templates.
 */
export function localVolumeMounts(spec: TaskSpec | undefined): readonly Mount[] {
  return spec?.ContainerSpec?.Mounts?.filter(isLocalVolume) ?? none;
}

/** Returns the targets of the writable mounts that a backup of the files leaves out, such as host paths and network volumes. */
export function targetsWithoutBackup(spec: TaskSpec | undefined): readonly string[] {
  return (spec?.ContainerSpec?.Mounts ?? [])
    .filter((mount) => mount.Type !== 'tmpfs' && mount.ReadOnly !== true && !isLocalVolume(mount))
    .map(({ Target = '' }) => Target);
}

/** Reports whether a mount makes its source the data of its service, which is recorded, moved and copied with it. */
export function countsAsWritable({ ReadOnly, VolumeOptions }: Mount): boolean {
  return ReadOnly !== true || VolumeOptions?.Labels?.[COPIED_VOLUME_LABEL] !== undefined;
}

function isLocalVolume(mount: Mount): boolean {
  const { Type, Source = '', VolumeOptions } = mount;
  if (Type !== 'volume' || Source === '' || !countsAsWritable(mount) || PER_TASK_NAME.test(Source)) return false;
  const { Name = '', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  return isNodeLocal(Name || 'local', Options);
}

/** Reports whether a volume with this driver and these options has its own data on each node. */
export function isNodeLocal(driver: string, options: Readonly<Record<string, string>>): boolean {
  return !isNetworkStorage(driver, options) && options.type !== 'tmpfs' && !hasReadOnlyOption(options);
}

/** Reports whether other nodes can reach the data of a volume with this driver and these options. Any plugin counts. */
export function isNetworkStorage(driver: string, options: Readonly<Record<string, string>>): boolean {
  return driver !== 'local' || NETWORK_TYPES.has(options.type ?? '');
}

/** Returns the host path that has the data of a volume with this driver and these options, if they bind one. */
export function boundPathOf(driver: string, options: Readonly<Record<string, string>>): string | undefined {
  const { o = '', device = '' } = options;
  const isBound = driver === 'local' && o.split(',').some((option) => option === 'bind' || option === 'rbind');
  return isBound && isHostPath(device) ? normalPath(device) : undefined;
}

function hasReadOnlyOption({ o = '' }: Readonly<Record<string, string>>): boolean {
  return o.split(',').includes('ro');
}

/** Returns the mounts through which a service writes data to a named volume that it declares as network storage. */
export function networkVolumeMounts(spec: ServiceSpec): readonly Mount[] {
  const isNetworkVolume = ({ Type, Source = '', ReadOnly, VolumeOptions }: Mount) => {
    if (Type !== 'volume' || Source === '' || ReadOnly || PER_TASK_NAME.test(Source)) return false;
    const { Name = '', Options = {} } = VolumeOptions?.DriverConfig ?? {};
    return isNetworkStorage(Name || 'local', Options) && !hasReadOnlyOption(Options);
  };
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? none;
  return mounts.filter((mount) => isNetworkVolume(mount) && !isIgnoredMount(spec, mount));
}

/** Every node has its own version of these host paths, and of all paths below them. */
const SYSTEM_PATHS = [
  '/dev',
  '/proc',
  '/sys',
  '/run',
  '/var/run',
  '/var/log',
  '/var/lib/docker',
  '/lib/modules',
  '/usr/share/zoneinfo',
  '/tmp/.X11-unix',
  '/etc/localtime',
  '/etc/timezone',
  '/etc/hosts',
  '/etc/hostname',
  '/etc/resolv.conf',
  '/etc/machine-id',
  '/etc/os-release',
  '/etc/passwd',
  '/etc/group',
  '/etc/ssl/certs',
];

/** Removes repeated and trailing slashes and `.` from an absolute path. */
export function normalPath(path: string): string {
  const segments = path.split('/').filter((segment) => segment !== '' && segment !== '.');
  return `/${segments.join('/')}`;
}

/** Reports whether a normalized path is `directory` or lies below it. */
export function isWithinPath(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}

const SCRATCH_PATHS = ['/tmp', '/run', '/var/run', '/var/cache', '/var/log'];

/** Reports whether an anonymous volume at a path in a container is meant for temporary files. */
export function isScratchPath(path: string): boolean {
  return SCRATCH_PATHS.some((scratch) => isWithinPath(path, scratch));
}

/** Returns the innermost of the mounts whose target is a path or a directory above it. */
export function mountAbove(mounts: readonly Mount[], path: string): Mount | undefined {
  const targetOf = ({ Target = '' }: Mount) => normalPath(Target);
  const above = mounts.filter((mount) => isWithinPath(path, targetOf(mount)));
  return above.sort((a, b) => targetOf(b).length - targetOf(a).length)[0];
}

/** Reports whether two names of records have files in common: they are equal, or one is a host path below the other. */
export function isOverlappingData(a: string, b: string): boolean {
  return isWithinPath(a, b) || isWithinPath(b, a);
}

function isDataPath({ Type = 'bind', Source = '' }: Mount): boolean {
  if (Type !== 'bind' || PER_TASK_NAME.test(Source)) return false;
  const path = normalPath(Source);
  if (['/', '/tmp', '/etc'].includes(path) || /\.sock(et)?$/.test(path)) return false;
  return !SYSTEM_PATHS.some((system) => isWithinPath(path, system));
}

/** Reports whether the label `ruche.volume.ignore` lists a mount. */
export function isIgnoredMount(spec: ServiceSpec, { Source = '', Target = '' }: Mount): boolean {
  const ignored = labelValue(spec, 'ruche.volume.ignore')?.map(normalPath) ?? [];
  return [Source, Target].some((path) => isHostPath(path) && ignored.includes(normalPath(path)));
}

/**
 * Returns the mounts of a service that have volume records. If its labels require affinity, they include host paths and read-only
 * mounts. A task follows the record of a read-only mount if there is one, but it neither creates nor claims it.
 * The volumes of any other global service need records only so that a recovery finds their backups.
 */
export function recordedMounts(spec: ServiceSpec): readonly Mount[] {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts;
  if (mounts === undefined) return none;
  const isGlobal = (spec.Mode?.Global ?? spec.Mode?.GlobalJob) !== undefined;
  const isRecorded = (mount: Mount) =>
    declaredAffinityOf(spec) === 'require'
      ? isLocalVolume({ ...mount, ReadOnly: false }) || (!isGlobal && isDataPath(mount))
      : isLocalVolume(mount) && (!isGlobal || hasBackupSchedule(spec));
  return mounts.filter((mount) => isRecorded(mount) && !isIgnoredMount(spec, mount));
}

/** Returns the recorded mounts that a service writes to. */
export function dataMounts(spec: ServiceSpec): readonly Mount[] {
  return recordedMounts(spec).filter(countsAsWritable);
}

/** Returns the names of the local volumes and of the recorded host paths that a service writes to. */
export function writtenDataNames(spec: ServiceSpec): string[] {
  return [...new Set([...localVolumeMounts(spec.TaskTemplate), ...dataMounts(spec)].map(dataNameOf))];
}

/** Returns what `dataMounts` would with required affinity, which includes host paths. */
export function potentialDataMounts(spec: ServiceSpec): readonly Mount[] {
  return dataMounts({ ...spec, Labels: { ...spec.Labels, 'ruche.volume.affinity': 'require' } });
}

/** Returns the host path to which a mount writes data, directly or through a volume that is bound to it. */
export function writtenHostPathOf(spec: ServiceSpec, mount: Mount): string | undefined {
  if (mount.ReadOnly || isIgnoredMount(spec, mount)) return undefined;
  if (isDataPath(mount)) return dataNameOf(mount);
  const { Name, Options = {} } = mount.VolumeOptions?.DriverConfig ?? {};
  return boundPathOf(Name || 'local', Options);
}

/** Returns the name that the record of a mount has. */
export function dataNameOf({ Source = '' }: Mount): string {
  return isHostPath(Source) ? normalPath(Source) : Source;
}

/** Reports whether the tasks of a service can run only on the nodes that have their data. */
export function hasRequiredData(spec: ServiceSpec): boolean {
  return volumeAffinityOf(spec) === 'require' && dataMounts(spec).length > 0;
}

/** Returns how strongly the service's tasks are tied to the nodes that have their local volumes. */
export function volumeAffinityOf(spec: ServiceSpec): VolumeAffinity {
  return declaredAffinityOf(spec) ?? (keepsOnlyCopy(spec) ? 'require' : 'prefer');
}

/**
 * Returns the affinity that the labels of a service ask for. Without one, the service stays close to Swarm even if it
 * requires its volumes by default: host paths and read-only mounts do not count, and it follows no other service.
 */
export function declaredAffinityOf(spec: ServiceSpec): VolumeAffinity | undefined {
  return rebuildsVolumes(spec) || hasSnapshots(spec) ? 'require' : labelValue(spec, 'ruche.volume.affinity');
}

/** Reports whether a service writes to a local volume, and has no other replica that could have the data too. */
function keepsOnlyCopy(spec: ServiceSpec): boolean {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? none;
  return mounts.some((mount) => isLocalVolume(mount) && !isIgnoredMount(spec, mount)) && hasOneReplica(spec);
}

/** Reports whether a service or a job never has more than one replica. It may be scaled to zero. */
export function hasOneReplica({ Mode = {}, Labels }: ServiceSpec): boolean {
  const { Replicated, ReplicatedJob, Global, GlobalJob } = Mode;
  if ((Global ?? GlobalJob) !== undefined || Labels?.['ruche.autoscale.max'] !== undefined) return false;
  const replicas = Replicated?.Replicas ?? ReplicatedJob?.TotalCompletions ?? ReplicatedJob?.MaxConcurrent ?? 1;
  return replicas <= 1;
}

/** Reports whether a service's volumes belong in the pool. See docs/design/snapshots.md. */
export function hasSnapshots(spec: { readonly Labels?: ServiceSpec['Labels'] | undefined }): boolean {
  return isOn(spec.Labels?.['ruche.volume.snapshots']) || hasStandby(spec) || backupIntervalOf(spec) !== undefined;
}

/** Reports whether a service asks for a copy of its volumes on another node. See docs/design/standby.md. */
export function hasStandby(spec: { readonly Labels?: ServiceSpec['Labels'] | undefined }): boolean {
  return isOn(spec.Labels?.['ruche.volume.standby']);
}

/** Reports whether a service asks for regular backups. */
export function hasBackupSchedule(spec: { readonly Labels?: ServiceSpec['Labels'] | undefined }): boolean {
  return isOn(spec.Labels?.['ruche.backup.schedule']);
}

/** Returns the interval of a service's continuous backup in milliseconds, if it has one. */
export function backupIntervalOf(spec: { readonly Labels?: ServiceSpec['Labels'] | undefined }): number | undefined {
  return parseBackupInterval(spec.Labels?.['ruche.backup.schedule']);
}

const isOn = (value: string | undefined) => value !== undefined && value !== OFF;

/** Returns why a standby could not have all data of a service, as a clause whose subject is the service. */
export function standbyObstacle(spec: ServiceSpec): string | undefined {
  if (rebuildsVolumes(spec)) return 'has replicas that copy their data from each other (ruche.volume.rebuild)';
  const advice = 'use a plain named volume, or list that path in ruche.volume.ignore';
  for (const { Type, Target, VolumeOptions } of potentialDataMounts(spec)) {
    if (Type !== 'volume') return `has data in a host path at ${Target}: ${advice}`;
    if (Object.keys(VolumeOptions?.DriverConfig?.Options ?? {}).length > 0)
      return `has a volume with driver options at ${Target}: ${advice}`;
  }
  return undefined;
}

/** Returns the mounts of the volumes that a service keeps in the pool. */
export function snapshotMounts(spec: ServiceSpec): readonly Mount[] {
  return hasSnapshots(spec) ? dataMounts(spec).filter(isLocalVolume) : none;
}

/** Reports whether a replica that starts with empty volumes copies its data from the others. */
export function rebuildsVolumes(spec: ServiceSpec): boolean {
  return labelValue(spec, 'ruche.volume.rebuild');
}

/** Reports whether the label `ruche.volume.standby` would let a service with data survive its node. */
export function couldUseStandby(spec: ServiceSpec): boolean {
  const isEligible = spec.Mode?.Replicated !== undefined && standbyObstacle(spec) === undefined;
  return isEligible && spec.Labels?.['ruche.volume.standby'] === undefined && potentialDataMounts(spec).length > 0;
}
