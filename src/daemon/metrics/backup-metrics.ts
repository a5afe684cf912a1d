import type { Instant } from '../../base/index.ts';
import type { BackupStatus } from '../../contract/index.ts';
import { describeRecordProblem, findRepository, listOperations } from '../../control/index.ts';
import type { VolumeRecord } from '../../model/index.ts';
import { backupStatuses } from '../../status/index.ts';
import type { View } from '../../store/index.ts';
import { gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** Returns the metrics of the backups in the restic repository. The backups of the cluster state have no service. */
export function volumeBackupMetrics(view: View, now: Instant): Metric[] {
  const scheduled = backupStatuses(view, now).filter(({ Schedule }) => Schedule !== undefined);
  const samples = (measure: (status: BackupStatus) => number | boolean) =>
    scheduled.map((status) => ({
      labels: { service: status.ServiceID === undefined ? '' : status.Name, stack: status.Stack ?? '' },
      value: Number(measure(status)),
    }));
  const repository = findRepository(view);
  return [
    gauge(
      'ruche_volume_backup_last_success_timestamp_seconds',
      'Start time of the last complete backup, or 0',
      samples(({ SucceededAt }) => (SucceededAt === undefined ? 0 : Date.parse(SucceededAt) / 1000)),
    ),
    gauge(
      'ruche_volume_backup_saved_until_timestamp_seconds',
      'Time up to which the backup repository has every write, or 0',
      samples(({ SavedUntil }) => (SavedUntil === undefined ? 0 : Date.parse(SavedUntil) / 1000)),
    ),
    gauge(
      'ruche_volume_backup_failing',
      'Whether the last scheduled backup has failed, or cannot run without a repository',
      samples(({ State }) => State === 'failed' || State === 'no-repository'),
    ),
    gauge(
      'ruche_volume_backup_overdue',
      'Whether a scheduled backup is overdue',
      samples(({ State }) => State === 'overdue'),
    ),
    gauge(
      'ruche_volume_backup_size_bytes',
      'Size of the newest snapshots before compression',
      samples(({ Snapshots }) => Snapshots.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0)),
    ),
    gauge(
      'ruche_backup_repository_failing',
      'Whether the last attempt to prune and check the backup repository has failed',
      repository && repository.Internal.Maintenance?.Error !== undefined,
    ),
  ];
}

/** Returns the number of moves, restores and imports in each phase. One that has ended counts for a day. */
export function volumeOperationMetric(view: View): Metric {
  const labels = listOperations(view).map(({ Spec, Status }) => ({ source: Spec.Source.Kind, phase: Status.Phase }));
  const groups = Map.groupBy(labels, ({ source, phase }) => `${source} ${phase}`);
  const samples = Array.from(groups.values(), (group) => ({ labels: { ...group[0] }, value: group.length }));
  return gauge('ruche_volume_operations', 'Number of moves, restores and imports within the last day', samples);
}

/** Returns whether the data of each volume is lost, or out of reach on a node that is down. */
export function volumeDataMetric(view: View): Metric {
  const records = [...view.list('volumeRecord')].filter(({ State }) => State !== 'new');
  const isMissing = (record: VolumeRecord) =>
    describeRecordProblem(view, record) !== undefined || view.get('node', record.NodeID)?.Status.State === 'down';
  const copiesByName = Map.groupBy(records, ({ Name }) => Name);
  const samples = Array.from(copiesByName, ([volume, copies]) => ({
    labels: { volume, stack: copies[0]?.Stack ?? '' },
    value: copies.filter(isMissing).length,
  }));
  return gauge(
    'ruche_volume_missing_copies',
    'Number of copies of a volume that are lost, left behind or on a node that is down',
    samples,
  );
}
