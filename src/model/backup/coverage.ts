/** Decides which data of a service a backup saves as files. The plan, the status and the backup itself all ask here. */
import { labelValue } from '../labels/lookup.ts';
import type { Mount } from '../service/container-spec.ts';
import {
  countsAsWritable,
  dataNameOf,
  hasBackupSchedule,
  hasSnapshots,
  localVolumeMounts,
  potentialDataMounts,
  rebuildsVolumes,
} from '../service/local-volumes.ts';
import type { ServiceSpec } from '../service/service-spec.ts';
import { hasPrimaryProbe } from '../task/probes.ts';
import type { SavedSnapshot } from './kinds.ts';

/** A smaller volume says nothing about the size that its dump should have. */
export const MIN_COMPARED_VOLUME_BYTES = 1_024 * 1_024;
/** The output of `pg_dump` for a database without tables is smaller than this. */
const MIN_PLAUSIBLE_DUMP_BYTES = 1_024;
/** The ratio is this generous because a database with a few rows can have a gigabyte of write-ahead logs. */
const MAX_PLAUSIBLE_RATIO = 1_000_000;

/**
 * Returns the mounts whose files a backup saves.
 *
 * Ruche cannot tell what the output of `ruche.backup.command` covers, so the files are saved beside it. There are two
 * exceptions. The files of a service that replicates itself cannot be restored. And if a service has only one volume and
 * no snapshots, the dump stands for that volume, because a copy would pause the task.
 *
 * @param others Other services. If one of them also writes to the volume and has backups, the dump cannot stand for it,
 * because a restore takes the newest backup of a volume, whichever service has made it.
 */
export function archivedMounts(spec: ServiceSpec, others: readonly ServiceSpec[] = []): readonly Mount[] {
  const volumes = localVolumeMounts(spec.TaskTemplate);
  if (labelValue(spec, 'ruche.backup.command') === undefined) return volumes;
  if (rebuildsVolumes(spec) || hasPrimaryProbe(spec.TaskTemplate?.ContainerSpec)) return [];
  const isShared = others
    .filter(hasBackupSchedule)
    .flatMap((other) => localVolumeMounts(other.TaskTemplate))
    .some((mount) => volumes.some(({ Source }) => Source === mount.Source));
  if (!hasSnapshots(spec) && countDataPlaces(spec) <= 1 && !isShared) return [];
  // A volume with driver options cannot be copied, which may be the reason for the command.
  return volumes.filter(({ VolumeOptions }) => Object.keys(VolumeOptions?.DriverConfig?.Options ?? {}).length === 0);
}

/** Counts the named volumes of any driver and the host paths that a service writes to. */
export function countDataPlaces(spec: ServiceSpec): number {
  const named = (spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(
    (mount) => mount.Type === 'volume' && mount.Source && countsAsWritable(mount),
  );
  return new Set([...named, ...potentialDataMounts(spec)].map(dataNameOf)).size;
}

/** Reports whether a dump is so much smaller than its volume that the command probably reads the wrong database. */
export function isImplausiblySmall(
  dump: Pick<SavedSnapshot, 'SizeBytes' | 'VolumeBytes' | 'AcceptedVolumeBytes'>,
): boolean {
  const { SizeBytes, VolumeBytes = 0, AcceptedVolumeBytes = 0 } = dump;
  if (VolumeBytes < MIN_COMPARED_VOLUME_BYTES || VolumeBytes <= 2 * AcceptedVolumeBytes) return false;
  return SizeBytes < Math.max(MIN_PLAUSIBLE_DUMP_BYTES, VolumeBytes / MAX_PLAUSIBLE_RATIO);
}
