import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { findLab, type Lab, pathsOf } from '../../../src/lab/index.ts';
import type { Node, Service } from '../../../src/model/index.ts';
import { apiCall, apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, until } from '../../support/command.ts';
import { lab, labOk } from '../../support/lab.ts';
import { bundleLaterVersion, LATER_VERSION } from '../../support/next-version.ts';

const name = `managers-${process.pid}`;
const docker = (host: string, ...args: string[]) => labOk(['exec', '--lab', name, host, 'docker', ...args]);

interface Row {
  readonly Hostname: string;
  readonly Status: string;
  readonly ManagerStatus: string;
}

async function nodes(by: string): Promise<Row[]> {
  const lines = await docker(by, 'node', 'ls', '--format', '{{json .}}');
  return lines.split('\n').map((line) => JSON.parse(line) as Row);
}

const untilManagers = (by: string, isSo: (status: (host: string) => string | undefined) => boolean) =>
  until('the managers are as expected', async () => {
    const rows = await nodes(by);
    return isSo((host) => rows.find(({ Hostname }) => Hostname === host)?.ManagerStatus);
  });

const hosts = ['node1', 'node2', 'node3', 'node4'];
let found: Lab;
const socketOf = (host: string) => pathsOf(found, { name: host }).socket;

let directory: string;
/** `ruche lab` of the version after this one, which is on the hosts from the upgrade on. */
const laterLab = (...args: string[]) =>
  succeed(process.execPath, [join(directory, 'ruche.mjs'), 'lab', ...args, '--lab', name]);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-later-'));
  await labOk(['up', '--lab', name, '--managers', '3', '--workers', '1', '--memory', '1g']);
  found = await findLab(name);
  await importBusybox({ socket: socketOf('node1') });
  await untilManagers('node3', (status) => status('node2') === 'Reachable' && status('node3') === 'Reachable');
  const command = ['busybox', 'sh', '-c', 'echo started; exec sleep 86400'];
  await docker('node2', 'service', 'create', '-q', '--name', 'web', '--mode', 'global', ...command);
}, 120_000);
afterAll(async () => {
  await lab(['down', '--lab', name]);
  await rm(directory, { recursive: true, force: true });
}, 60_000);

test('three managers: the cluster goes on when the leader dies, and any manager takes commands', async () => {
  expect((await docker('node3', 'service', 'logs', '--raw', 'web')).split('\n')).toEqual(Array(4).fill('started'));

  const leader = (await nodes('node2')).find(({ ManagerStatus }) => ManagerStatus === 'Leader')?.Hostname ?? '';
  const other = ['node1', 'node2', 'node3'].find((host) => host !== leader) ?? '';
  await labOk(['kill', '--lab', name, leader]);
  const update = ['service', 'update', '-q', '--detach', '--label-add', 'after=leader', 'web'];
  await until(
    'another manager leads',
    async () => (await lab(['exec', '--lab', name, other, 'docker', ...update])).status === 0,
  );
  await untilManagers(other, (status) => status(leader) === 'Unreachable');

  await labOk(['start', '--lab', name, leader]);
  await untilManagers(other, (status) => status(leader) === 'Reachable');
  await until(
    'it has what it missed',
    async () => (await docker(leader, 'service', 'inspect', '--format', '{{.Spec.Labels.after}}', 'web')) === 'leader',
  );
}, 120_000);

test('each manager tells of what was done through any of them', async () => {
  const managers = hosts.slice(0, 3);
  const since = String(Math.floor(Date.now() / 1000) - 60);
  for (const host of managers)
    await apiCallOk(socketOf(host), 'POST', '/configs/create', { Name: `by-${host}`, Data: btoa('x') });
  const window = ['--since', since, '--until', String(Math.ceil(Date.now() / 1000) + 2)];
  const asked = ['events', ...window, '--filter', 'type=config', '--format', '{{.Action}} {{.Actor.Attributes.name}}'];
  const told = await Promise.all(managers.map((host) => docker(host, ...asked)));
  expect(told).toEqual(managers.map(() => managers.map((host) => `create by-${host}`).join('\n')));
});

test('a leader that is cut off with a worker takes no write, the others go on, and all are one again afterwards', async () => {
  const leader = (await nodes('node2')).find(({ ManagerStatus }) => ManagerStatus === 'Leader')?.Hostname ?? '';
  const [other = '', third = ''] = hosts.slice(0, 3).filter((host) => host !== leader);
  const create = (host: string, Name: string) =>
    apiCall(socketOf(host), 'POST', '/configs/create', { Name, Data: btoa('x') });
  const areDown = async (...wanted: readonly string[]) => {
    const { status, body } = await apiCall(socketOf(other), 'GET', '/nodes');
    const down = status === 200 ? (body as Node[]).filter(({ Status }) => Status.State !== 'ready') : undefined;
    const shown = down?.map(({ Description, Status }) => `${Description?.Hostname} ${Status.State}`).sort();
    return isDeepStrictEqual(
      shown,
      wanted.map((host) => `${host} down`),
    );
  };
  const containers = async (host: string) =>
    ((await apiCallOk(socketOf(host), 'GET', '/containers/json')) as readonly unknown[]).length;
  await until('all are ready and have their task', async () => (await areDown()) && (await containers(leader)) === 1);

  onTestFinished(async () => void (await labOk(['heal', '--lab', name])));
  await labOk(['partition', '--lab', name, `${leader} node4 / ${other} ${third}`]);
  await until('the majority calls both down', () => areDown(leader, 'node4'), 45_000);
  const noLeader = { status: 500, body: { message: expect.stringContaining('The swarm does not have a leader') } };
  expect(await create(leader, 'of-the-minority')).toMatchObject(noLeader);
  expect(await apiCall(socketOf(leader), 'GET', '/configs')).toMatchObject(noLeader);
  expect((await create(other, 'of-the-majority')).status).toBe(201);
  expect([await containers(leader), await containers('node4')]).toEqual([1, 1]);

  await labOk(['heal', '--lab', name]);
  await until('all are ready', () => areDown());
  const names = ['config', 'ls', '--filter', 'name=of-the', '--format', '{{.Name}}'];
  await expect.poll(() => docker(leader, ...names)).toBe('of-the-majority');
  const replicas = () => docker(leader, 'service', 'ls', '--filter', 'name=web', '--format', '{{.Replicas}}');
  await expect.poll(replicas).toBe('4/4');
  await expect.poll(() => Promise.all(hosts.map(containers))).toEqual([1, 1, 1, 1]);
}, 120_000);

