import type { Instant } from '../../base/index.ts';
import { brakeHoldMs, type Cluster } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { Loop } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { DownNodes, downSince } from './down-nodes.ts';

/** Nodes that are lost within so long of each other vanished together, ms of store time: managers notice it within one heartbeat period. */
const TOGETHER_MS = 10_000;

/** Fewer are machines that broke, however small the cluster. */
const FEWEST = 3;

/** Of all nodes that were there: as many, and more, don't break at the same time. */
const SHARE = 1 / 3;

export type Brake = NonNullable<Cluster['Internal']['Brake']>;

/**
 * Holds re-scheduling when more than a third of the nodes, and at least three, vanish together: to start all that they ran on those that are
 * left would overload these, and most of such nodes are back soon. It stands in front of the loops that would replace the tasks.
 */
export function brakeLoop(): Loop {
  const down = new DownNodes();
  let isMarked = false;
  return {
    name: 'brake',
    start(view) {
      isMarked = true;
      down.clear();
      return eachInSteps(view.list('node'), (after) => down.note({ after }));
    },
    mark({ changes }) {
      for (const changed of changes) if (changed.table === 'node' && down.note(changed)) isMarked = true;
    },
    act(view, { now }) {
      if (!isMarked) return [];
      isMarked = false;
      return brakeOn(view, down, now);
    },
    nextDeadline: () => undefined,
  };
}

function brakeOn(view: View, down: DownNodes, now: Instant): readonly Transaction[] {
  const cluster = view.cluster();
  const holdMs = cluster === undefined ? 0 : brakeHoldMs(cluster.Spec);
  if (cluster === undefined || holdMs === 0) return [];
  const { Brake: before, Revision } = cluster.Internal;
  // It holds what vanishes meanwhile, too, and no longer: what it held once is not held again.
  if (before !== undefined && now < before.Until) return [];
  const vanished = vanishedOf(down.lostSince(view, Math.max(now - TOGETHER_MS, before?.Until ?? 0)));
  if (vanished === undefined || vanished.Lost < FEWEST || vanished.Lost <= vanished.Of * SHARE) return [];
  const Brake: Brake = { ...vanished, Until: now + holdMs };
  return [
    {
      preconditions: [{ kind: 'revision', table: 'cluster', id: cluster.ID, revision: Revision }],
      changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...cluster.Internal, Brake } } }],
    },
  ];
}

/** How many nodes vanished, of how many, and when the first did. Each manager tells with the first how many more it misses. */
function vanishedOf({ lost, all }: ReturnType<DownNodes['lostSince']>): Omit<Brake, 'Until'> | undefined {
  if (lost.length === 0) return undefined;
  const lostBy = new Map<string, { count: number; told: number }>();
  for (const { Internal } of lost) {
    const { By = '', With = 1 } = Internal.Lost ?? {};
    const { count, told } = lostBy.get(By) ?? { count: 0, told: 0 };
    lostBy.set(By, { count: count + 1, told: Math.max(told, With) });
  }
  const Lost = [...lostBy.values()].reduce((sum, { count, told }) => sum + Math.max(count, told), 0);
  return { Since: Math.min(...lost.map(downSince)), Lost: Math.min(Lost, all), Of: all };
}
