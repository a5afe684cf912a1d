import type { Place } from './context.ts';

/**
 * The Compose features that need something that the cluster cannot do yet. To switch one on, delete its row. The
 * compiler then points to the place that must translate it. docs/reference/compose.md has the same list.
 */
const pendingFeatures = {
  // This needs service affinity.
  'shared-volume': [
    'local volumes that several services share',
    'give these services the same constraint node.hostname==NAME, or use an NFS volume',
  ],
} as const;

export type PendingFeature = keyof typeof pendingFeatures;

export function rejectPending(place: Place, feature: PendingFeature, detail?: string): void {
  const [subject, advice] = pendingFeatures[feature];
  const message = `${subject} are not supported yet${detail === undefined ? '' : ` (${detail})`}; ${advice}`;
  place.reject('not-supported-yet', message);
}
