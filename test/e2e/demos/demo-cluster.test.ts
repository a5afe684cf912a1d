import { afterAll, beforeAll, expect, test } from 'vitest';
import { findLab, hostPaths, type Lab, labHostAddress } from '../../../src/lab/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';

/** Builds the cluster from the conference talks manually, and checks the exact output of each command. */
const name = `e2e-b-${process.pid}`;
let lab: Lab;
beforeAll(async () => {
  await labOk(['up', '--lab', name, '--no-swarm', '--managers', '3', '--workers', '1']);
  lab = await findLab(name);
});
afterAll(() => labOk(['down', '--lab', name]));

/** Runs a shell command against a host's daemon. Returns its exit status and its combined output. */
async function runShell(host: string, line: string): Promise<{ readonly status: number; readonly output: string }> {
  const DOCKER_HOST = `unix://${hostPaths(lab, { name: host }).socket}`;
  const env = { DOCKER_HOST, DOCKER_CONFIG: '/nonexistent', DOCKER_CONTEXT: '' };
  const { status, stdout } = await run('sh', ['-c', `${line} 2>&1`], { env });
  return { status, output: stdout.trim() };
}

/** Runs a command that must succeed and returns its output. */
async function runOk(host: string, line: string): Promise<string> {
  const { status, output } = await runShell(host, line);
  if (status !== 0) throw new Error(`${line} exited with status ${status}: ${output}`);
  return output;
}

const runFails = async (host: string, line: string): Promise<string> => {
  const { status, output } = await runShell(host, line);
  expect(status).toBe(1);
  return output.replace('Error response from daemon: ', '');
};

const address = (host: string) => labHostAddress(lab, { name: host });
/** Returns the rows of `docker node ls` without node IDs, with columns separated by single spaces. */
const nodes = async (host: string) =>
  (await runOk(host, 'docker node ls'))
    .split('\n')
    .map((line) => line.replace(/^\S+ /, '').trim().split(/ {2,}/).join(' '));
const joinCommand = (output: string) => /^ {4}(docker swarm join .*)$/m.exec(output)?.[1] ?? expect.unreachable(output);

