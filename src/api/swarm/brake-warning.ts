import type { Instant } from '../../base/index.ts';
import type { Cluster } from '../../model/index.ts';

/** Says why nothing takes the place of what ran on nodes that are down, as long as that is so. */
export function brakeWarnings(cluster: Cluster | undefined, now: Instant): readonly string[] {
  const brake = cluster?.Internal.Brake;
  if (brake === undefined || now >= brake.Until) return [];
  const seconds = Math.ceil((brake.Until - now) / 1_000);
  return [
    `WARNING: ${brake.Lost} of ${brake.Of} nodes were lost at once: their tasks are replaced in ${seconds} s unless they are back`,
  ];
}
