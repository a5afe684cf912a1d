import type { Loop } from '../../../src/control/index.ts';
import { type Node, rucheVersionOf } from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';

/** Adds a leader loop that rewrites nodes with `transform`. */
function withNodeRewriteLoop(transform: (node: Node, view: View) => Node | undefined) {
  const loop: Loop = {
    name: 'injected bug',
    start: () => undefined,
    mark: () => undefined,
    nextDeadline: () => undefined,
    reconcile: (view) =>
      [...view.list('node')].flatMap((node): Transaction[] => {
        const object = transform(node, view);
        if (object === undefined) return [];
        const unchanged = { kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision } as const;
        return [{ preconditions: [unchanged], changes: [{ kind: 'put', table: 'node', object }] }];
      }),
  };
  return (loops: readonly Loop[]): readonly Loop[] => [...loops, loop];
}

/** A loop that raises the feature level as soon as any one node supports it. */
const prematureLevelLoop: Loop = {
  name: 'injected bug',
  start: () => undefined,
  mark: () => undefined,
  nextDeadline: () => undefined,
  reconcile: (view): readonly Transaction[] => {
    const cluster = view.cluster();
    const FeatureLevel = Math.max(
      ...[...view.list('node')].map((node) => rucheVersionOf(node.Description).NewestLevel),
    );
    if (cluster === undefined || FeatureLevel <= cluster.Internal.FeatureLevel) return [];
    const object = { ...cluster, Internal: { ...cluster.Internal, FeatureLevel } };
    return [{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }];
  },
};

/** Bugs that require several managers. */
export const clusterBugs: readonly Bug[] = [
  {
    name: 'connected-node-marked-down',
    description: 'a node that has a session with another manager is occasionally marked down',
    managers: 3,
    emphasizedFaults: [],
    seams: (random) => ({
      loops: withNodeRewriteLoop((node, view) => {
        const hasSession = node.Internal.SessionOwner !== undefined && node.Status.State === 'ready';
        if (!hasSession || view.storeTime % 7 !== 0 || !withProbability(random, 1 / 100)) return undefined;
        const { SessionID: _sessionId, SessionOwner: _sessionOwner, ...Internal } = node.Internal;
        const Status = { ...node.Status, State: 'down', Message: 'heartbeat failure' } as const;
        return { ...node, Status, Internal: { ...Internal, DownSince: view.storeTime } };
      }),
    }),
  },
  {
    name: 'drain-skips-other-managers',
    description: "a task is stopped when only one manager's nodes have removed it from their load balancers",
    managers: 3,
    faultPhaseMs: 60_000,
    seed: 8,
    emphasizedFaults: [],
    seams: () => ({
      queryManager:
        () =>
        async (_manager, { index }) =>
          index,
    }),
  },
  {
    name: 'premature-feature-level',
    description: 'the feature level is raised when the first node supports it instead of the last',
    managers: 3,
    emphasizedFaults: ['upgrade'],
    seams: () => ({ loops: (loops) => [...loops, prematureLevelLoop] }),
  },
  {
    name: 'unowned-nodes-never-down',
    description: 'nodes whose manager has died are never marked down',
    seed: 8,
    managers: 3,
    emphasizedFaults: ['powerLoss'],
    seams: () => ({
      loops: withNodeRewriteLoop((node) => {
        if (node.Status.State !== 'down') return undefined;
        const { DownSince: _since, ...Internal } = node.Internal;
        return {
          ...node,
          Status: { ...node.Status, State: 'unknown', Message: 'waiting for the node to reconnect' },
          Internal,
        };
      }),
    }),
  },
];
