import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { waitForReplicas } from '../../support/services.ts';

/** Covers the items of test/conformance/checklist.md that no other test covers. */

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 2, heartbeat: 'long' });
});
afterAll(() => cluster?.dispose());

const docker = (line: string) => cluster.docker(...line.split(' '));

test('a three-character ID prefix identifies a service for inspect and rm', async () => {
  const ids: string[] = [];
  for (let number = 1; number <= 3; number++)
    ids.push(
      await cluster.docker('service', 'create', '-d', '-q', '--name', `p${number}`, '--replicas', '0', 'busybox'),
    );
  const prefixes = ids.map((id) => id.slice(0, 3));
  const unique = prefixes.findIndex((prefix) => prefixes.filter((other) => other === prefix).length === 1);
  expect(await docker(`service inspect --format {{.ID}} ${prefixes[unique]}`)).toBe(ids[unique]);
  expect(await docker(`service rm ${prefixes[unique]}`)).toBe(prefixes[unique]);
  expect((await docker('service ls -q')).split('\n').sort()).toEqual(
    ids.flatMap((id, at) => (at === unique ? [] : [id.slice(0, 12)])).sort(),
  );
});

test('the name filter matches by prefix, and the CLI still resolves the exact name', async () => {
  for (const name of ['we', 'web'])
    await cluster.docker('service', 'create', '-d', '-q', '--name', name, 'busybox', ...runUntilStopped());
  expect((await docker('service ls --filter name=we --format {{.Name}}')).split('\n').sort()).toEqual(['we', 'web']);
  await waitForReplicas(cluster.manager, 'we');
  expect(await docker('service ps we --format {{.Name}}')).toBe('we.1');
});

test('redeploying an unchanged stack keeps its tasks, and a changed stack replaces them', async () => {
  const deploy = (environment: readonly string[], replicas = 2) => {
    const app = { image: 'busybox', command: ['sleep', '600'], stop_signal: 'KILL', environment, networks: ['a', 'b'] };
    // The constraint keeps the tasks pending. These daemons share a host, so only one of them could set up networks.
    const services = { app: { ...app, deploy: { replicas, placement: { constraints: ['node.labels.a==b'] } } } };
    const input = JSON.stringify({ version: '3.8', services, networks: { a: {}, b: {} } });
    return cluster.manager.dockerOk(['stack', 'deploy', '--resolve-image', 'never', '-c', '-', 'shop'], { input });
  };
  const tasks = async () => (await docker('service ps -q -f desired-state=running shop_app')).split('\n').sort();
  await deploy(['A=1', 'B=2']);
  await expect.poll(tasks).toHaveLength(2);
  const first = await tasks();
  await deploy(['B=2', 'A=1']);
  // Once the leader has reconciled this later change, it has also processed the second deployment.
  await docker('service scale -d shop_app=3');
  await expect.poll(tasks).toHaveLength(3);
  const all = await tasks();
  expect(all).toEqual(expect.arrayContaining(first));
  await deploy(['A=2'], 3);
  await expect.poll(tasks).not.toEqual(all);
  await docker('stack rm shop');
});

test('after token rotation, the old token is rejected and existing nodes remain members', async () => {
  const [worker, joiningNode] = cluster.workers;
  if (worker === undefined || joiningNode === undefined) throw new Error('the cluster must have two workers');
  await joiningNode.dockerOk(['swarm', 'leave']);
  const old = await docker('swarm join-token -q worker');
  const fresh = await docker('swarm join-token --rotate -q worker');
  expect(fresh).not.toBe(old);
  const join = (token: string) => joiningNode.docker(['swarm', 'join', '--token', token, cluster.manager.address]);
  const rejected = await join(old);
  expect(rejected.status).not.toBe(0);
  expect(rejected.stderr).toContain('A valid join token is necessary to join this cluster');
  expect((await join(fresh)).status).toBe(0);
  await cluster.waitForNodes((nodes) => nodes.filter(({ Status }) => Status === 'Ready').length === 3);
  expect(await worker.docker(['info', '--format', '{{.Swarm.LocalNodeState}}'])).toMatchObject({ stdout: 'active\n' });
});
