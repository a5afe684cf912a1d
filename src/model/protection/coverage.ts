/** Decides which data of a service a backup saves as files. The plan, the status and the backup itself all ask here. */

import type { SavedSnapshot } from '../backup/kinds.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { hasFeatureLevel, LEVEL_0_7 } from '../cluster/feature-level.ts';
import { databaseOf, dedicatedDatabaseMountOf } from '../database/database.ts';
import { hasDump } from '../database/dump-commands.ts';
import { labelValue } from '../labels/lookup.ts';
import type { Service } from '../service/service.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { hasPrimaryProbe } from '../task/probes.ts';
import {
  countsAsWritable,
  dataNameOf,
  hasBackupSchedule,
  hasSnapshots,
  localVolumeMounts,
  networkVolumeMounts,
  potentialDataMounts,
  rebuildsVolumes,
} from '../volume/local-volumes.ts';

export const DUMP_ONLY_LABEL = 'ruche.backup.dump-only';

/** A smaller volume says nothing about the size that its dump should have. */
export const MIN_COMPARED_VOLUME_BYTES = 1_024 * 1_024;
/** The output of `pg_dump` for a database without tables is smaller than this. */
const MIN_PLAUSIBLE_DUMP_BYTES = 1_024;
/** The ratio is this generous because a database with a few rows can have a gigabyte of write-ahead logs. */
const MAX_PLAUSIBLE_RATIO = 1_000_000;

/**
 * Returns the mounts whose files a backup saves.
 *
 * Ruche cannot tell what the output of `ruche.backup.command` covers, so the files are saved beside it. There are three
 * exceptions. The files of a service that replicates itself cannot be restored. A label can say that the dump is enough.
 * And the dump of a PostgreSQL server stands for its only volume, if a copy of that would pause the task.
 *
 * @param others Other services. If one of them also writes to the volume and has backups, the dump cannot stand for it,
 * because a restore takes the newest backup of a volume, whichever service has made it.
 * @param trustsDump Whether to treat the only volume of any service as that of a database. See `hasInheritedDump`.
 */
export function archivedMounts(
  spec: ServiceSpec,
  others: readonly ServiceSpec[] = [],
  trustsDump = false,
): readonly Mount[] {
  const volumes = localVolumeMounts(spec.TaskTemplate);
  if (!hasDump(spec)) return volumes;
  if (replicatesItself(spec)) return [];
  const isShared = others
    .filter(hasBackupSchedule)
    .flatMap((other) => localVolumeMounts(other.TaskTemplate))
    .some((mount) => volumes.some(({ Source }) => Source === mount.Source));
  const standsForVolume = hasOnePlainVolume(spec) && (trustsDump || faithfullyDumpedMountOf(spec) !== undefined);
  if ((labelValue(spec, DUMP_ONLY_LABEL) ?? standsForVolume) && !isShared) return [];
  // A volume with driver options cannot be copied, which may be the reason for the command.
  return volumes.filter(hasNoDriverOptions);
}

/** Returns the data of a service that is in no backup, neither as files nor in a dump that is known to cover it. */
export function mountsWithoutBackup(spec: ServiceSpec): Mount[] {
  if (hasDump(spec) && (replicatesItself(spec) || labelValue(spec, DUMP_ONLY_LABEL))) return [];
  const dumped = hasDump(spec) ? faithfullyDumpedMountOf(spec) : undefined;
  const data = [...potentialDataMounts(spec), ...networkVolumeMounts(spec)];
  return data.filter((mount) => mount !== dumped && !isPlainVolume(spec, mount));
}

/**
 * Returns the mount of a database whose dump has the exact values of its rows. The dump programs of MariaDB and MySQL
 * round each FLOAT to six digits, and have no option against that.
 */
function faithfullyDumpedMountOf(spec: ServiceSpec): Mount | undefined {
  const name = databaseOf(spec)?.name;
  return name === 'MariaDB' || name === 'MySQL' ? undefined : dedicatedDatabaseMountOf(spec);
}

/** Reports whether a mount is of a local volume that Ruche can copy. */
export function isPlainVolume(spec: ServiceSpec, mount: Mount): boolean {
  return localVolumeMounts(spec.TaskTemplate).includes(mount) && hasNoDriverOptions(mount);
}

/** Reports whether the backups of version 0.6 had only the dump of a service, and nothing says that this is enough. */
export function hasUnconfirmedDump(spec: ServiceSpec): boolean {
  return archivedMounts(spec, [], true).length < archivedMounts(spec).length;
}

/**
 * Reports whether a service from before version 0.7 still has only its dump. A copy of its files would pause it, which an
 * upgrade must not begin to do by itself. The label, or a deployment that recognizes PostgreSQL, ends this.
 */
export function hasInheritedDump(view: { cluster(): Cluster | undefined }, { ID, Spec }: Service): boolean {
  const isOlder =
    !hasFeatureLevel(view, LEVEL_0_7) || view.cluster()?.Internal.InheritedAccess?.DumpServices?.includes(ID);
  return isOlder === true && hasUnconfirmedDump(Spec);
}

/** Returns a clause about a service with an inherited dump, and the label that it needs. */
export function describeDumpChoice(): { readonly reason: string; readonly line: string } {
  return {
    reason: 'its backups have only its dump, and none of the other files in its volume',
    line: `the label ${DUMP_ONLY_LABEL}: "true" (or "false" to save the files too)`,
  };
}

export function replicatesItself(spec: ServiceSpec): boolean {
  return rebuildsVolumes(spec) || hasPrimaryProbe(spec.TaskTemplate?.ContainerSpec);
}

function hasOnePlainVolume(spec: ServiceSpec): boolean {
  return !hasSnapshots(spec) && countDataPlaces(spec) <= 1;
}

function hasNoDriverOptions({ VolumeOptions }: Mount): boolean {
  return Object.keys(VolumeOptions?.DriverConfig?.Options ?? {}).length === 0;
}

/** Counts the named volumes of any driver and the host paths that a service writes to. */
function countDataPlaces(spec: ServiceSpec): number {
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
