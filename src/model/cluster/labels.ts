import { msOf, parseDuration } from '../duration.ts';
import { checkLabels, type LabelRule } from '../service/labels.ts';
import type { SwarmSpec } from './cluster.ts';

/** Settings of the cluster that Swarm does not have, as labels of its spec. */
export const clusterLabels = {
  'ruche.brake.hold': {
    type: 'duration',
    default: '30s',
    meaning:
      'how long tasks are left where they are when more than a third of the nodes, and at least three, vanish together; 0s replaces them at once',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;

/** Refuses labels of ours that the cluster does not have, and values of the wrong type. */
export function checkClusterLabels(spec: SwarmSpec): void {
  checkLabels(spec.Labels ?? {}, clusterLabels);
}

/** How long re-scheduling is held when many nodes vanish together, ms; 0 is not at all. */
export function brakeHoldMs(spec: SwarmSpec): number {
  const label = 'ruche.brake.hold';
  return msOf(parseDuration(spec.Labels?.[label] ?? clusterLabels[label].default) ?? 0);
}
