import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run } from '../../support/command.ts';
import { importSlip } from '../../support/demo-images.ts';

/** The scheduling demo of the talks, as it was typed: three nodes with 4 GB each. */
let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({
    workers: 2,
    isWired: true,
    configuration: () => ({ offerMemoryBytes: 4 * 1024 ** 3 }),
  });
  await importSlip(cluster, 'v0.0.1');
  await type('docker network create --driver overlay disco');
}, 120_000);
afterAll(() => cluster?.dispose(), 120_000);
afterEach(async () => {
  const services = await cluster.docker('service', 'ls', '-q');
  if (services !== '') await cluster.docker('service', 'rm', ...services.split('\n'));
  for (const node of names) await cluster.docker('node', 'update', '--availability', 'active', node);
});

const names = ['node1', 'node2', 'node3'];
const slip = 'ippontrain/slip:v0.0.1';

/** A line of the demo, typed into a shell that speaks to the manager. */
async function type(line: string): Promise<{ readonly out: string; readonly all: string }> {
  const env = { DOCKER_HOST: `unix://${cluster.manager.socket}`, DOCKER_CONFIG: '/nonexistent', DOCKER_CONTEXT: '' };
  const { status, stdout, stderr } = await run('sh', ['-c', line], { env });
  if (status !== 0) throw new Error(`${line} ended with ${status}: ${stderr}${stdout}`);
  return { out: stdout.trim(), all: `${stdout}${stderr}` };
}

const counts = (places: readonly string[]) => names.map((name) => places.filter((place) => place === name).length);

test('a paused node keeps what it has and gets nothing new; a drained one loses it; an active one may have some again', async () => {
  await type(`docker service create --replicas 3 --network disco --name slip ${slip}`);
  await cluster.untilPlaces('slip', (places) => counts(places).join() === '1,1,1');

  await type('docker node update --availability pause node2');
  await type('docker service scale slip=6');
  await cluster.untilPlaces('slip', (places) => places.length === 6);
  expect(counts(await cluster.placesOf('slip'))[1]).toBe(1);
  expect((await type('docker node ls')).out).toMatch(/node2\s+Ready\s+Pause/);

  const [slot] = (await type("docker service ps --filter node=node2 --format '{{.Name}}' slip")).out.split('\n');
  await type('docker node update --availability drain node2');
  await cluster.untilPlaces('slip', (places) => places.length === 6 && !places.includes('node2'), 30_000);
  const history = (await type('docker service ps slip')).out;
  expect(history).toMatch(new RegExp(`\\\\_ ${slot} .* node2\\s+Shutdown\\s+Shutdown`));

  await type('docker node update --availability active node2');
  expect((await type('docker node ls')).out).toMatch(/node2\s+Ready\s+Active/);
  expect(counts(await cluster.placesOf('slip'))[1]).toBe(0);
  await type('docker service scale slip=7');
  await cluster.untilPlaces('slip', (places) => counts(places)[1] === 1);
});

test('a label of a node, with and without a value, and a constraint on it', async () => {
  await type(`docker service create --replicas 3 --network disco --name slip ${slip}`);
  await type('docker node update --label-add datacenter=bdxio node3');
  await type('docker service update --constraint-add node.labels.datacenter==bdxio --detach=true slip');
  await type('docker service scale --detach=true slip=2');
  await cluster.untilPlaces('slip', (places) => places.join() === 'node3,node3', 60_000);

  await type('docker node update --label-add ssd node1');
  expect((await type("docker node inspect --format '{{json .Spec.Labels}}' node1")).out).toBe('{"ssd":""}');
  await type('docker node update --label-rm ssd node1');
  await type('docker node update --label-rm datacenter node3');
});

test('tasks are spread over the values of a label, and kept to a host name', async () => {
  await type('docker node update --label-add datacenter=east node1');
  await type('docker node update --label-add datacenter=west node2');
  await type('docker node update --label-add datacenter=west node3');
  await type(
    `docker service create --detach --name spread --replicas 4 --placement-pref 'spread=node.labels.datacenter' ${slip}`,
  );
  await cluster.untilPlaces('spread', (places) => counts(places).join() === '2,1,1');
  await type(`docker service create --detach --name there --replicas 3 --constraint node.hostname==node2 ${slip}`);
  await cluster.untilPlaces('there', (places) => counts(places).join() === '0,3,0');
  for (const node of names) await type(`docker node update --label-rm datacenter ${node}`);
});

test('a constraint on a key that does not exist is taken, and its tasks wait and say why', async () => {
  await type(`docker service create --detach --name lost --constraint 'region!=east' ${slip}`);
  await expect
    .poll(async () => (await type('docker service ps --no-trunc lost')).out, { timeout: 10_000 })
    .toMatch(
      /Pending .*no suitable node \(scheduling constraints not satisfied on 3 nodes; constraint key 'region' is unknown, did you mean 'node.labels.region'\?\)/,
    );
});

test('3 GB are reserved once on a node of 4 GB: three tasks run, three more wait and say why', async () => {
  await type(`docker service create --reserve-memory 3g --replicas 3 --name slip --network disco ${slip}`);
  await cluster.untilPlaces('slip', (places) => counts(places).join() === '1,1,1');
  await type('docker service scale --detach=true slip=6');
  const waiting = async () => {
    const { out } = await type("docker service ps --no-trunc --format '{{.Name}} {{.CurrentState}} {{.Error}}' slip");
    return out.split('\n').filter((line) => / Pending /.test(line));
  };
  await expect.poll(async () => (await waiting()).length, { timeout: 10_000 }).toBe(3);
  await expect
    .poll(async () => (await waiting()).every((line) => /insufficient resources on 3 nodes/.test(line)))
    .toBe(true);
  expect((await waiting()).map((line) => line.split(' ')[0]).sort()).toEqual(['slip.4', 'slip.5', 'slip.6']);
});

test('a limit of 3 GB lets all six run, and is in force', async () => {
  await type(`docker service create --limit-memory 3g --replicas 6 --name slip --network disco ${slip}`);
  await cluster.untilPlaces('slip', (places) => counts(places).join() === '2,2,2');
  const [id] = (await type('docker ps -q')).out.split('\n');
  expect((await type(`docker container inspect --format="{{ .HostConfig.Memory }}" ${id}`)).out).toBe('3221225472');
});

test('a reservation above the limit is warned of', async () => {
  const { all } = await type(`docker service create --detach --limit-memory 1g --reserve-memory 2g --name odd ${slip}`);
  expect(all).toContain('--reserve-memory (2147483648 bytes) is above --limit-memory (1073741824 bytes)');
});

test('replicated, or global: one on each node', async () => {
  await type(`docker service create --detach --mode replicated --name some --replicas 2 ${slip}`);
  await type(`docker service create --mode global --name all ${slip}`);
  await cluster.untilPlaces('all', (places) => places.join() === names.join());
  expect((await type("docker service ls --format '{{.Name}} {{.Mode}} {{.Replicas}}'")).out.split('\n').sort()).toEqual(
    ['all global 3/3', 'some replicated 2/2'],
  );
});
