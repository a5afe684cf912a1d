import { afterAll, beforeAll, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { Cluster, type ListedNode } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 3 });
});
afterAll(() => cluster?.dispose());

const names = ['node1', 'node2', 'node3', 'node4'];
const notManagerMessage =
  "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.";

const nodeIdOf = (name: string) => cluster.docker('node', 'inspect', '--format', '{{.ID}}', name);
const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...runUntilStopped());

test('lists all nodes with their hostnames, states and roles', async () => {
  const nodes = (await cluster.nodes()).sort((a, b) => a.Hostname.localeCompare(b.Hostname));
  expect(nodes.map(({ Hostname, Status, Availability }) => [Hostname, Status, Availability])).toEqual(
    names.map((name) => [name, 'Ready', 'Active']),
  );
  expect(nodes.map(({ ManagerStatus }) => ManagerStatus)).toEqual(['Leader', '', '', '']);
  const pretty = await cluster.docker('node', 'inspect', '--pretty', 'node2');
  expect(pretty).toMatch(/Hostname:\s+node2/);
  expect(pretty).toMatch(/State:\s+Ready/);
  expect(pretty).toMatch(/TrustRoot|TLS Info/);
});

test('a worker reports its role and its managers, and rejects manager-only requests', async () => {
  const worker = cluster.node('node2');
  const [managerId, workerId] = [await nodeIdOf('node1'), await nodeIdOf('node2')];
  const { Swarm, Name } = (await worker.get('/info')).body as { Swarm: unknown; Name: string };
  expect(Name).toBe('node2');
  expect(Swarm).toMatchObject({
    NodeID: workerId,
    NodeAddr: worker.address.split(':')[0],
    LocalNodeState: 'active',
    ControlAvailable: false,
    Error: '',
    RemoteManagers: [{ NodeID: managerId, Addr: cluster.manager.address }],
  });
  expect((await worker.call('HEAD', '/_ping')).headers.swarm).toBe('active/worker');
  for (const path of ['/nodes', '/services', '/tasks', '/secrets', '/configs', '/swarm'])
    expect(await worker.get(path), path).toMatchObject({ status: 503, body: { message: notManagerMessage } });
  const again = await worker.docker(['swarm', 'join', '--token', 'x', cluster.manager.address]);
  expect(again.stderr).toContain('This node is already part of a swarm');
});

test('rejects a join with a wrong token or with the token of another swarm', async () => {
  const worker = cluster.node('node4');
  await worker.dockerOk(['swarm', 'leave']);
  const token = await cluster.docker('swarm', 'join-token', '-q', 'worker');
  const { address } = cluster.manager;
  const join = async (joinToken: string, managerAddress = address) =>
    (await worker.docker(['swarm', 'join', '--token', joinToken, managerAddress])).stderr;
  const wrong = `${token.slice(0, -25)}${'a'.repeat(25)}`;
  expect(await join(wrong)).toContain(
    'rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster',
  );
  const other = `SWMTKN-1-${'0'.repeat(49)}1-${token.slice(-25)}`;
  expect(await join(other)).toContain('remote CA does not match fingerprint. Expected: 00000');
  await expect.poll(() => worker.output).toMatch(/"code":"join-ca-mismatch".*failed to join the swarm/);
  expect(await join(token, '127.0.0.1:9')).toMatch(/failed to connect to a manager at 127.0.0.1:9 .*ECONNREFUSED/);
  expect((await worker.docker(['info', '--format', '{{.Swarm.LocalNodeState}}'])).stdout.trim()).toBe('inactive');

  await cluster.waitForStatus('node4', 'Down');
  const down = await nodeIdOf('node4');
  await cluster.docker('node', 'rm', down);
  const joinOutput = await worker.dockerOk(['swarm', 'join', '--token', token, address]);
  expect(joinOutput).toBe('This node joined a swarm as a worker.');
  await cluster.waitForStatus('node4', 'Ready');
  expect(await nodeIdOf('node4')).not.toBe(down);
});

