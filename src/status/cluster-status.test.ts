import { expect, test } from 'vitest';
import { cluster, clusterObject, put, write } from '../../test/support/store/fixtures.ts';
import { LEVEL_0_7 } from '../model/index.ts';
import { assessCluster } from './cluster-status.ts';

test.each([
  { nodes: 3, reportedMs: undefined },
  { nodes: 1_250, reportedMs: 1_200 },
])('reports $reportedMs as the slowed heartbeat period of $nodes nodes', ({ nodes, reportedMs }) => {
  const store = cluster({ nodes });
  const object = clusterObject();
  write(store, [put('cluster', { ...object, Internal: { ...object.Internal, FeatureLevel: LEVEL_0_7 } })]);
  const steps = assessCluster(
    { view: () => store, storeNow: () => 0, leader: () => undefined },
    {
      probes: undefined,
      own: undefined,
      permissions: undefined,
      accessWarnings: [],
      standbyResponses: new Map(),
      environment: { now: 0, sha256: (text) => text },
    },
  );
  let step = steps.next();
  while (!step.done) step = steps.next();
  expect(step.value.Nodes.SlowedHeartbeatMs).toBe(reportedMs);
});
