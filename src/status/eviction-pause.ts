import type { Instant } from '../base/index.ts';
import type { Cluster, Node } from '../model/index.ts';

/** Returns a warning while eviction is paused, to explain why tasks on down nodes are not being replaced. */
export function evictionPauseWarnings(
  cluster: Cluster | undefined,
  nodes: Iterable<Pick<Node, 'Status'>>,
  now: Instant,
): readonly string[] {
  const pause = cluster?.Internal.EvictionPause;
  if (pause === undefined || now >= pause.Until) return [];
  // The pause lasts for its whole time, even if the nodes have returned.
  if ([...nodes].every(({ Status }) => Status.State === 'ready')) return [];
  const seconds = Math.ceil((pause.Until - now) / 1_000);
  return [
    `${pause.Lost} of ${pause.Total} nodes went down at the same time. Their tasks will be replaced in ${seconds} s unless the nodes recover.`,
  ];
}
