import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run } from '../../support/command.ts';
import { runUntilStopped } from '../../support/engines.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 2, heartbeat: 'long' });
});
afterAll(() => cluster?.dispose());

const ruche = (...args: readonly string[]) =>
  run(process.execPath, ['dist/ruche.mjs', ...args, '--socket', cluster.manager.socket]);

const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...runUntilStopped());

const allOn = (node: string, count: number) => (nodes: readonly string[]) =>
  nodes.length === count && nodes.every((name) => name === node);

test('predicts that a group moves as one, which it then does', async () => {
  await cluster.docker('node', 'update', '--availability', 'pause', 'node3');
  const group = ['--label', 'ruche.placement.with=app,cache', '--constraint', 'node.role==worker'];
  await create('app', '--replicas', '2', ...group);
  await create('cache', ...group);
  await cluster.waitForTaskNodes('app', allOn('node2', 2));
  await cluster.waitForTaskNodes('cache', allOn('node2', 1));

  const weak = await ruche('what-if');
  expect(weak.status).toBe(2);
  expect(weak.stdout).toContain('2 of 3 nodes are single points of failure.');
  expect(weak.stdout).toContain('If node1 fails:\n  the managers lose their quorum');
  expect(weak.stdout).toContain('If node2 fails:\n  app goes down: no suitable node');

  await cluster.docker('node', 'update', '--availability', 'active', 'node3');
  const drain = await ruche('what-if', '--drain', 'node2');
  expect(drain.status).toBe(0);
  expect(drain.stdout).toMatch(/app +2 -> 2 +2 moved; new tasks on node3/);
  expect((await ruche('explain', 'app')).stdout).toContain('is not satisfied: the group is on node2');

  await cluster.docker('node', 'update', '--availability', 'drain', 'node2');
  await cluster.waitForTaskNodes('app', allOn('node3', 2));
  await cluster.waitForTaskNodes('cache', allOn('node3', 1));
});
