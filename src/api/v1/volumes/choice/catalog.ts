/** What a choice of snapshots is made from. */
import { messageOf } from '../../../../base/index.ts';
import { describeSnapshot, type VolumeRecordInfo } from '../../../../contract/index.ts';
import {
  advise,
  type BackupSnapshot,
  joinAdvice,
  type Remedy,
  restoreOf,
  type Service,
} from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';
import type { listLocalSnapshots } from '../local-snapshots.ts';

/** It has only what the user may see. Each list has the oldest snapshot first, and is read at most once. */
export interface SnapshotCatalog {
  /** The time of day, in milliseconds since the epoch. */
  readonly nowMs: number;
  readonly records: readonly VolumeRecordInfo[];
  readonly services: readonly Service[];
  /** Collects the places that could not be searched. */
  readonly notes: Set<string>;
  local(): ReturnType<typeof listLocalSnapshots>;
  backups(): Promise<readonly BackupSnapshot[]>;
}

/** Local snapshots must be usable without the repository, so its failure is only a note. */
export function availableBackups(catalog: SnapshotCatalog): Promise<readonly BackupSnapshot[]> {
  return catalog.backups().catch((error: unknown) => {
    catalog.notes.add(`only local snapshots are available: ${messageOf(error)}`);
    return [];
  });
}

interface FormerBackups {
  /** The backups of volumes that the service no longer mounts. Restoring those would not change what it runs with. */
  readonly backups: readonly BackupSnapshot[];
  /** The volumes that it mounts now. */
  readonly volumes: readonly string[];
}

/** Finds none if no service has this name, as after a removal. */
export function ofFormerVolumes(
  catalog: SnapshotCatalog,
  name: string,
  backups: readonly BackupSnapshot[],
): FormerBackups {
  const ofService = backups.filter(({ Volume = name }) => Volume !== name);
  const service = catalog.services.find(({ Spec }) => Spec.Name === name);
  if (service === undefined) return { backups: [], volumes: [] };

  const mounts = service.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const volumes = mounts.flatMap(({ Type, Source }) => (Type === 'volume' && Source) || []);
  // A template such as "data-{{.Task.Slot}}" stands for several names.
  const matches = (source: string, volume: string) =>
    source.includes('{{') ? volume.startsWith(source.slice(0, source.indexOf('{{'))) : source === volume;
  const isMounted = ({ Volume = '' }: BackupSnapshot) => mounts.some(({ Source = '' }) => matches(Source, Volume));
  return { backups: ofService.filter((backup) => !isMounted(backup)), volumes };
}

export function rejectFormerVolumes(service: string, { backups, volumes }: FormerBackups): void {
  const newest = backups.at(-1);
  if (newest === undefined) return;
  const restores = volumes.map((Volume): Remedy => ({ ...restoreOf([newest.ID]), Volume }));
  const advice = advise`; to put it into a volume that ${service} uses now, run: ${joinAdvice(restores, ', or: ')}`;
  throw invalid(
    advise`${describeSnapshot(newest)} has the data of volume ${newest.Volume}, which ${service} no longer uses${restores.length > 0 ? advice : ''}`,
  );
}
