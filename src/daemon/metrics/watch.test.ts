import { readFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import type { SwarmNode } from '../../node/lifecycle/swarm-node.ts';
import { createLog } from '../log.ts';
import { Measures } from './measures.ts';
import { DaemonWatch } from './watch.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
const watches: DaemonWatch[] = [];
let lookAway: () => Promise<void>;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(async () => {
  await Promise.all(watches.splice(0).map((watch) => watch.stop()));
  await nodes.dispose();
});

async function watchOn(swarm?: SwarmNode): Promise<DaemonWatch> {
  const place = { host: '127.0.0.1', port: 0 };
  const watch = await DaemonWatch.start({ ...place, version: '1', measures: new Measures(), log: createLog('silent') });
  watches.push(watch);
  if (swarm !== undefined) lookAway = watch.look({ swarm, engine: { info: async () => ({ Name: 'node1' }) } });
  return watch;
}

const get = async (watch: DaemonWatch, path: string) => {
  const response = await fetch(`${watch.address}${path}`);
  return { status: response.status, text: await response.text() };
};
/** The values of a metric by its labels, as the text has them. */
const valuesOf = async (watch: DaemonWatch, name: string) =>
  (await get(watch, '/metrics')).text
    .split('\n')
    .filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));

test('answers while the daemon starts, and refuses what it is not there for', async () => {
  const watch = await watchOn();
  expect(await get(watch, '/health')).toEqual({ status: 200, text: '{"healthy":true}\n' });
  expect(await get(watch, '/ready')).toEqual({
    status: 503,
    text: '{"ready":false,"reason":"the daemon is starting"}\n',
  });
  expect(await valuesOf(watch, 'ruche_build_info')).toEqual(['ruche_build_info{version="1"} 1']);
  expect((await get(watch, '/')).status).toBe(404);
  expect((await fetch(`${watch.address}/metrics`, { method: 'POST' })).status).toBe(405);
});

test('a leader tells how far the others are, and a manager that lost the majority is not ready', async () => {
  const place = ownPlace();
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(place), signal);
  await joinAs('manager', second, first, place.address);
  const [leader, follower] = [await watchOn(first), await watchOn(second)];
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
  const told = [...(await get(leader, '/metrics')).text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
  expect(told.filter((name) => !page.includes(`\`${name}`))).toEqual([]);

  await first.stop();
  await expect.poll(() => valuesOf(follower, 'ruche_raft_has_leader')).toEqual(['ruche_raft_has_leader 0']);
  expect(await get(follower, '/ready')).toMatchObject({
    status: 503,
    text: expect.stringContaining('no manager leads'),
  });
  expect((await get(follower, '/health')).status).toBe(200);
  await lookAway();
  expect(await get(follower, '/ready')).toMatchObject({ status: 503, text: expect.stringContaining('is stopping') });
});
