import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run } from '../../support/command.ts';
import { importSlip } from '../../support/demo-images.ts';

/** The scheduling demo from the talks, with its original commands, on three nodes with 4 GB each. */
let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({
    workers: 2,
    heartbeat: 'long',
    isolateNetworks: true,
    configuration: () => ({ offerMemoryBytes: 4 * 1024 ** 3 }),
  });
  await importSlip(cluster, 'v0.0.1');
  await runShell('docker network create --driver overlay disco');
});
afterAll(() => cluster?.dispose());
afterEach(async () => {
  const services = await cluster.docker('service', 'ls', '-q');
  if (services !== '') await cluster.docker('service', 'rm', ...services.split('\n'));
  for (const node of names) await cluster.docker('node', 'update', '--availability', 'active', node);
});

const names = ['node1', 'node2', 'node3'];
const slip = 'ippontrain/slip:v0.0.1';

/** Runs a demo command in a shell that is connected to the manager. */
async function runShell(line: string): Promise<{ readonly out: string; readonly all: string }> {
  const env = { DOCKER_HOST: `unix://${cluster.manager.socket}`, DOCKER_CONFIG: '/nonexistent', DOCKER_CONTEXT: '' };
  const { status, stdout, stderr } = await run('sh', ['-c', line], { env });
  if (status !== 0) throw new Error(`${line} exited with status ${status}: ${stderr}${stdout}`);
  return { out: stdout.trim(), all: `${stdout}${stderr}` };
}

const tasksPerNode = (taskNodes: readonly string[]) =>
  names.map((name) => taskNodes.filter((taskNode) => taskNode === name).length);

test('a paused node keeps its tasks and gets no new ones, a drained node loses them, and an active node gets tasks again', async () => {
  await runShell(`docker service create --replicas 3 --network disco --name slip ${slip}`);
  await cluster.waitForTaskNodes('slip', (taskNodes) => tasksPerNode(taskNodes).join() === '1,1,1');

  await runShell('docker node update --availability pause node2');
  await runShell('docker service scale slip=6');
  await cluster.waitForTaskNodes('slip', (taskNodes) => taskNodes.length === 6);
  expect(tasksPerNode(await cluster.runningTaskNodes('slip'))[1]).toBe(1);
  expect((await runShell('docker node ls')).out).toMatch(/node2\s+Ready\s+Pause/);

  const [slot] = (await runShell("docker service ps --filter node=node2 --format '{{.Name}}' slip")).out.split('\n');
  await runShell('docker node update --availability drain node2');
  await cluster.waitForTaskNodes('slip', (taskNodes) => taskNodes.length === 6 && !taskNodes.includes('node2'), 30_000);
  const history = (await runShell('docker service ps slip')).out;
  expect(history).toMatch(new RegExp(`\\\\_ ${slot} .* node2\\s+Shutdown\\s+Shutdown`));

  await runShell('docker node update --availability active node2');
  expect((await runShell('docker node ls')).out).toMatch(/node2\s+Ready\s+Active/);
  expect(tasksPerNode(await cluster.runningTaskNodes('slip'))[1]).toBe(0);
  await runShell('docker service scale slip=7');
  await cluster.waitForTaskNodes('slip', (taskNodes) => tasksPerNode(taskNodes)[1] === 1);
});

test('supports node labels with and without values, and constraints on labels', async () => {
  await runShell(`docker service create --replicas 3 --network disco --name slip ${slip}`);
  await runShell('docker node update --label-add datacenter=bdxio node3');
  await runShell('docker service update --constraint-add node.labels.datacenter==bdxio --detach=true slip');
  await runShell('docker service scale --detach=true slip=2');
  await cluster.waitForTaskNodes('slip', (taskNodes) => taskNodes.join() === 'node3,node3', 60_000);

  await runShell('docker node update --label-add ssd node1');
  expect((await runShell("docker node inspect --format '{{json .Spec.Labels}}' node1")).out).toBe('{"ssd":""}');
  await runShell('docker node update --label-rm ssd node1');
  await runShell('docker node update --label-rm datacenter node3');
});

