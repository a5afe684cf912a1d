// A user works from outside a cluster of three managers, which fail in turn. The tests continue one session.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { callApi, type DaemonAddress, fetchApi, upgradeApi } from '../../../src/client/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const RUCHE = `${process.execPath} ${resolve('dist/ruche.mjs')}`;
const TIMEOUT_MS = 240_000;
/** A task becomes healthy only once the test has created a file in it. */
const compose = (check: string) => `name: shop
services:
  web:
    image: busybox
    pull_policy: never
    command: sh -c 'i=0; while sleep 0.5; do i=$$((i+1)); echo tick $$i; done'
    stop_signal: KILL
    healthcheck: {test: "${check}", interval: 1s, start_period: 10m, start_interval: 1s}
    deploy: {placement: {constraints: [node.hostname == node3]}}
`;

let swarm: LabSwarm;
let directory: string;
let fingerprint: string;

const script = (line: string) => [
  '-c',
  `cd ${directory}; unset DOCKER_HOST; export DOCKER_CONFIG=$PWD/docker DOCKER_CONTEXT=ruche; ${line}`,
];
const attempt = (line: string) => run('sh', script(line));
const ok = (line: string) => succeed('sh', script(line));
const root = (line: string) =>
  ok(`unset DOCKER_CONTEXT; export DOCKER_HOST=unix://${swarm.socketOf('node3')}; ${line}`);
const addressOf = (name: string) => `${labHostAddress(swarm.lab, { name })}:2378`;
const loginTo = (name: string) =>
  ok(`${RUCHE} login ${addressOf(name)} --fingerprint ${fingerprint} -u alice --password-file password`);
const dockerHost = () => ok('docker context inspect -f {{.Endpoints.docker.Host}} ruche');

function start(line: string) {
  const child = spawn('sh', script(`exec ${line} 2>&1`));
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  return {
    match: (pattern: RegExp) => waitFor(`${line} prints ${pattern}`, async () => pattern.test(output)),
    result: once(child, 'close').then(([status]) => ({ status, output })),
  };
}

async function restore(host: string): Promise<void> {
  await swarm.start(host);
  await swarm.waitUntilRejoined(host);
  await waitFor('the cluster is healthy', async () => (await attempt(`${RUCHE} status`)).status === 0);
}

