import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { Traffic } from '../../support/traffic/traffic.ts';

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`traffic-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'long' });
});
let traffic: Traffic | undefined;
afterAll(async () => {
  try {
    await traffic?.stop();
  } finally {
    await swarm?.down();
  }
});

test('no request fails while a service is scaled, updated with and without a canary, drained and rebalanced', async () => {
  const load = await Traffic.start(swarm, 2, 50);
  traffic = load;
  const docker = (line: string) => load.docker('node1', ...line.split(' '));
  await docker('service scale -d served=4');
  await load.waitForConvergence(4);
  await docker('service update -q -d --no-resolve-image --image traffic:2 --update-order start-first served');
  await load.waitForConvergence(4);
  const ruche = (line: string) =>
    succeed(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf('node2')]);
  for (const decision of ['cancel', 'promote']) {
    await docker('service update -q -d --no-resolve-image --image traffic:1 --label-add ruche.update.canary=1 served');
    await expect
      .poll(() => ruche('rollout status served'), { interval: 1_000 })
      .toMatch(/the canary is waiting.*canary +traffic:1 +1\/1.*stable +traffic:2 +3\/3/s);
    expect(await ruche(`rollout ${decision} served`)).toMatch(/(rollback|update) completed/);
  }
  expect(await ruche('rollout status served')).toMatch(/current +traffic:1 +4\/4/);
  await docker('node update --availability drain node3');
  await load.waitForConvergence(4);
  await docker('node update --availability active node3');
  const rebalance = () => ruche('rebalance --yes served');
  expect(await rebalance()).toMatch(/^served\.\d +node[12] +node3$[\s\S]+served: moved (\d) of \1 task/m);
  const nodes = await docker('service ps served --filter desired-state=running --format {{.Node}}');
  expect(new Set(nodes.trim().split('\n')).size).toBe(3);
  expect(await rebalance()).toContain('The tasks are balanced.');
  await docker('service scale -d served=2');
  await load.waitForConvergence(2);
  const { keepAlive, new: newConnections, lookups } = await load.stop();
  expect([keepAlive.failures, newConnections.failures, lookups.failures]).toEqual([[], [], []]);
  expect(keepAlive.all.length).toBeGreaterThan(100);
  expect(newConnections.all.length).toBeGreaterThan(100);
});
