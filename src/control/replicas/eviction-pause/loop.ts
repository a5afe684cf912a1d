import type { Instant } from '../../../base/index.ts';
import { type Cluster, evictionPauseMs } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { DownNodes, downSince } from './down-nodes.ts';

/** Nodes lost within this much store time count as one event. Managers notice them within one heartbeat period. */
const LOSS_WINDOW_MS = 10_000;

/** Fewer lost nodes than this count as ordinary host failures, however small the cluster is. */
const MIN_LOST_NODES = 3;

/** Eviction pauses if more than this fraction of the nodes is lost, because so many hosts rarely fail together. */
const LOST_FRACTION_THRESHOLD = 1 / 3;

export type EvictionPauseState = NonNullable<Cluster['Internal']['EvictionPause']>;

/**
 * Creates the loop that pauses eviction when more than a third of the nodes, and at least three, are lost together.
 *
 * Rescheduling all their tasks would overload the remaining nodes, and most such nodes return soon. This loop runs
 * before the loops that would replace the tasks.
 */
export function evictionPauseLoop(): Loop {
  const down = new DownNodes();
  let isMarked = false;
  return {
    name: 'eviction-pause',
    start(view) {
      isMarked = true;
      down.clear();
      return eachInSteps(view.list('node'), (after) => down.update({ after }));
    },
    mark({ changes }) {
      for (const changed of changes) if (changed.table === 'node' && down.update(changed)) isMarked = true;
    },
    reconcile(view, { now }) {
      if (!isMarked) return [];
      isMarked = false;
      return decidePause(view, down, now);
    },
    nextDeadline: () => undefined,
  };
}

function decidePause(view: View, down: DownNodes, now: Instant): readonly Transaction[] {
  const cluster = view.cluster();
  const pauseMs = cluster === undefined ? 0 : evictionPauseMs(cluster.Spec);
  if (cluster === undefined || pauseMs === 0) return [];
  const before = cluster.Internal.EvictionPause;
  // An active pause also covers nodes lost during it. Those nodes neither extend it nor trigger another pause.
  if (before !== undefined && now < before.Until) return [];
  const loss = summarizeLoss(down.lostSince(view, Math.max(now - LOSS_WINDOW_MS, before?.Until ?? 0)));
  if (loss === undefined || loss.Lost < MIN_LOST_NODES || loss.Lost <= loss.Total * LOST_FRACTION_THRESHOLD) return [];
  const EvictionPause: EvictionPauseState = { ...loss, Until: now + pauseMs };
  return [putIfUnchanged('cluster', { ...cluster, Internal: { ...cluster.Internal, EvictionPause } })];
}

/**
 * Returns how many nodes were lost, out of how many, and when the first was lost. With the first node that it marks
 * down, each manager reports how many it is missing.
 */
function summarizeLoss({
  lost,
  total,
}: ReturnType<DownNodes['lostSince']>): Omit<EvictionPauseState, 'Until'> | undefined {
  if (lost.length === 0) return undefined;
  const lostBy = new Map<string, { count: number; reported: number }>();
  for (const { Internal } of lost) {
    const { By = '', LostCount = 1 } = Internal.MarkedDown ?? {};
    const { count, reported } = lostBy.get(By) ?? { count: 0, reported: 0 };
    lostBy.set(By, { count: count + 1, reported: Math.max(reported, LostCount) });
  }
  const Lost = [...lostBy.values()].reduce((sum, { count, reported }) => sum + Math.max(count, reported), 0);
  return { Since: Math.min(...lost.map(downSince)), Lost: Math.min(Lost, total), Total: total };
}
