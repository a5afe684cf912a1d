import type { NodeEngine } from '../../node/index.ts';
import { counter } from './metric.ts';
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
      'ruche_log_shipping_failures_total',
      'Failed attempts to deliver logs to a collector',
      byDriver('failures'),
    ),
  ];
}