test('an image that exists only on one worker runs on all nodes by ID, but not by name', async () => {
  const [builder, other] = [cluster.node('node2'), cluster.node('node3')];
  await importImages(builder, { 'made-there:1': ['LABEL made=there'] });
  const id = await builder.dockerOk(['image', 'ls', '-q', '--no-trunc', 'made-there:1']);
  const createGlobal = (name: string, image: string) =>
    cluster.docker(
      'service',
      'create',
      '-q',
      '--detach',
      '--name',
      name,
      '--mode',
      'global',
      image,
      ...runUntilStopped(),
    );
  await createGlobal('by-id', id);
  await cluster.waitForTaskNodes('by-id', (taskNodes) => taskNodes.length === 4);
  await createGlobal('by-name', 'made-there:1');
  const errors = () => cluster.docker('service', 'ps', '--no-trunc', '--format', '{{.Node}} {{.Error}}', 'by-name');
  await expect.poll(errors).toMatch(/node3 "?No such image: made-there:1/);
  expect(await other.dockerOk(['image', 'inspect', '--format', '{{.RepoTags}}', id])).toBe('[]');
  await cluster.docker('service', 'rm', 'by-id', 'by-name');
});

test('an image that exists only on the manager runs on all nodes', async () => {
  await cluster.docker('tag', 'busybox', 'made-here:1');
  const command = ['made-here:1', ...runUntilStopped()];
  await cluster.docker('service', 'create', '-q', '--detach', '--name', 'made-here', '--mode', 'global', ...command);
  await cluster.waitForTaskNodes('made-here', (taskNodes) => taskNodes.length === 4);
  const worker = cluster.node('node3');
  const container = await worker.dockerOk(['ps', '-q', '--filter', 'name=made-here']);
  expect(await worker.dockerOk(['inspect', '--format', '{{.Image}}', container])).toBe(
    await cluster.docker('image', 'ls', '-q', '--no-trunc', 'busybox'),
  );
  await cluster.docker('service', 'rm', 'made-here');
});

test('a global service runs on all nodes, and its logs include every node', async () => {
  await create('everywhere', '--mode', 'global');
  await cluster.waitForTaskNodes('everywhere', (taskNodes) => taskNodes.length === 4);
  expect(await cluster.runningTaskNodes('everywhere')).toEqual(names);
  const lines = (await cluster.docker('service', 'logs', 'everywhere')).split('\n');
  expect(lines.map((line) => line.replace(/^everywhere\.0\.\w+@(\w+)\s+\| /, '$1 ')).sort()).toEqual(
    names.map((name) => `${name} started`),
  );
  const tasks = await cluster.docker('node', 'ps', '--format', '{{.Node}} {{.DesiredState}}', 'node3');
  expect(tasks).toBe('node3 Running');
  await cluster.docker('service', 'rm', 'everywhere');
});

test('service logs support --follow and --tail across nodes', async () => {
  const command = ['sh', '-c', 'for n in $(seq 1000); do echo line $n; done; sleep 1; echo last'];
  await cluster.docker(
    'service',
    'create',
    '-q',
    '-d',
    '--name',
    'writer',
    '--replicas',
    '4',
    '--restart-condition',
    'none',
    'busybox',
    ...command,
  );
  const follow = cluster.manager.docker(['service', 'logs', '--follow', '--raw', 'writer'], { timeoutMs: 30_000 });
  await cluster.docker('service', 'ps', 'writer');
  const finished = async () => {
    const states = await cluster.docker('service', 'ps', '--format', '{{.CurrentState}}', 'writer');
    return states.split('\n').every((state) => state.startsWith('Complete'));
  };
  await cluster.waitForTaskNodes('writer', (taskNodes) => taskNodes.length === 0);
  await waitFor('the writer has finished', finished);
  const all = (await cluster.docker('service', 'logs', '--raw', 'writer')).split('\n');
  expect(all).toHaveLength(4 * 1001);
  expect(all.filter((line) => line === 'last')).toHaveLength(4);
  const tail = (await cluster.docker('service', 'logs', '--raw', '--tail', '1', 'writer')).split('\n');
  expect(tail).toEqual(Array(4).fill('last'));
  await cluster.docker('service', 'rm', 'writer');
  const followed = (await follow).stdout.trim().split('\n');
  expect(followed.sort()).toEqual(all.sort());
});

test('pause keeps existing tasks and accepts no new ones, drain moves tasks, and active accepts tasks again', async () => {
  await create('web', '--replicas', '4');
  await cluster.waitForTaskNodes('web', (taskNodes) => taskNodes.join() === names.join());
  await cluster.docker('node', 'update', '--availability', 'pause', 'node3');
  await cluster.docker('service', 'scale', '--detach', 'web=8');
  await cluster.waitForTaskNodes('web', (taskNodes) => taskNodes.length === 8);
  expect((await cluster.runningTaskNodes('web')).filter((name) => name === 'node3')).toHaveLength(1);
  await cluster.docker('node', 'update', '--availability', 'drain', 'node3');
  await cluster.waitForTaskNodes('web', (taskNodes) => taskNodes.length === 8 && !taskNodes.includes('node3'));
  await cluster.docker('node', 'update', '--availability', 'active', 'node3');
  await cluster.docker('service', 'scale', '--detach', 'web=9');
  await cluster.waitForTaskNodes('web', (taskNodes) => taskNodes.length === 9 && taskNodes.includes('node3'));
  await cluster.docker('service', 'rm', 'web');
});

test('a killed worker is marked down, its tasks are rescheduled, and it returns with the same ID', async () => {
  await create('steady', '--replicas', '4', '--restart-delay', '0s');
  await cluster.waitForTaskNodes('steady', (taskNodes) => taskNodes.join() === names.join());
  const worker = cluster.node('node2');
  const [id, container] = [await nodeIdOf('node2'), await worker.dockerOk(['ps', '-q', '--no-trunc'])];
  // A stopped process is as silent as a dead host. A killed one would close its connection and get a grace period.
  process.kill(worker.pid, 'SIGSTOP');
  await cluster.waitForStatus('node2', 'Down');
  await worker.kill();
  expect(await cluster.docker('node', 'inspect', '--format', '{{.Status.Message}}', 'node2')).toBe('heartbeat failure');
  await cluster.waitForTaskNodes('steady', (taskNodes) => taskNodes.length === 4 && !taskNodes.includes('node2'));
  const logs = await cluster.manager.docker(['service', 'logs', 'steady']);
  expect(`${logs.stdout}${logs.stderr}`).toContain(
    `node ${await cluster.docker('node', 'inspect', id, '--format', '{{.Description.Hostname}}')} is down`,
  );

  await worker.launch();
  await cluster.waitForStatus('node2', 'Ready');
  expect(await nodeIdOf('node2')).toBe(id);
  // The old container of the rescheduled task kept running while the daemon was down. The daemon now stops it.
  await expect.poll(async () => (await worker.dockerOk(['ps', '-q', '--no-trunc'])) === '').toBe(true);
  expect(await worker.dockerOk(['ps', '-aq', '--no-trunc'])).toContain(container);
  expect(await cluster.runningTaskNodes('steady')).not.toContain('node2');
  await cluster.docker('service', 'rm', 'steady');
});

test('a worker that leaves removes its containers and is marked down', async () => {
  await create('left', '--mode', 'global');
  await cluster.waitForTaskNodes('left', (taskNodes) => taskNodes.length === 4);
  const worker = cluster.node('node3');
  await worker.dockerOk(['swarm', 'leave']);
  expect(await worker.dockerOk(['ps', '-aq'])).toBe('');
  await cluster.waitForStatus('node3', 'Down');
  await cluster.docker('node', 'rm', 'node3');
  await cluster.join(worker);
  await cluster.waitForTaskNodes('left', (taskNodes) => taskNodes.join() === names.join());
  await cluster.docker('service', 'rm', 'left');
});

test('agents keep their tasks running without a manager and reconnect when it returns', async () => {
  // No later test can wait for a node to go down, because agents keep this period until their next heartbeat.
  await setHeartbeat(cluster.manager.socket, 'long');
  await create('lasting', '--replicas', '4');
  await cluster.waitForTaskNodes('lasting', (taskNodes) => taskNodes.join() === names.join());
  const worker = cluster.node('node3');
  const container = await worker.dockerOk(['ps', '-q', '--no-trunc']);
  await cluster.manager.kill();
  // A worker that restarts without a manager keeps its existing tasks.
  await worker.stop();
  await worker.launch();
  expect(await worker.dockerOk(['ps', '-q', '--no-trunc'])).toBe(container);
  expect(await worker.get('/nodes')).toMatchObject({ status: 503, body: { message: notManagerMessage } });
  await cluster.manager.launch();
  await cluster.waitForNodes((nodes) => nodes.every(({ Status }) => Status === 'Ready'));
  expect(await cluster.runningTaskNodes('lasting')).toEqual(names);
  expect(await worker.dockerOk(['ps', '-q', '--no-trunc'])).toBe(container);
  await cluster.docker('service', 'rm', 'lasting');
});

test('removing a ready node requires --force, after which the node stops its tasks', async () => {
  await create('moved', '--replicas', '4');
  await cluster.waitForTaskNodes('moved', (taskNodes) => taskNodes.join() === names.join());
  const worker = cluster.node('node4');
  const id = await nodeIdOf('node4');
  const rejected = await cluster.manager.docker(['node', 'rm', 'node4']);
  expect(rejected.stderr).toContain(
    `rpc error: code = FailedPrecondition desc = node ${id} is not down and can't be removed`,
  );
  await cluster.docker('node', 'rm', '--force', 'node4');
  await cluster.waitForTaskNodes('moved', (taskNodes) => taskNodes.length === 4 && !taskNodes.includes('node4'));
  await expect.poll(() => worker.dockerOk(['ps', '-aq'])).toBe('');
  const info = await worker.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}']);
  expect(info).toContain('error this node was removed from the swarm');
  await worker.dockerOk(['swarm', 'leave']);
  await cluster.join(worker);
  await cluster.waitForStatus('node4', 'Ready');
  await cluster.docker('service', 'rm', 'moved');
});

