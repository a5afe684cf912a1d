import type { View } from '../../store/index.ts';
import { gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

export function notificationMetrics(view: View): Metric[] {
  const failing = Array.from(view.list('destination'), ({ Spec, Internal }) => ({
    labels: { destination: Spec.Name },
    value: Internal.Failure === undefined ? 0 : 1,
  }));
  return [gauge('ruche_notification_failing', 'Whether the last request to a destination has failed', failing)];
}