/** Returns the address of one manager with the user's certificate, and without failover. */
async function directTo(name: string): Promise<DaemonAddress> {
  const files = await ok('docker context inspect -f {{.Storage.TLSPath}} ruche');
  const [ca, cert, key] = await Promise.all(
    ['ca', 'cert', 'key'].map((file) => readFile(join(files, 'docker', `${file}.pem`))),
  );
  return { url: new URL(`tcp://${addressOf(name)}`), tls: { ca, cert, key } };
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-failover-'));
  await writeFile(join(directory, 'password'), 'correct horse battery');
  await writeFile(join(directory, 'compose.yaml'), compose('test -e /ready'));
  swarm = await LabSwarm.up('failover', { managers: 3, workers: 0 });
  fingerprint = /sha256:\w+/.exec(await root(`${RUCHE} endpoint enable`))?.[0] ?? '';
  await root(`${RUCHE} user create alice --role operator --stack shop --password-file password`);
  await waitFor('all managers listen', async () => (await loginTo('node1').catch(() => undefined)) !== undefined);
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('ruche deploy follows a deployment through the loss of its manager', { timeout: TIMEOUT_MS }, async () => {
  const deploy = start(`${RUCHE} deploy --yes`);
  await deploy.match(/Deploying revision 1/);
  await waitFor('the task starts', async () => (await root('docker ps -q -f name=shop_web')) !== '');
  await swarm.kill('node1');
  await deploy.match(/is unavailable\. Using/);
  await root('docker exec $(docker ps -q -f name=shop_web) touch /ready');
  expect(await deploy.result).toEqual({ status: 0, output: expect.stringContaining('Revision 1 of shop is running') });
  expect(await dockerHost()).not.toContain(addressOf('node1'));
  expect(await ok('docker service ls --format {{.Name}}')).toBe('shop_web');
  await restore('node1');
});

test('any manager starts and inspects an exec instance, but only for its user', async () => {
  const managers = await Promise.all(swarm.managers.map(directTo));
  const body = { Cmd: ['sh', '-c', 'echo hello; exit 7'], AttachStdout: true };
  for (const [index, creator] of managers.entries()) {
    const [starter = '', inspector = ''] = [managers[(index + 1) % 3], managers[(index + 2) % 3]];
    const { Id } = await fetchApi<{ Id: string }>(creator, '/containers/shop_web.1/exec', { body });
    expect(await fetchApi(creator, `/exec/${Id}/json`)).toMatchObject({ ExitCode: null });
    expect(String(await buffer(await upgradeApi(starter, `/exec/${Id}/start`)))).toContain('hello');
    for (const manager of [inspector, creator, starter])
      expect(await fetchApi(manager, `/exec/${Id}/json`)).toMatchObject({ ExitCode: 7 });
    expect(await callApi(creator, `/ruche/execs/${Id}`)).toMatchObject({ ok: false });
  }
  const { Id } = await fetchApi<{ Id: string }>(swarm.socketOf('node1'), '/containers/shop_web.1/exec', { body });
  for (const manager of managers)
    await expect(upgradeApi(manager, `/exec/${Id}/start`)).rejects.toThrow('another user');
});

test('no manager reports the exit code of an exec whose manager has died', { timeout: TIMEOUT_MS }, async () => {
  await loginTo('node1');
  const exec = start(`${RUCHE} exec -n shop_web sh -c 'echo started; sleep 600'`);
  await exec.match(/started/);
  // The engine of node3 knows this instance, and would answer an administrator without asking any manager.
  const relay = swarm.socketOf('node1');
  const body = { Cmd: ['sleep', '600'], AttachStdout: true };
  const { Id } = await fetchApi<{ Id: string }>(relay, '/containers/shop_web.1/exec', { body });
  (await upgradeApi(relay, `/exec/${Id}/start`)).on('error', () => undefined).resume();
  await swarm.kill('node1');
  expect(await exec.result).toEqual({ status: 1, output: expect.stringContaining('may be incomplete') });
  await expect(fetchApi(swarm.socketOf('node3'), `/exec/${Id}/json`)).rejects.toThrow('may be incomplete');
  await restore('node1');
});

test('an operator is told that adding a node requires the admin role', async () => {
  await writeFile(join(directory, 'SHA256SUMS'), `${'0'.repeat(64)}  ruche_1.0.0_amd64.deb\n`);
  for (const command of ['join-token worker', 'node add root@127.0.0.1:1'])
    expect((await attempt(`${RUCHE} ${command}`)).stderr).toContain('adding a node requires the admin role');
});

test('ruche user grant names the privileges that it removes', async () => {
  await root(`${RUCHE} user grant alice --role operator --stack shop --allow port:443`);
  expect(await root(`${RUCHE} user grant alice --role operator --stack shop 2>&1`)).toContain(
    'no longer has these privileges: port:443.',
  );
});

test('the docker CLI works through one name for all managers', { timeout: TIMEOUT_MS }, async () => {
  const hosts = swarm.managers.map((name) => `${labHostAddress(swarm.lab, { name })} swarm.test\n`);
  await writeFile(join(directory, 'hosts'), hosts.join(''));
  const named = (line: string) => `unshare -m sh -c 'mount --bind hosts /etc/hosts && exec ${line}'`;
  await root(`${RUCHE} endpoint enable --name swarm.test`);
  // Each manager renews its certificate within a second.
  const login = `${RUCHE} login swarm.test --fingerprint ${fingerprint} -u alice --password-file password`;
  await waitFor('the name is certified', async () => (await attempt(named(login))).status === 0);
  const exec = start(named('docker exec shop_web.1 sh -c "echo started; sleep 600"'));
  await exec.match(/started/);
  await swarm.kill('node1');
  expect((await exec.result).status).not.toBe(0);
  expect(await ok(named('docker exec shop_web.1 echo hello'))).toBe('hello');
  await ok(named(`${RUCHE} whoami`));
  expect(await dockerHost()).toBe('tcp://swarm.test:2378');
  await restore('node1');
});

test('ruche top and its log leave a manager that is cut off from the others', { timeout: TIMEOUT_MS }, async () => {
  await loginTo('node2');
  const tmux = (...args: string[]) => succeed('tmux', ['-f', '/dev/null', '-S', join(directory, 'tmux'), ...args]);
  const screen = () => expect.poll(() => tmux('capture-pane', '-p'), { interval: 300 });
  await tmux('new-session', '-d', '-x', '120', '-y', '20', 'sh', ...script(`${RUCHE} top`));
  onTestFinished(async () => void (await tmux('kill-server')));
  await screen().toMatch(/shop_web +1\/1/);
  await tmux('send-keys', 'l');
  await screen().toContain('tick');
  await swarm.isolate('node2');
  onTestFinished(() => swarm.heal());
  await expect.poll(dockerHost, { interval: 500 }).not.toContain(addressOf('node2'));
  await ok(`${RUCHE} exec -n shop_web sh -c 'echo resumed > /proc/1/fd/1'`);
  await screen().toContain('resumed');
  const ticks = [...(await tmux('capture-pane', '-p')).matchAll(/tick (\d+)/g)].map(([, count]) => Number(count));
  expect(ticks).toEqual(ticks.map((_count, index) => (ticks[0] ?? 0) + index));
});

test('a pipeline deploys with three variables while its first manager is down', { timeout: TIMEOUT_MS }, async () => {
  await waitFor('the cluster is healthy', async () => (await attempt(`${RUCHE} status`)).status === 0);
  const token = await root(`${RUCHE} token create ci --user alice --stack shop`);
  const urls = ['node1', 'node2'].map((name) => `https://${addressOf(name)}`);
  const pipeline = `env -i HOME=/nonexistent RUCHE_URL=${urls.join()} RUCHE_TOKEN=${token} RUCHE_FINGERPRINT=${fingerprint} ${RUCHE}`;
  await writeFile(join(directory, 'compose.yaml'), compose('true'));
  await swarm.kill('node1');
  await swarm.leader();
  expect(await ok(`${pipeline} deploy`)).toContain('Revision 2 of shop is running');
  expect(await ok(`${pipeline} exec -n shop_web echo hello`)).toBe('hello');
  expect((await attempt(`${pipeline} deploy --name blog`)).stderr).toContain('this token is limited (stack shop)');
  expect((await attempt(`${pipeline} logout`)).stderr).toContain('needs no logout');
});