test('promoting and demoting a worker does not restart its tasks', async () => {
  await create('lasting', '--mode', 'global');
  await cluster.waitForTaskNodes('lasting', (taskNodes) => taskNodes.join() === names.join());
  const worker = cluster.node('node2');
  const container = await worker.dockerOk(['ps', '-q', '--no-trunc']);
  await cluster.docker('node', 'promote', 'node2');
  const statusOf = (nodes: readonly ListedNode[], name: string) =>
    nodes.find(({ Hostname }) => Hostname === name)?.ManagerStatus;
  await cluster.waitForNodes((nodes) => statusOf(nodes, 'node2') === 'Reachable');
  await waitFor('the new manager serves requests', async () => (await worker.docker(['node', 'ls'])).status === 0);
  expect(await worker.dockerOk(['info', '--format', '{{.Swarm.ControlAvailable}} {{.Swarm.Managers}}'])).toBe('true 2');
  await worker.dockerOk(['service', 'update', '-q', '--detach', '--label-add', 'by=node2', 'lasting']);
  expect(await cluster.docker('service', 'inspect', '--format', '{{.Spec.Labels.by}}', 'lasting')).toBe('node2');
  // These logs come from nodes whose sessions are with the other manager.
  const lines = (await worker.dockerOk(['service', 'logs', '--raw', 'lasting'])).split('\n');
  expect(lines).toEqual(Array(4).fill('started'));

  await cluster.docker('node', 'demote', 'node2');
  await cluster.waitForNodes((nodes) => statusOf(nodes, 'node2') === '');
  await waitFor('the demoted node rejects manager requests', async () =>
    (await worker.docker(['node', 'ls'])).stderr.includes("Worker nodes can't be used"),
  );
  await cluster.waitForStatus('node2', 'Ready');
  expect(await worker.dockerOk(['ps', '-q', '--no-trunc'])).toBe(container);
  await cluster.docker('service', 'rm', 'lasting');
});

