import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { engineVersion } from '../../../src/api/index.ts';
import { findLab, hostPaths, type Lab } from '../../../src/lab/index.ts';
import { featureLevels, type Node, type Service } from '../../../src/model/index.ts';
import { apiCall, apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { lab, labOk } from '../../support/lab.ts';
import { bundleNextVersion, NEXT_VERSION } from '../../support/next-version.ts';

const name = `managers-${process.pid}`;
const docker = (host: string, ...args: string[]) => labOk(['exec', '--lab', name, host, 'docker', ...args]);

interface Row {
  readonly Hostname: string;
  readonly Status: string;
  readonly ManagerStatus: string;
}

async function nodes(viaHost: string): Promise<Row[]> {
  const lines = await docker(viaHost, 'node', 'ls', '--format', '{{json .}}');
  return lines.split('\n').map((line) => JSON.parse(line) as Row);
}

const waitForManagers = (viaHost: string, predicate: (status: (host: string) => string | undefined) => boolean) =>
  waitFor('the managers have the expected status', async () => {
    const rows = await nodes(viaHost);
    return predicate((host) => rows.find(({ Hostname }) => Hostname === host)?.ManagerStatus);
  });

const hosts = ['node1', 'node2', 'node3', 'node4'];
let runningLab: Lab;
const socketOf = (host: string) => hostPaths(runningLab, { name: host }).socket;

let directory: string;
/** Runs `ruche lab` from the next version, which the hosts use after the upgrade test. */
const nextVersionLab = (...args: string[]) =>
  succeed(process.execPath, [join(directory, 'ruche.mjs'), 'lab', ...args, '--lab', name]);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-later-'));
  await labOk(['up', '--lab', name, '--managers', '3', '--workers', '1', '--memory', '1g']);
  runningLab = await findLab(name);
  await importBusybox({ socket: socketOf('node1') });
  await waitForManagers('node3', (status) => status('node2') === 'Reachable' && status('node3') === 'Reachable');
  const command = ['busybox', 'sh', '-c', 'echo started; exec sleep 86400'];
  await docker('node2', 'service', 'create', '-q', '--name', 'web', '--mode', 'global', ...command);
});
afterAll(async () => {
  await lab(['down', '--lab', name]);
  await rm(directory, { recursive: true, force: true });
});

test('a three-manager cluster survives the loss of its leader, and any manager accepts commands', async () => {
  expect((await docker('node3', 'service', 'logs', '--raw', 'web')).split('\n')).toEqual(Array(4).fill('started'));

  const leader = (await nodes('node2')).find(({ ManagerStatus }) => ManagerStatus === 'Leader')?.Hostname ?? '';
  const other = ['node1', 'node2', 'node3'].find((host) => host !== leader) ?? '';
  await labOk(['kill', '--lab', name, leader]);
  const update = ['service', 'update', '-q', '--detach', '--label-add', 'after=leader', 'web'];
  await waitFor(
    'a new leader accepts writes',
    async () => (await lab(['exec', '--lab', name, other, 'docker', ...update])).status === 0,
  );
  await waitForManagers(other, (status) => status(leader) === 'Unreachable');

  await labOk(['start', '--lab', name, leader]);
  await waitForManagers(other, (status) => status(leader) === 'Reachable');
  await waitFor(
    'the restarted manager has caught up',
    async () => (await docker(leader, 'service', 'inspect', '--format', '{{.Spec.Labels.after}}', 'web')) === 'leader',
  );
});

test('every manager reports events for changes made through any manager', async () => {
  const managers = hosts.slice(0, 3);
  const since = String(Math.floor(Date.now() / 1000) - 60);
  for (const host of managers)
    await apiCallOk(socketOf(host), 'POST', '/configs/create', { Name: `by-${host}`, Data: btoa('x') });
  const window = ['--since', since, '--until', String(Math.ceil(Date.now() / 1000) + 2)];
  const eventsArgs = [
    'events',
    ...window,
    '--filter',
    'type=config',
    '--format',
    '{{.Action}} {{.Actor.Attributes.name}}',
  ];
  const events = await Promise.all(managers.map((host) => docker(host, ...eventsArgs)));
  expect(events).toEqual(managers.map(() => managers.map((host) => `create by-${host}`).join('\n')));
});

test('a leader partitioned with a worker rejects writes, the quorum continues, and the cluster converges after healing', async () => {
  const leader = (await nodes('node2')).find(({ ManagerStatus }) => ManagerStatus === 'Leader')?.Hostname ?? '';
  const [other = '', third = ''] = hosts.slice(0, 3).filter((host) => host !== leader);
  const create = (host: string, Name: string) =>
    apiCall(socketOf(host), 'POST', '/configs/create', { Name, Data: btoa('x') });
  const areDown = async (...expectedHosts: readonly string[]) => {
    const { status, body } = await apiCall(socketOf(other), 'GET', '/nodes');
    const down = status === 200 ? (body as Node[]).filter(({ Status }) => Status.State !== 'ready') : undefined;
    const states = down?.map(({ Description, Status }) => `${Description?.Hostname} ${Status.State}`).sort();
    return isDeepStrictEqual(
      states,
      expectedHosts.map((host) => `${host} down`),
    );
  };
  const containers = async (host: string) =>
    ((await apiCallOk(socketOf(host), 'GET', '/containers/json')) as readonly unknown[]).length;
  await waitFor(
    'all nodes are ready and the leader runs its task',
    async () => (await areDown()) && (await containers(leader)) === 1,
  );

  onTestFinished(async () => void (await labOk(['heal', '--lab', name])));
  await labOk(['partition', '--lab', name, `${leader} node4 / ${other} ${third}`]);
  await waitFor('the quorum marks both nodes down', () => areDown(leader, 'node4'));
  const noLeader = { status: 500, body: { message: expect.stringContaining('The swarm does not have a leader') } };
  expect(await create(leader, 'of-the-minority')).toMatchObject(noLeader);
  expect(await apiCall(socketOf(leader), 'GET', '/configs')).toMatchObject(noLeader);
  expect((await create(other, 'of-the-majority')).status).toBe(201);
  expect([await containers(leader), await containers('node4')]).toEqual([1, 1]);

  await labOk(['heal', '--lab', name]);
  await waitFor('all nodes are ready', () => areDown());
  const names = ['config', 'ls', '--filter', 'name=of-the', '--format', '{{.Name}}'];
  await expect.poll(() => docker(leader, ...names)).toBe('of-the-majority');
  const replicas = () => docker(leader, 'service', 'ls', '--filter', 'name=web', '--format', '{{.Replicas}}');
  await expect.poll(replicas).toBe('4/4');
  await expect.poll(() => Promise.all(hosts.map(containers))).toEqual([1, 1, 1, 1]);
});