/** Writes by way of each manager in turn until it is stopped; gives what was acknowledged. */
function writeOn(): () => Promise<readonly string[]> {
  const acknowledged: string[] = [];
  const TaskTemplate = { ContainerSpec: { Image: 'busybox' } };
  let isOver = false;
  const write = async () => {
    for (let number = 0; !isOver; number++) {
      const service = { Name: `write${number}`, Mode: { Replicated: { Replicas: 0 } }, TaskTemplate };
      // One whose daemon is away takes none.
      const answer = await apiCall(socketOf(hosts[number % 3] ?? ''), 'POST', '/services/create', service).catch(
        () => undefined,
      );
      if (answer?.status === 201) acknowledged.push(service.Name);
    }
  };
  const written = write();
  return async () => {
    isOver = true;
    await written;
    return acknowledged;
  };
}

test('it is upgraded host by host: tasks run on, writes stay, and once all have the new version nobody goes back', {
  timeout: 120_000,
}, async () => {
  const runningOn = async (host: string) => {
    const containers = (await apiCallOk(socketOf(host), 'GET', '/containers/json')) as { readonly Id: string }[];
    return containers.map(({ Id }) => Id).join();
  };
  const running = () => Promise.all(hosts.map(runningOn));
  await until('tasks run on all hosts', async () => (await running()).every(Boolean));
  await bundleLaterVersion(join(directory, 'ruche.mjs'));
  const before = await running();

  const stopWriting = writeOn();
  await laterLab('restart');
  const acknowledged = await stopWriting();
  expect(acknowledged.length).toBeGreaterThan(10);
  const services = (await apiCallOk(socketOf('node3'), 'GET', '/services')) as Service[];
  expect(services.map(({ Spec }) => Spec.Name)).toEqual(expect.arrayContaining([...acknowledged]));
  expect(await running()).toEqual(before);
  const versions = ((await apiCallOk(socketOf('node1'), 'GET', '/nodes')) as Node[]).map(
    ({ Description }) => Description?.Engine?.EngineVersion,
  );
  expect(versions).toEqual(hosts.map(() => LATER_VERSION));

  const { log } = pathsOf(found, { name: 'node2' });
  const raised = 'feature level of the swarm raised';
  await until('the feature level rises', async () => (await readFile(log, 'utf8')).includes(raised));
  const back = await lab(['restart', '--lab', name, 'node2']);
  expect(back.stderr).toContain('this swarm works with feature level 2');
  expect(back.stderr).toContain(`install Ruche ${LATER_VERSION} or a later one`);
  const { state } = pathsOf(found, { name: 'node2' });
  const files = () => succeed('find', [state, '-xdev', '-type', 'f', '-printf', '%p %s %T@\\n']);
  const untouched = await files();
  expect((await lab(['start', '--lab', name, 'node2'])).stderr).toContain('this swarm works with feature level 2');
  expect(await files()).toBe(untouched);
  await laterLab('start', 'node2');
  expect(await runningOn('node2')).toBe(before[1]);
});

test('a swarm that lost two of its three managers goes on from the last one, and its services with it', {
  timeout: 120_000,
}, async () => {
  await untilManagers('node3', (status) => status('node1') !== 'Unreachable' && status('node2') !== 'Unreachable');
  const running = ['ps', '-q', '--filter', 'label=com.docker.swarm.service.name=web'];
  const container = await docker('node4', ...running);
  for (const host of ['node1', 'node2']) await labOk(['kill', '--lab', name, host]);
  const address = await docker('node3', 'info', '--format', '{{.Swarm.NodeAddr}}');
  await docker('node3', 'swarm', 'init', '--force-new-cluster', '--advertise-addr', address);

  await until('the lost managers are down, the worker is back', async () => {
    const rows = await nodes('node3');
    const shown = rows.map(({ Hostname, Status, ManagerStatus }) => `${Hostname} ${Status} ${ManagerStatus}`.trim());
    return shown.sort().join() === 'node1 Down,node2 Down,node3 Ready Leader,node4 Ready';
  });
  expect(await docker('node4', ...running)).toBe(container);
  await docker('node3', 'node', 'rm', 'node1');
  await docker('node3', 'service', 'update', '-q', '--detach', '--label-add', 'after=loss', 'web');

  // One that comes back finds a swarm of which it is a worker.
  await laterLab('start', 'node2');
  await until('it is a worker', async () => {
    const row = (await nodes('node3')).find(({ Hostname }) => Hostname === 'node2');
    return row?.Status === 'Ready' && row.ManagerStatus === '';
  });
});
