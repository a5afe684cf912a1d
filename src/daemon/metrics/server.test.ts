// @slow

import { readFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import type { SwarmNode } from '../../node/lifecycle/swarm-node.ts';
import { createLog } from '../log.ts';
import { Metrics } from './metrics.ts';
import { MetricsServer } from './server.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
const servers: MetricsServer[] = [];
let detach: () => Promise<void>;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop()));
  await nodes.dispose();
});

async function startServer(swarm?: SwarmNode): Promise<MetricsServer> {
  const listenAddress = { host: '127.0.0.1', port: 0 };
  const server = await MetricsServer.start({
    ...listenAddress,
    version: '1',
    metrics: new Metrics(),
    log: createLog('silent'),
  });
  servers.push(server);
  if (swarm !== undefined) detach = server.attach({ swarm, engine: { info: async () => ({ Name: 'node1' }) } });
  return server;
}

const get = async (server: MetricsServer, path: string) => {
  const response = await fetch(`${server.address}${path}`);
  return { status: response.status, text: await response.text() };
};
/** Returns the sample lines of a metric. */
const valuesOf = async (server: MetricsServer, name: string) =>
  (await get(server, '/metrics')).text
    .split('\n')
    .filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));

test('responds while the daemon starts, and rejects unknown paths and methods', async () => {
  const server = await startServer();
  expect(await get(server, '/health')).toEqual({ status: 200, text: '{"healthy":true}\n' });
  expect(await get(server, '/ready')).toEqual({
    status: 503,
    text: '{"ready":false,"reason":"the daemon is starting"}\n',
  });
  expect(await valuesOf(server, 'ruche_build_info')).toEqual(['ruche_build_info{version="1"} 1']);
  expect((await get(server, '/')).status).toBe(404);
  expect((await fetch(`${server.address}/metrics`, { method: 'POST' })).status).toBe(405);
});

test('a leader reports follower lag, and a manager without quorum is not ready', async () => {
  const listenAddress = uniqueListenAddress();
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(listenAddress), signal);
  await joinAs('manager', second, first, listenAddress.address);
  const [leader, follower] = [await startServer(first), await startServer(second)];
  const id = second.report()?.nodeId;
  await expect
    .poll(() => valuesOf(leader, 'ruche_raft_follower_up'))
    .toEqual([`ruche_raft_follower_up{node_id="${id}"} 1`]);
  await expect
    .poll(() => valuesOf(leader, 'ruche_raft_follower_lag_entries'))
    .toEqual([`ruche_raft_follower_lag_entries{node_id="${id}"} 0`]);
  await expect.poll(() => get(follower, '/ready')).toMatchObject({ status: 200 });
  expect(await valuesOf(follower, 'ruche_raft_has_leader')).toEqual(['ruche_raft_has_leader 1']);
  expect(await valuesOf(follower, 'swarm_manager_leader')).toEqual(['swarm_manager_leader 0']);

  const page = await readFile('docs/reference/metrics.md', 'utf8');
  const exported = [...(await get(leader, '/metrics')).text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
  expect(exported.filter((name) => !page.includes(`\`${name}`))).toEqual([]);

  await first.stop();
  await expect.poll(() => valuesOf(follower, 'ruche_raft_has_leader')).toEqual(['ruche_raft_has_leader 0']);
  expect(await get(follower, '/ready')).toMatchObject({
    status: 503,
    text: expect.stringContaining('has no leader'),
  });
  expect((await get(follower, '/health')).status).toBe(200);
  await detach();
  expect(await get(follower, '/ready')).toMatchObject({ status: 503, text: expect.stringContaining('is stopping') });
});
