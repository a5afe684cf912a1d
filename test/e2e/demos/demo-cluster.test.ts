import { existsSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { addressOf, findLab, type Lab, pathsOf } from '../../../src/lab/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';

/** The cluster of the talks, made by hand: each line as it was typed, and all that it says. */
const name = `e2e-b-${process.pid}`;
let lab: Lab;
beforeAll(async () => {
  await labOk(['up', '--lab', name, '--no-swarm', '--managers', '3', '--workers', '1']);
  lab = await findLab(name);
});
afterAll(() => labOk(['down', '--lab', name]));

/** A line typed on a host: its status, and what stood on the terminal after it. */
async function type(host: string, line: string): Promise<{ readonly status: number; readonly said: string }> {
  const DOCKER_HOST = `unix://${pathsOf(lab, { name: host }).socket}`;
  const env = { DOCKER_HOST, DOCKER_CONFIG: '/nonexistent', DOCKER_CONTEXT: '' };
  const { status, stdout } = await run('sh', ['-c', `${line} 2>&1`], { env });
  return { status, said: stdout.trim() };
}

/** What a line said that did what it was to do. */
async function ok(host: string, line: string): Promise<string> {
  const { status, said } = await type(host, line);
  if (status !== 0) throw new Error(`${line} ended with ${status}: ${said}`);
  return said;
}

const refused = async (host: string, line: string): Promise<string> => {
  const { status, said } = await type(host, line);
  expect(status).toBe(1);
  return said.replace('Error response from daemon: ', '');
};

const address = (host: string) => addressOf(lab, { name: host });
/** The table of the nodes without their ids, as rows of words. */
const nodes = async (host: string) =>
  (await ok(host, 'docker node ls'))
    .split('\n')
    .map((line) => line.replace(/^\S+ /, '').trim().split(/ {2,}/).join(' '));
const joinCommand = (said: string) => /^ {4}(docker swarm join .*)$/m.exec(said)?.[1] ?? expect.unreachable(said);

test('of several addresses one has to be chosen; ports may be others, and an address one that the host does not have', async () => {
  const inNode1 = ['-n', `ruche-lab${lab.number}-node1`];
  await succeed('ip', [...inNode1, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'other']);
  await succeed('ip', [...inNode1, 'address', 'add', '10.99.0.1/24', 'dev', 'eth1']);
  for (const end of ['eth1', 'other']) await succeed('ip', [...inNode1, 'link', 'set', end, 'up']);
  expect(await refused('node1', 'docker swarm init')).toBe(
    `could not choose an IP address to advertise since this system has multiple addresses on different interfaces (${address('node1')} on eth0 and 10.99.0.1 on eth1) - specify one with --advertise-addr`,
  );
  const outside = await ok('node1', 'docker swarm init --advertise-addr 203.0.113.9');
  expect(joinCommand(outside)).toMatch(/ 203\.0\.113\.9:2377$/);
  expect(await refused('node1', 'docker swarm leave')).toBe(
    'You are attempting to leave the swarm on a node that is participating as a manager. Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.',
  );
  expect(await ok('node1', 'docker swarm leave --force')).toBe('Node left the swarm.');

  const said = await ok('node1', 'docker swarm init --advertise-addr eth0:7777 --listen-addr eth0:7777');
  const id = await ok('node1', "docker info --format '{{.Swarm.NodeID}}'");
  const token = await ok('node1', 'docker swarm join-token -q worker');
  expect(token).toMatch(/^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
  expect(said).toBe(`Swarm initialized: current node (${id}) is now a manager.

To add a worker to this swarm, run the following command:

    docker swarm join --token ${token} ${address('node1')}:7777

To add a manager to this swarm, run 'docker swarm join-token manager' and follow the instructions.`);
});

test('what is printed is typed on the others: they are managers and workers at once', async () => {
  const managers = joinCommand(await ok('node1', 'docker swarm join-token manager'));
  expect(await ok('node2', managers)).toBe('This node joined a swarm as a manager.');
  expect(await nodes('node2')).toEqual([
    'HOSTNAME STATUS AVAILABILITY MANAGER STATUS ENGINE VERSION',
    expect.stringMatching(/^node1 Ready Active Leader \S+$/),
    expect.stringMatching(/^\* node2 Ready Active Reachable \S+$/),
  ]);
  // Without a port, which is 2377 then, and with the address of another manager than the first.
  const byNode2 = (line: string) => line.replace(/\S+$/, address('node2'));
  expect(await ok('node3', byNode2(managers))).toBe('This node joined a swarm as a manager.');
  const workers = joinCommand(await ok('node3', 'docker swarm join-token worker'));
  expect(await ok('node4', byNode2(workers))).toBe('This node joined a swarm as a worker.');
  expect(await refused('node4', workers)).toBe(
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  );
  for (const asked of ['node1', 'node2', 'node3'])
    expect((await nodes(asked)).slice(1).map((row) => row.replace(/ \S+$/, ''))).toEqual(
      [
        'node1 Ready Active Leader',
        'node2 Ready Active Reachable',
        'node3 Ready Active Reachable',
        'node4 Ready Active',
      ].map((row) => (row.startsWith(asked) ? `* ${row}` : row)),
    );
  expect(await refused('node4', 'docker node ls')).toBe(
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  );
});

test('a worker is promoted, demoted and removed, and the cluster tuned', async () => {
  expect(await ok('node1', 'docker node promote node4')).toBe('Node node4 promoted to a manager in the swarm.');
  await until('node4 answers as a manager', async () => (await type('node4', 'docker node ls')).status === 0);
  expect(await ok('node2', 'docker node demote node4')).toBe('Manager node4 demoted in the swarm.');
  const id = await ok('node1', "docker node inspect --format '{{.ID}}' node4");
  await until('node4 is a worker', async () =>
    (await nodes('node1')).some((row) => /^node4 Ready Active \d/.test(row)),
  );
  expect(await refused('node1', 'docker node rm node4')).toContain(`node ${id} is not down and can't be removed`);
  expect(await ok('node4', 'docker swarm leave')).toBe('Node left the swarm.');
  await until('node4 is down', async () => (await nodes('node1')).some((row) => row.startsWith('node4 Down')));
  expect(await ok('node1', 'docker node rm node4')).toBe('node4');

  expect(await ok('node1', 'docker swarm update --cert-expiry 720h --task-history-limit 3')).toBe('Swarm updated.');
  const info = await ok('node3', 'docker info');
  expect(info).toContain('Task History Retention Limit: 3');
  expect(info).toContain('Expiry Duration: 4 weeks');
});

test('the visualizer beside the cluster gets the API from where Docker has it', async () => {
  const ours = pathsOf(lab, { name: 'node1' }).socket;
  await importBusybox({ socket: ours });
  const mount = '--mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock';
  await ok(
    'node2',
    `docker service create --name visualizer --mode global --constraint node.role==manager ${mount} busybox sleep 1000`,
  );
  const [container] = (await ok('node1', 'docker ps -q')).split('\n');
  const [{ State, Mounts }] = JSON.parse(await ok('node1', `docker inspect ${container}`));
  // A machine with a Docker Engine shows that one.
  expect(Mounts[0].Source).toBe(existsSync('/var/run/docker.sock') ? '/var/run/docker.sock' : ours);
  const inside = `/proc/${State.Pid}/root/var/run/docker.sock`;
  expect(await apiCallOk(inside, 'GET', '/version')).toMatchObject({ Os: 'linux' });
  await ok('node1', 'docker service rm visualizer');
});

test('three managers survive the loss of one, and say what is wrong when two are gone', async () => {
  await labOk(['kill', '--lab', name, 'node1']);
  await until('another one leads', async () =>
    (await nodes('node2')).some((row) => /node[23] Ready Active Leader/.test(row)),
  );
  await until('node1 is seen to be gone', async () =>
    (await nodes('node3')).some((row) => row.startsWith('node1 Down Active Unreachable')),
  );
  await labOk(['kill', '--lab', name, 'node3']);
  const noLeader =
    "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";
  expect(await refused('node2', 'docker node ls')).toBe(noLeader);
  const knownAt = performance.now();
  expect(await refused('node2', 'docker service ls')).toBe(noLeader);
  expect(await ok('node2', "docker info --format '{{.Swarm.Error}}'")).toBe(noLeader);
  // Nobody waits for a leader any more.
  expect(performance.now() - knownAt).toBeLessThan(3_000);
  await labOk(['start', '--lab', name]);
  // Until they have a leader, they say so.
  await until('one leads again', async () => (await type('node2', 'docker node ls')).status === 0);
  await until('all are there again', async () =>
    (await nodes('node2')).slice(1).every((row) => /Ready Active (Leader|Reachable)/.test(row)),
  );
}, 120_000);

test('the last manager goes on as the only one where the others look for it, and they are its workers', async () => {
  for (const host of ['node2', 'node3']) await labOk(['kill', '--lab', name, host]);
  const said = await ok('node1', 'docker swarm init --force-new-cluster');
  expect(joinCommand(said)).toContain(` ${address('node1')}:7777`);
  await labOk(['start', '--lab', name]);
  const states = ['* node1 Ready Active Leader', 'node2 Ready Active', 'node3 Ready Active'];
  await until('the others are workers', async () => {
    const rows = (await nodes('node1')).slice(1).map((row) => row.replace(/ \S+$/, ''));
    return rows.join() === states.join();
  });
}, 120_000);
