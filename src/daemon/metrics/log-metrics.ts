import type { NodeEngine } from '../../node/index.ts';
import { counter, gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** Returns the counters of the embedded engine's log drivers. */
export function logMetrics(counters: NodeEngine['logCounters']): Metric[] {
  if (counters === undefined) return [];
  const byDriver = (name: keyof typeof counters.syslog) =>
    Object.entries(counters).map(([driver, totals]) => ({ labels: { driver }, value: totals[name] }));
  return [
    counter('ruche_log_shipped_lines_total', 'Log lines that were delivered to a collector', byDriver('shippedLines')),
    counter(
      'ruche_log_dropped_bytes_total',
      'Bytes of log files that were deleted before they were shipped',
      byDriver('droppedBytes'),
    ),
    counter(
      'ruche_log_unconfirmed_bytes_total',
      'Bytes of log files that a collector has not confirmed, and that will not be sent again',
      byDriver('unconfirmedBytes'),
    ),
    counter(
      'ruche_log_shipping_failures_total',
      'Failed attempts to deliver logs to a collector',
      byDriver('failures'),
    ),
  ];
}

/** Returns the number and the size of the logs of removed tasks. */
export function retainedLogMetrics(taskLogs: NodeEngine['taskLogs']): Metric[] {
  const usage = taskLogs?.archive.usage;
  return [
    gauge('ruche_retained_logs', 'Logs of removed tasks that this node keeps', usage?.logs),
    gauge('ruche_retained_log_bytes', 'Size of the logs of removed tasks that this node keeps', usage?.bytes),
  ];
}
