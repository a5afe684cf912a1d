import type { StandbyStatus } from '../../contract/index.ts';
import { assessStandbys, type ProtectionSource } from '../../status/index.ts';
import { gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** Returns the metrics of each volume that should have a standby. Several nodes can have a volume of one name, so the node is a label. */
export function standbyMetrics(source: ProtectionSource): Metric[] {
  const volumes = assessStandbys(source).flatMap(({ records, summary }) =>
    records.map(({ Name, Stack = '', NodeID }) => ({
      labels: { volume: Name, stack: Stack, node_id: NodeID },
      standby: summary.Standby,
    })),
  );
  const samples = (measure: (standby: StandbyStatus) => number | boolean | undefined) =>
    volumes.flatMap(({ labels, standby }) => {
      const value = measure(standby);
      return value === undefined ? [] : { labels, value: Number(value) };
    });
  return [
    gauge(
      'ruche_volume_standby_age_seconds',
      'Age of the copy on the standby, if it is known',
      samples(({ AgeMs }) => (AgeMs === undefined ? undefined : AgeMs / 1000)),
    ),
    gauge(
      'ruche_volume_standby_healthy',
      'Whether the standby has a current copy and no problem',
      samples(({ State, Problem }) => State === 'current' && Problem === undefined),
    ),
    gauge(
      'ruche_volume_standby_failover_ready',
      'Whether the standby would take over by itself',
      samples(({ FailoverObstacle }) => FailoverObstacle === undefined),
    ),
  ];
}