test('swarm init requires a choice among several addresses, and accepts custom ports and non-local addresses', async () => {
  const inNode1 = ['-n', `ruche-lab${lab.number}-node1`];
  await succeed('ip', [...inNode1, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'other']);
  await succeed('ip', [...inNode1, 'address', 'add', '10.99.0.1/24', 'dev', 'eth1']);
  for (const end of ['eth1', 'other']) await succeed('ip', [...inNode1, 'link', 'set', end, 'up']);
  expect(await runFails('node1', 'docker swarm init')).toBe(
    `could not choose an IP address to advertise since this system has multiple addresses on different interfaces (${address('node1')} on eth0 and 10.99.0.1 on eth1) - specify one with --advertise-addr`,
  );
  const outside = await runOk('node1', 'docker swarm init --advertise-addr 203.0.113.9');
  expect(joinCommand(outside)).toMatch(/ 203\.0\.113\.9:2377$/);
  expect(await runFails('node1', 'docker swarm leave')).toBe(
    'You are attempting to leave the swarm on a node that is participating as a manager. Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.',
  );
  expect(await runOk('node1', 'docker swarm leave --force')).toBe('Node left the swarm.');

  const output = await runOk('node1', 'docker swarm init --advertise-addr eth0:7777 --listen-addr eth0:7777');
  const id = await runOk('node1', "docker info --format '{{.Swarm.NodeID}}'");
  const token = await runOk('node1', 'docker swarm join-token -q worker');
  expect(token).toMatch(/^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
  expect(output).toBe(`Swarm initialized: current node (${id}) is now a manager.

To add a worker to this swarm, run the following command:

    docker swarm join --token ${token} ${address('node1')}:7777

To add a manager to this swarm, run 'docker swarm join-token manager' and follow the instructions.`);
});

test('the printed join commands add managers and workers immediately', async () => {
  const managers = joinCommand(await runOk('node1', 'docker swarm join-token manager'));
  expect(await runOk('node2', managers)).toBe('This node joined a swarm as a manager.');
  expect(await nodes('node2')).toEqual([
    'HOSTNAME STATUS AVAILABILITY MANAGER STATUS ENGINE VERSION',
    expect.stringMatching(/^node1 Ready Active Leader \S+$/),
    expect.stringMatching(/^\* node2 Ready Active Reachable \S+$/),
  ]);
  // Join through a different manager, and omit the port so that it defaults to 2377.
  const viaNode2 = (line: string) => line.replace(/\S+$/, address('node2'));
  expect(await runOk('node3', viaNode2(managers))).toBe('This node joined a swarm as a manager.');
  const workers = joinCommand(await runOk('node3', 'docker swarm join-token worker'));
  expect(await runOk('node4', viaNode2(workers))).toBe('This node joined a swarm as a worker.');
  expect(await runFails('node4', workers)).toBe(
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  );
  for (const queriedHost of ['node1', 'node2', 'node3'])
    expect((await nodes(queriedHost)).slice(1).map((row) => row.replace(/ \S+$/, ''))).toEqual(
      [
        'node1 Ready Active Leader',
        'node2 Ready Active Reachable',
        'node3 Ready Active Reachable',
        'node4 Ready Active',
      ].map((row) => (row.startsWith(queriedHost) ? `* ${row}` : row)),
    );
  expect(await runFails('node4', 'docker node ls')).toBe(
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  );
});

test('promotes, demotes and removes a node, and updates swarm settings', async () => {
  expect(await runOk('node1', 'docker node promote node4')).toBe('Node node4 promoted to a manager in the swarm.');
  await waitFor('node4 serves manager requests', async () => (await runShell('node4', 'docker node ls')).status === 0);
  expect(await runOk('node2', 'docker node demote node4')).toBe('Manager node4 demoted in the swarm.');
  const id = await runOk('node1', "docker node inspect --format '{{.ID}}' node4");
  await waitFor('node4 is a worker', async () =>
    (await nodes('node1')).some((row) => /^node4 Ready Active \d/.test(row)),
  );
  expect(await runFails('node1', 'docker node rm node4')).toContain(`node ${id} is not down and can't be removed`);
  expect(await runOk('node4', 'docker swarm leave')).toBe('Node left the swarm.');
  await waitFor('node4 is down', async () => (await nodes('node1')).some((row) => row.startsWith('node4 Down')));
  expect(await runOk('node1', 'docker node rm node4')).toBe('node4');

  expect(await runOk('node1', 'docker swarm update --cert-expiry 720h --task-history-limit 3')).toBe('Swarm updated.');
  const info = await runOk('node3', 'docker info');
  expect(info).toContain('Task History Retention Limit: 3');
  expect(info).toContain('Expiry Duration: 4 weeks');
});

test('a visualizer service reaches the API at /var/run/docker.sock', async () => {
  const rucheSocket = hostPaths(lab, { name: 'node1' }).socket;
  await importBusybox({ socket: rucheSocket });
  const mount = '--mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock';
  await runOk(
    'node2',
    `docker service create --name visualizer --mode global --constraint node.role==manager ${mount} busybox sleep 1000`,
  );
  const [container] = (await runOk('node1', 'docker ps -q')).split('\n');
  const [{ State }] = JSON.parse(await runOk('node1', `docker inspect ${container}`));
  const inside = `/proc/${State.Pid}/root/var/run/docker.sock`;
  expect(await apiCallOk(inside, 'GET', '/info')).toMatchObject({ Name: 'node1' });
  await runOk('node1', 'docker service rm visualizer');
});

test('three managers survive the loss of one, and report the lost quorum when two are down', async () => {
  await labOk(['kill', '--lab', name, 'node1']);
  await waitFor('a new leader is elected', async () =>
    (await nodes('node2')).some((row) => /node[23] Ready Active Leader/.test(row)),
  );
  await waitFor('node1 is marked down and unreachable', async () =>
    (await nodes('node3')).some((row) => row.startsWith('node1 Down Active Unreachable')),
  );
  await labOk(['kill', '--lab', name, 'node3']);
  const noLeader =
    "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";
  expect(await runFails('node2', 'docker node ls')).toContain(`${noLeader} This node cannot reach these managers: `);
  expect(await runFails('node2', 'docker service ls')).toContain(noLeader);
  expect(await runOk('node2', "docker info --format '{{.Swarm.Error}}'")).toBe(noLeader);
  await labOk(['start', '--lab', name]);
  // Requests fail until the managers have elected a leader.
  await waitFor('a leader is elected again', async () => (await runShell('node2', 'docker node ls')).status === 0);
  await waitFor('all managers are reachable again', async () =>
    (await nodes('node2')).slice(1).every((row) => /Ready Active (Leader|Reachable)/.test(row)),
  );
});

test("force-new-cluster keeps the last manager's address, and the former managers rejoin as workers", async () => {
  for (const host of ['node2', 'node3']) await labOk(['kill', '--lab', name, host]);
  const output = await runOk('node1', 'docker swarm init --force-new-cluster');
  expect(joinCommand(output)).toContain(` ${address('node1')}:7777`);
  await labOk(['start', '--lab', name]);
  const states = ['* node1 Ready Active Leader', 'node2 Ready Active', 'node3 Ready Active'];
  await waitFor('the former managers are workers', async () => {
    const rows = (await nodes('node1')).slice(1).map((row) => row.replace(/ \S+$/, ''));
    return rows.join() === states.join();
  });
});
