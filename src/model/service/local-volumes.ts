import { labelValue } from '../labels/lookup.ts';
import type { VolumeAffinity } from '../labels/value-types.ts';
import type { Mount } from './container-spec.ts';
import type { ServiceSpec, TaskSpec } from './service-spec.ts';

/** File system types of the `local` volume driver whose data is not stored on the node's disks. */
const NON_LOCAL_TYPES: ReadonlySet<string> = new Set(['nfs', 'nfs4', 'cifs', 'smb3', 'ceph', 'glusterfs', 'tmpfs']);

/** Matches a templated volume name that differs for every task, so that no replacement can reuse the volume. */
const PER_TASK_NAME = /\{\{[^{}]*\.Task\.(ID|Name)\b/;

const none: readonly Mount[] = [];

/**
 * Returns the mounts through which a task writes data that stays on its node, and that its replacement would mount
 * again: writable, named volumes of the `local` driver. Their names may contain templates.
 */
export function localVolumeMounts(spec: TaskSpec | undefined): readonly Mount[] {
  return spec?.ContainerSpec?.Mounts?.filter(isLocalVolume) ?? none;
}

function isLocalVolume({ Type, Source = '', ReadOnly, VolumeOptions }: Mount): boolean {
  if (Type !== 'volume' || Source === '' || ReadOnly === true || PER_TASK_NAME.test(Source)) return false;
  const { Name = '', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  if (Name !== '' && Name !== 'local') return false;
  return !NON_LOCAL_TYPES.has(Options.type ?? '') && !(Options.o ?? '').split(',').includes('ro');
}

/** Returns how strongly the service's tasks are tied to the nodes that have their local volumes. */
export function volumeAffinityOf(spec: ServiceSpec): VolumeAffinity {
  return labelValue(spec, 'ruche.volume.affinity');
}

/** Returns a phrase such as `volume data` or `volumes data, logs`. */
export function describeVolumes(names: readonly string[]): string {
  return `${names.length === 1 ? 'volume' : 'volumes'} ${names.join(', ')}`;
}
