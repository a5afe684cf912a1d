import type { BackupReport } from '../../node/index.ts';
import { counter, gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** Returns the metrics of scheduled backups. A node that takes none has no report. */
export function backupMetrics(report: BackupReport | undefined): Metric[] {
  if (report === undefined) return [];
  return [
    gauge('ruche_backup_age_seconds', 'Age of the last verified backup of this manager', report.ageMs / 1000),
    gauge('ruche_backup_interval_seconds', 'Configured time between backups', report.intervalMs / 1000),
    counter('ruche_backup_failures_total', 'Number of scheduled backups that failed', report.failures),
  ];
}