/**
 * Starts writing through the managers in round-robin order. The returned function stops and returns the names of the
 * acknowledged services.
 */
function startWriting(): () => Promise<readonly string[]> {
  const acknowledged: string[] = [];
  const TaskTemplate = { ContainerSpec: { Image: 'busybox' } };
  let isStopped = false;
  const write = async () => {
    for (let number = 0; !isStopped; number++) {
      const service = { Name: `write${number}`, Mode: { Replicated: { Replicas: 0 } }, TaskTemplate };
      // Requests to a restarting daemon are expected to fail.
      const response = await apiCall(socketOf(hosts[number % 3] ?? ''), 'POST', '/services/create', service).catch(
        () => undefined,
      );
      if (response?.status === 201) acknowledged.push(service.Name);
    }
  };
  const written = write();
  return async () => {
    isStopped = true;
    await written;
    return acknowledged;
  };
}

test('a rolling upgrade keeps tasks and writes, and a downgrade is rejected once all hosts are upgraded', async () => {
  const runningOn = async (host: string) => {
    const containers = (await apiCallOk(socketOf(host), 'GET', '/containers/json')) as { readonly Id: string }[];
    return containers.map(({ Id }) => Id).join();
  };
  const running = () => Promise.all(hosts.map(runningOn));
  await waitFor('tasks run on all hosts', async () => (await running()).every(Boolean));
  await bundleNextVersion(join(directory, 'ruche.mjs'));
  const before = await running();

  const stopWriting = startWriting();
  await nextVersionLab('restart');
  const acknowledged = await stopWriting();
  expect(acknowledged.length).toBeGreaterThan(10);
  const services = (await apiCallOk(socketOf('node3'), 'GET', '/services')) as Service[];
  expect(services.map(({ Spec }) => Spec.Name)).toEqual(expect.arrayContaining([...acknowledged]));
  expect(await running()).toEqual(before);
  const versions = ((await apiCallOk(socketOf('node1'), 'GET', '/nodes')) as Node[]).map(
    ({ Description }) => Description?.Engine?.EngineVersion,
  );
  expect(versions).toEqual(hosts.map(() => engineVersion(NEXT_VERSION)));

  const { log } = hostPaths(runningLab, { name: 'node2' });
  const raised = "the swarm's feature level was raised";
  await waitFor('the feature level is raised', async () => (await readFile(log, 'utf8')).includes(raised));
  const refusal = `this swarm uses feature level ${featureLevels.NewestLevel + 1}`;
  const downgrade = await lab(['restart', '--lab', name, 'node2']);
  expect(downgrade.stderr).toContain(refusal);
  expect(downgrade.stderr).toContain(`install Ruche ${NEXT_VERSION} or later`);
  const { state } = hostPaths(runningLab, { name: 'node2' });
  const files = () => succeed('find', [state, '-xdev', '-type', 'f', '-printf', '%p %s %T@\\n']);
  const untouched = await files();
  expect((await lab(['start', '--lab', name, 'node2'])).stderr).toContain(refusal);
  expect(await files()).toBe(untouched);
  await nextVersionLab('start', 'node2');
  expect(await runningOn('node2')).toBe(before[1]);
});

test('force-new-cluster recovers the swarm and its services from the last of three managers', async () => {
  await waitForManagers('node3', (status) => status('node1') !== 'Unreachable' && status('node2') !== 'Unreachable');
  const running = ['ps', '-q', '--filter', 'label=com.docker.swarm.service.name=web'];
  const container = await docker('node4', ...running);
  for (const host of ['node1', 'node2']) await labOk(['kill', '--lab', name, host]);
  const address = await docker('node3', 'info', '--format', '{{.Swarm.NodeAddr}}');
  await docker('node3', 'swarm', 'init', '--force-new-cluster', '--advertise-addr', address);

  await waitFor('the lost managers are down and the worker has reconnected', async () => {
    const rows = await nodes('node3');
    const states = rows.map(({ Hostname, Status, ManagerStatus }) => `${Hostname} ${Status} ${ManagerStatus}`.trim());
    return states.sort().join() === 'node1 Down,node2 Down,node3 Ready Leader,node4 Ready';
  });
  expect(await docker('node4', ...running)).toBe(container);
  await docker('node3', 'node', 'rm', 'node1');
  await docker('node3', 'service', 'update', '-q', '--detach', '--label-add', 'after=loss', 'web');

  // A former manager that returns rejoins as a worker.
  await nextVersionLab('start', 'node2');
  await waitFor('node2 is a worker', async () => {
    const row = (await nodes('node3')).find(({ Hostname }) => Hostname === 'node2');
    return row?.Status === 'Ready' && row.ManagerStatus === '';
  });
});
