/**
 * Corrects the records of backups whose snapshots are gone. The store only remembers what a backup has saved. Afterward,
 * `restic forget`, a lifecycle rule of a bucket or an intruder can delete it, and restic's check does not notice that.
 */
import {
  type BackupRecord,
  type BackupSnapshot,
  clockOffsetMs,
  nameOf,
  type SavedSnapshot,
  shortImageId,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';

/** Limits the records that are corrected at once, so that the changes fit into one transaction. */
const MAX_CORRECTED_RECORDS = 190;

type ListedSnapshot = Omit<BackupSnapshot, 'SizeBytes'>;

/** The complete list of this cluster's snapshots in a repository. No backup may have run since it was read. */
export interface RepositoryContent {
  readonly Location: string;
  /** They are sorted, oldest first. */
  readonly snapshots: readonly ListedSnapshot[];
}

/** A backup record, and those of its snapshots that cannot be restored. */
interface Loss {
  readonly record: BackupRecord;
  readonly snapshots: readonly SavedSnapshot[];
}

function findLosses(view: View, isLost: (snapshot: SavedSnapshot, record: BackupRecord) => boolean): Loss[] {
  return [...view.list('backupRecord')]
    .map((record) => ({ record, snapshots: record.Spec.Snapshots.filter((saved) => isLost(saved, record)) }))
    .filter(({ snapshots }) => snapshots.length > 0);
}

function findMissing(view: View, { Location, snapshots }: RepositoryContent): Loss[] {
  const images = new Set(snapshots.flatMap(({ Image }) => (Image === undefined ? [] : shortImageId(Image))));
  return findLosses(view, (saved, { Spec }) => {
    if (Spec.Location !== Location) return false;
    const listed = snapshots.find(({ ID }) => ID.startsWith(saved.ID));
    if (listed === undefined) return true;
    // A backup of the cluster state that has failed already says which images it lacks.
    return Spec.Attempt?.Error === undefined && (listed.NeededImages ?? []).some((id) => !images.has(id));
  });
}

/** Returns the names of the services, or of the cluster state, whose last backup is missing from the repository. */
export function findMissingBackups(view: View, content: RepositoryContent): string[] {
  return findMissing(view, content).map(({ record: { Spec } }) => {
    const service = view.get('service', Spec.Subject);
    return service === undefined ? 'the cluster state' : nameOf('service', service);
  });
}

/**
 * Returns a transaction that marks the backups with missing snapshots as failed, so that they are repeated. With many
 * records it corrects only some, so repeat it until it has no changes.
 */
export function missingSnapshotsUpdate(view: View, content: RepositoryContent): Transaction {
  const losses = findMissing(view, content);
  const volumes = [...view.list('volumeRecord')].flatMap((volume) => {
    const { LastBackup, ...kept } = volume;
    if (LastBackup?.Location !== content.Location) return [];
    const newest = content.snapshots.findLast((snapshot) => hasDataOf(volume, snapshot));
    if (newest !== undefined && !isAffected(volume, losses)) return [];
    const remaining = newest && lastBackupFrom(view, content.Location, newest);
    if (remaining?.At === LastBackup.At) return [];
    return putIfUnchanged('volumeRecord', { ...kept, ...(remaining && { LastBackup: remaining }) });
  });
  // The volumes come first, because only the uncorrected backup records say which of them are affected.
  const records = losses.flatMap((loss) => failureUpdate(loss, 'its snapshot is missing from the repository'));
  return allOf([...volumes, ...records].slice(0, MAX_CORRECTED_RECORDS));
}

/**
 * Returns the transaction that marks the backups with damaged snapshots as failed, so that they are repeated. It also
 * applies after a repair that has failed or was refused, which may or may not have deleted those snapshots.
 */
export function damagedSnapshotsUpdate(view: View, ids: readonly string[]): Transaction {
  const losses = findLosses(view, ({ ID }) => ids.some((id) => id.startsWith(ID)));
  const records = losses.flatMap((loss) => failureUpdate(loss, 'its snapshot was damaged'));
  const volumes = [...view.list('volumeRecord')]
    .filter((volume) => volume.LastBackup !== undefined && isAffected(volume, losses))
    .map(({ LastBackup: _damaged, ...volume }) => putIfUnchanged('volumeRecord', volume));
  return allOf([...records, ...volumes].slice(0, MAX_CORRECTED_RECORDS));
}

/** Describes a snapshot of the repository as the last backup of a volume. */
export function lastBackupFrom(
  view: View,
  Location: string,
  { Kind, Time }: Pick<BackupSnapshot, 'Kind' | 'Time'>,
): NonNullable<VolumeRecord['LastBackup']> {
  return { Location, Kind: Kind === 'dump' ? 'dump' : 'files', At: Date.parse(Time) - clockOffsetMs(view) };
}

/** The dump of a service that replicates itself is tagged with the volume of one member, but it counts for all. */
function hasDataOf(volume: VolumeRecord, { Kind, ServiceID, VolumeIDs = [] }: ListedSnapshot): boolean {
  return VolumeIDs.includes(volume.ID) || (Kind === 'dump' && hasDumpBy(volume, ServiceID));
}

function hasDumpBy({ LastBackup, Claims }: VolumeRecord, serviceId: string | undefined): boolean {
  return LastBackup?.Kind === 'dump' && Claims.some(({ ServiceID }) => ServiceID === serviceId);
}

function isAffected(volume: VolumeRecord, losses: readonly Loss[]): boolean {
  return losses.some(({ record, snapshots }) =>
    snapshots.some(
      ({ Kind, VolumeIDs = [] }) =>
        VolumeIDs.includes(volume.ID) || (Kind === 'dump' && hasDumpBy(volume, record.Spec.Subject)),
    ),
  );
}

function failureUpdate({ record, snapshots }: Loss, reason: string): Transaction[] {
  const { SucceededAt: _succeeded, Attempt, Snapshots, ...kept } = record.Spec;
  if (Attempt === undefined) return [];
  const failed = { ...Attempt, Error: reason, Failures: 1 };
  const Spec = { ...kept, Attempt: failed, Snapshots: Snapshots.filter((saved) => !snapshots.includes(saved)) };
  return [putIfUnchanged('backupRecord', { ...record, Spec })];
}