test("a followed log stream resumes without gaps after the node's daemon restarts", async () => {
  const command = ['sh', '-c', 'n=0; while sleep 0.1; do n=$((n + 1)); echo $n; done'];
  const placementFlags = ['--constraint', 'node.hostname==node3', '--stop-signal', 'KILL'];
  await cluster.docker('service', 'create', '-q', '-d', '--name', 'counter', ...placementFlags, 'busybox', ...command);
  await cluster.waitForTaskNodes('counter', (taskNodes) => taskNodes.join() === 'node3');
  const follow = cluster.manager.docker(['service', 'logs', '--follow', '--raw', 'counter']);
  const worker = cluster.node('node3');
  await worker.stop();
  await worker.launch();
  // The node is never marked down, so only its logs show that the agent has reconnected.
  const tail = async () => {
    const { status, stdout } = await cluster.manager.docker(['service', 'logs', '--raw', '--tail', '1', 'counter']);
    return status === 0 && Number(stdout);
  };
  const lineAfterRestart = await waitFor('the node serves logs again', tail);
  await waitFor('the task writes more output', async () => Number(await tail()) > lineAfterRestart + 5);
  await cluster.docker('service', 'rm', 'counter');
  const { stdout, stderr } = await follow;
  const numbers = stdout.trim().split('\n').map(Number);
  expect(stderr).toBe('');
  expect(numbers).toEqual(numbers.map((_, at) => at + 1));
  expect(numbers.length).toBeGreaterThan(lineAfterRestart);
});
