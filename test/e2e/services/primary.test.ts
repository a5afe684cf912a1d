// The tests share one cluster and build on each other.
import { resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const APP = resolve('test/support/probed-app.ts');
const MOUNTS = ['/usr/lib', '/lib', '/lib64', process.execPath, APP];
const POLL = { interval: 500 };
/** The hook of a primary runs until the test makes the member fail `/live`. */
const HOOK = `const passes = async (path) => (await fetch('http://127.0.0.1:3000/' + path)).ok;
if (await passes('primary')) while (await passes('live')) await new Promise((done) => setTimeout(done, 200));`;

let swarm: LabSwarm;
const docker = (line: string, ...rest: string[]) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...line.split(' '), ...rest]);
const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf('node1')]);
const outputOf = async (line: string) => (await ruche(line)).stdout;
const inClient = (script: string) => docker('exec client sh -c', script);
const set = (slot: number, query: string) => inClient(`wget -qO- 'http://db-${slot}:3000/set?${query}'`);
const published = (name: string) => `http://${labHostAddress(swarm.lab, { name })}:8080`;
const tasks = () =>
  docker('service ps --no-trunc db --format {{.Name}}|{{.DesiredState}}|{{.CurrentState}}|{{.Error}}');

/** Returns the members that new connections reach through the service's name and its published port. */
async function reached(): Promise<string[]> {
  const byName = await inClient('for i in 1 2 3 4; do wget -qO- db:3000; done');
  const byPort = swarm.hosts.map(async (name) =>
    (await fetch(published(name), { headers: { Connection: 'close' } })).text(),
  );
  return [...new Set([byName, ...(await Promise.all(byPort))].join().match(/db-\d/g))];
}

beforeAll(async () => {
  swarm = await LabSwarm.up(`primary-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  const input = await succeed('tar', ['-cf', '-', '-T', '/dev/null']);
  await succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, 'import', '-', 'empty'], { input });
  await docker('network create -d overlay --attachable back');
  await docker('run -d --init --name client --network back busybox sleep 9999');
  const labels = {
    'probe.primary': 'http://:3000/primary',
    'probe.primary.timeout': '20s',
    'probe.readiness': 'http://:3000/ready',
    'probe.readiness.interval': '300ms',
    'probe.readiness.timeout': '20s',
    'hook.pre-stop': JSON.stringify([{ Cmd: [process.execPath, '-e', HOOK] }]),
    'hook.pre-stop.timeout': '10m',
  };
  await docker(
    'service create -qd --no-resolve-image --name db --replicas 3 --network back -p 8080:3000 --hostname db-{{.Task.Slot}} --update-monitor 1s',
    ...Object.entries(labels).map(([label, value]) => `--container-label=ruche.${label}=${value}`),
    ...MOUNTS.map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`),
    ...['empty', process.execPath, APP, '3000', '0.0.0.0'],
  );
  await waitFor('all members run', async () => (await docker('service ls --format {{.Replicas}}')) === '3/3', 120_000);
});
afterAll(() => swarm?.down());

test('the traffic goes only to the primary, and a second claim does not take it', async () => {
  expect(await outputOf('status')).toContain('no primary');
  await set(2, 'primary=200');
  await expect.poll(reached, POLL).toEqual(['db-2']);
  await set(1, 'primary=200');
  await expect.poll(() => outputOf('explain db'), POLL).toContain('several tasks pass the primary probe');
  expect(await reached()).toEqual(['db-2']);
  expect(await outputOf('ps db')).toMatch(/db\.2 .*running \(primary\)/);
});

test('a new primary resets the connections to the former one, except for direct ones', async () => {
  for (const host of ['db', 'db-2'])
    await docker('exec -d client sh -c', `wget -qO- ${host}:3000/hold >/${host}.log; touch /${host}.ended`);
  await expect.poll(() => inClient('cat /db.log /db-2.log'), POLL).toBe('held\nheld');
  const held = await Promise.all(swarm.hosts.map((name) => fetch(`${published(name)}/hold`)));
  const errors = Promise.all(held.map((response) => response.text().catch((error) => error.cause.code)));
  await set(2, 'primary=503');
  expect(await errors).toEqual(['ECONNRESET', 'ECONNRESET']);
  await expect.poll(reached, POLL).toEqual(['db-1']);
  await expect.poll(() => inClient('ls /*.ended'), POLL).toBe('/db.ended');
});

test('an update waits for an unready member, and the traffic follows a switchover in pre_stop', async () => {
  await set(3, 'ready=503');
  await expect.poll(tasks, POLL).toContain('not ready');
  await docker('service update -d --force db');
  await expect.poll(() => outputOf('explain db'), POLL).toContain('the update waits: db.3 is not ready');
  expect(await tasks()).not.toContain('Shutdown');
  await set(3, 'ready=200');
  await expect.poll(tasks, POLL).toContain('db.1|Shutdown|Running');
  expect((await tasks()).match(/db\.[23]\|Shutdown\|Shutdown/g)).toHaveLength(2);
  expect(await reached()).toEqual(['db-1']);
  await set(1, 'primary=503');
  await set(2, 'primary=200');
  await expect.poll(reached, POLL).toEqual(['db-2']);
  await set(1, 'live=503');
  await expect.poll(() => docker('service inspect db --format {{.UpdateStatus.State}}'), POLL).toBe('completed');
});

test('a blocked drain says why, and can be forced', async () => {
  expect((await ruche('rollout force db')).stderr).toContain('no update or drain');
  await set(2, 'primary=503');
  await set(3, 'ready=503');
  await expect.poll(tasks, POLL).toContain('not ready');
  await docker('node update --availability drain node2');
  await expect.poll(tasks, POLL).toContain('drain is blocked');
  expect(await outputOf('explain db')).toContain('the drain of node2 waits');
  expect(await ruche('rollout force db')).toMatchObject({ status: 0 });
  await expect.poll(() => docker('node ps node2 --format {{.CurrentState}}'), POLL).not.toContain('Running');
});
