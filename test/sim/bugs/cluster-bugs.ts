import type { Loop } from '../../../src/control/index.ts';
import { type Node, rucheVersionOf } from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';

/** One more loop of the leader, which writes nodes as `change` gives them. */
function rewritingNodes(change: (node: Node, view: View) => Node | undefined) {
  const loop: Loop = {
    name: 'a bug',
    start: () => undefined,
    mark: () => undefined,
    nextDeadline: () => undefined,
    act: (view) =>
      [...view.list('node')].flatMap((node): Transaction[] => {
        const object = change(node, view);
        if (object === undefined) return [];
        const unchanged = { kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision } as const;
        return [{ preconditions: [unchanged], changes: [{ kind: 'put', table: 'node', object }] }];
      }),
  };
  return (loops: readonly Loop[]): readonly Loop[] => [...loops, loop];
}

/** Raises the feature level to what the first node can do. */
const hastyLevel: Loop = {
  name: 'a bug',
  start: () => undefined,
  mark: () => undefined,
  nextDeadline: () => undefined,
  act: (view): readonly Transaction[] => {
    const cluster = view.cluster();
    const FeatureLevel = Math.max(
      ...[...view.list('node')].map((node) => rucheVersionOf(node.Description).NewestLevel),
    );
    if (cluster === undefined || FeatureLevel <= cluster.Internal.FeatureLevel) return [];
    const object = { ...cluster, Internal: { ...cluster.Internal, FeatureLevel } };
    return [{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }];
  },
};

/** Bugs that only several managers can have with each other. */
export const clusterBugs: readonly Bug[] = [
  {
    name: 'late-word-of-a-manager',
    about: 'now and then a node is called down that has its session with another manager',
    managers: 3,
    often: [],
    seams: (random) => ({
      loops: rewritingNodes((node, view) => {
        const isElsewhere = node.Internal.Holder !== undefined && node.Status.State === 'ready';
        if (!isElsewhere || view.storeTime % 7 !== 0 || !happens(random, 1 / 100)) return undefined;
        const { SessionID: _over, Holder: _gone, ...Internal } = node.Internal;
        const Status = { ...node.Status, State: 'down', Message: 'heartbeat failure' } as const;
        return { ...node, Status, Internal: { ...Internal, DownSince: view.storeTime } };
      }),
    }),
  },
  {
    name: 'unasked-managers',
    about: 'a task stops when the nodes of one manager leave it out of their balancers, and not all',
    managers: 3,
    turmoilMs: 60_000,
    seed: 8,
    often: [],
    seams: () => ({
      askManager:
        () =>
        async (_other, { index }) =>
          index,
    }),
  },
  {
    name: 'hasty-level',
    about: 'the feature level rises with the first node that can do more, not with the last',
    managers: 3,
    often: ['upgrade'],
    seams: () => ({ loops: (loops) => [...loops, hastyLevel] }),
  },
  {
    name: 'nobody-answers',
    about: 'nodes whose manager is gone are waited for without end',
    seed: 8,
    managers: 3,
    often: ['powerLoss'],
    seams: () => ({
      loops: rewritingNodes((node) => {
        if (node.Status.State !== 'down') return undefined;
        const { DownSince: _since, ...Internal } = node.Internal;
        return { ...node, Status: { ...node.Status, State: 'unknown', Message: 'it may come back' }, Internal };
      }),
    }),
  },
];