test('spreads tasks across label values and constrains tasks to a hostname', async () => {
  await runShell('docker node update --label-add datacenter=east node1');
  await runShell('docker node update --label-add datacenter=west node2');
  await runShell('docker node update --label-add datacenter=west node3');
  await runShell(
    `docker service create --detach --name spread --replicas 4 --placement-pref 'spread=node.labels.datacenter' ${slip}`,
  );
  await cluster.waitForTaskNodes('spread', (taskNodes) => tasksPerNode(taskNodes).join() === '2,1,1');
  await runShell(`docker service create --detach --name there --replicas 3 --constraint node.hostname==node2 ${slip}`);
  await cluster.waitForTaskNodes('there', (taskNodes) => tasksPerNode(taskNodes).join() === '0,3,0');
  for (const node of names) await runShell(`docker node update --label-rm datacenter ${node}`);
});

test('accepts a constraint with an unknown key, and its pending tasks report the reason', async () => {
  await runShell(`docker service create --detach --name lost --constraint 'region!=east' ${slip}`);
  await expect
    .poll(async () => (await runShell('docker service ps --no-trunc lost')).out)
    .toMatch(
      /Pending .*no suitable node \(scheduling constraints not satisfied on 3 nodes; constraint key 'region' is unknown, did you mean 'node.labels.region'\?\)/,
    );
});

test('a 4 GB node fits one 3 GB reservation, so three tasks run and three stay pending with a reason', async () => {
  await runShell(`docker service create --reserve-memory 3g --replicas 3 --name slip --network disco ${slip}`);
  await cluster.waitForTaskNodes('slip', (taskNodes) => tasksPerNode(taskNodes).join() === '1,1,1');
  await runShell('docker service scale --detach=true slip=6');
  const pendingTasks = async () => {
    const { out } = await runShell(
      "docker service ps --no-trunc --format '{{.Name}} {{.CurrentState}} {{.Error}}' slip",
    );
    return out.split('\n').filter((line) => / Pending /.test(line));
  };
  await expect.poll(async () => (await pendingTasks()).length).toBe(3);
  await expect
    .poll(async () => (await pendingTasks()).every((line) => /insufficient resources on 3 nodes/.test(line)))
    .toBe(true);
  expect((await pendingTasks()).map((line) => line.split(' ')[0]).sort()).toEqual(['slip.4', 'slip.5', 'slip.6']);
});

test('a 3 GB limit is applied to containers but does not restrict scheduling', async () => {
  await runShell(`docker service create --limit-memory 3g --replicas 6 --name slip --network disco ${slip}`);
  await cluster.waitForTaskNodes('slip', (taskNodes) => tasksPerNode(taskNodes).join() === '2,2,2');
  const [id] = (await runShell('docker ps -q')).out.split('\n');
  expect((await runShell(`docker container inspect --format="{{ .HostConfig.Memory }}" ${id}`)).out).toBe('3221225472');
});

test('warns if the reservation exceeds the limit', async () => {
  const { all } = await runShell(
    `docker service create --detach --limit-memory 1g --reserve-memory 2g --name odd ${slip}`,
  );
  expect(all).toContain('--reserve-memory (2 GiB) is above --limit-memory (1 GiB)');
});

test('a replicated service runs its replica count, and a global service runs one task per node', async () => {
  await runShell(`docker service create --detach --mode replicated --name some --replicas 2 ${slip}`);
  await runShell(`docker service create --mode global --name all ${slip}`);
  await cluster.waitForTaskNodes('all', (taskNodes) => taskNodes.join() === names.join());
  expect(
    (await runShell("docker service ls --format '{{.Name}} {{.Mode}} {{.Replicas}}'")).out.split('\n').sort(),
  ).toEqual(['all global 3/3', 'some replicated 2/2']);
});
