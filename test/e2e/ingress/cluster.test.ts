// The tests share one cluster and build on each other.
import { spawn } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { IngressStatus } from '../../../src/contract/index.ts';
import { hostPaths, labHostAddress } from '../../../src/lab/index.ts';
import { HEALTH_PATH } from '../../../src/model/index.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { openWebSocket, send, startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { waitForConvergence } from '../../support/traffic/traffic.ts';

const APP = resolve('test/support/ingress/app.ts');
const MOUNTS = ['/usr', '/lib', '/lib64', process.execPath, dirname(APP)];

let swarm: LabSwarm;
let ca: string;

const words = (line: string) => line.split(' ');
const tryDocker = (...args: string[]) => run('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...args]);
const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...args]);
const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...words(line), '--socket', swarm.socketOf('node1')]);
const ingressStatus = async () => JSON.parse((await ruche('ingress status --json')).stdout) as IngressStatus;
const plain = (node: string, name: string): Target => ({
  name,
  host: labHostAddress(swarm.lab, { name: node }),
  port: 80,
});
const secure = (node: string, name: string): Target => ({ ...plain(node, name), port: 443, ca });

function createArguments(name: string, flags: string): string[] {
  return [
    ...words(
      `service create -qd --no-resolve-image --name ${name} --update-order start-first --update-monitor 1s ${flags}`,
    ),
    ...[
      '--health-cmd',
      'wget -q -O /dev/null 127.0.0.1:3000',
      ...words('--health-interval 3s --health-start-period 60s'),
    ],
    ...MOUNTS.map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`),
    ...['busybox', process.execPath, APP, '3000'],
  ];
}

const route = (host: string, stack: string) =>
  `-l ruche.http.host=${host} -l ruche.http.port=3000 -l com.docker.stack.namespace=${stack}`;

async function waitForRoute(name: string): Promise<void> {
  for (const node of swarm.hosts) await expect.poll(() => statusOf(secure(node, name))).toBe(200);
}

/** Returns the certificate files in the run directory of a node. */
async function certificateFiles(node: string): Promise<string[]> {
  const { configuration } = hostPaths(swarm.lab, { name: node });
  const { runDirectory } = JSON.parse(await readFile(configuration, 'utf8')) as { runDirectory: string };
  const proxy = (await readdir(runDirectory)).find((name) => name.endsWith('-proxy'));
  return proxy === undefined ? [] : readdir(join(runDirectory, proxy, 'certificates'));
}

beforeAll(async () => {
  swarm = await LabSwarm.up(`ingress-${process.pid}`, { managers: 1, workers: 2, heartbeat: 'long' });
});
afterAll(() => swarm?.down());

test('enabling fails if a service publishes one of its ports, and reports a node on which the port is taken', async () => {
  await docker(...words('service create -qd --no-resolve-image --name old --replicas 0 -p 80:80 busybox'));
  expect((await ruche('ingress enable')).stderr).toContain('needs port 80, which service old publishes');
  await docker('service', 'rm', 'old');
  await expect.poll(async () => (await ingressStatus()).Network?.Replaceable).toBe(true);

  const [nsenter = '', ...prefix] = swarm.nsenterPrefix('node3');
  const blocker = spawn(nsenter, [...prefix, 'socat', 'TCP-LISTEN:443,fork', '/dev/null']);
  onTestFinished(() => void blocker.kill());
  await waitFor('the port is taken', async () => (await succeed(nsenter, [...prefix, 'ss', '-ltn'])).includes(':443 '));
  expect(await ruche('ingress enable')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('node3: another process uses port 443'),
  });
  expect(await ruche('status')).toMatchObject({
    status: 2,
    stdout: expect.stringContaining('the HTTP proxy is failing on node3'),
  });
  blocker.kill();
  await expect.poll(async () => (await ruche('status')).status).toBe(0);
  expect((await ruche('ingress enable')).stdout).toContain('ports 80 and 443 on 3 of 3 nodes');
  expect((await ingressStatus()).Network?.Addresses).toBeGreaterThan(4_000);
  for (const node of swarm.hosts) expect(await statusOf({ ...plain(node, 'any'), path: HEALTH_PATH })).toBe(200);
  ca = (await ruche('ingress ca')).stdout;
});

test('two labels put a running service on HTTPS on every node', async () => {
  await docker(...createArguments('web', '--replicas 2'));
  await waitForConvergence(swarm, 'web', 2);
  await docker(...words(`service update -qd ${route('shop.test', 'shop').replaceAll('-l ', '--label-add ')} web`));
  await waitForRoute('shop.test');
  await waitForConvergence(swarm, 'web', 2);
  expect((await send(plain('node2', 'shop.test'))).headers.location).toBe('https://shop.test/');
  const { stdout, status } = await ruche('ingress status');
  expect(stdout).toMatch(/https:\/\/shop\.test\/ +web:3000 +2 tasks +internal certificate/);
  expect(status).toBe(0);
});

test("the lab forwards the proxy's port from the machine's loopback address", async () => {
  // Port 443 of that address may belong to the lab of another test file.
  const port = 28_443;
  expect((await ruche(`ingress enable --https-port ${port}`)).status).toBe(0);
  await expect.poll(() => statusOf({ ...secure('node1', 'shop.test'), host: '127.0.0.1', port })).toBe(200);
  expect((await ruche('ingress enable --https-port 443')).status).toBe(0);
  await waitForRoute('shop.test');
});

test('enabling returns only when every proxy uses the new settings, and warns if nodes are trusted', async () => {
  const headers = { 'x-forwarded-for': '192.0.2.7' };
  const clients = () =>
    Promise.all(
      swarm.hosts.map(
        async (node) => (await send({ ...secure(node, 'shop.test'), headers })).echo?.headers['x-real-ip'],
      ),
    );
  const { stderr } = await ruche(`ingress enable --trusted-proxies ${plain('node1', '').host}/24`);
  expect(await clients()).toEqual(swarm.hosts.map(() => '192.0.2.7'));
  expect(stderr).toContain('a range does not make node1');
  expect(await ruche('ingress enable --no-trusted-proxies')).toMatchObject({ status: 0, stderr: '' });
  expect(await clients()).not.toContain('192.0.2.7');
});

test('publishes an event for each certificate', async () => {
  await ruche('ingress renew shop.test');
  const format = '{{.Action}}:{{.Actor.ID}}';
  const events = () => docker(...words(`events --since 1h --until 0s --filter type=certificate --format ${format}`));
  await expect.poll(events).toBe('issue:shop.test\nrenew:shop.test');
});

test('rejects a host name of another stack, an invalid route and a port of the proxy', async () => {
  const rejection = async (flags: string) => (await tryDocker(...createArguments('thief', flags))).stderr;
  expect(await rejection(`${route('shop.test', 'evil')} -l ruche.http.path=/login`)).toContain(
    'belongs to another stack',
  );
  expect(await rejection(route('evil.test\nbind', 'evil'))).toContain('label ruche.http.host must be');
  expect(await rejection(`${route('evil.test', 'evil')} -l ruche.http.tls=yes`)).toContain('must be acme, internal');
  expect(await rejection('-p 443:3000')).toContain('the HTTP ingress uses port 443');
});

test('no request fails through an update, a new route, a drain, a scale-down and daemon restarts', async () => {
  await docker(...createArguments('chat', `${route('chat.test', 'chat')} --constraint node.hostname==node2`));
  await waitForRoute('chat.test');
  const sockets = await Promise.all(swarm.hosts.map((node) => openWebSocket(secure(node, 'chat.test'))));
  const load = startLoad(
    swarm.hosts.map((node) => secure(node, 'shop.test')),
    50,
  );
  onTestFinished(async () => {
    await load.stop();
    for (const socket of sockets) socket.close();
  });
  await docker(
    ...words('service update -qd --label-add ruche.http.host=shop.test,www.shop.test --replicas 3 --force web'),
  );
  await waitForRoute('www.shop.test');
  await waitForConvergence(swarm, 'web', 3);
  await docker(...words('node update --availability drain node3'));
  await waitFor(
    'node3 is empty',
    async () => (await succeed('docker', ['-H', `unix://${swarm.socketOf('node3')}`, 'ps', '-q'])) === '',
  );
  await waitForConvergence(swarm, 'web', 3);
  await swarm.restart();
  await swarm.kill('node2');
  await swarm.start('node2');
  await swarm.waitUntilRejoined('node2');
  await docker(...words('service scale -d web=1'));
  await waitForConvergence(swarm, 'web', 1);
  const { failures, requests, servers } = await load.stop();
  expect(failures).toEqual([]);
  expect(requests).toBeGreaterThan(100);
  expect(servers.size).toBeGreaterThanOrEqual(5);
  for (const socket of sockets) expect(await socket.echo('still open')).toBe('still open');
});

test('only the selected nodes run the proxy and have the keys, and disabling or leaving stops it', async () => {
  expect(await certificateFiles('node1')).toHaveLength(3);
  for (const node of ['node2', 'node3']) await docker(...words(`node update --label-add edge=true ${node}`));
  expect((await ruche('ingress enable --node-label edge=true')).stdout).toContain('on 2 of 2 nodes');
  await expect.poll(() => certificateFiles('node1')).toEqual([]);
  await expect.poll(() => statusOf(plain('node1', 'shop.test'))).toBe(0);
  await docker('service', 'rm', 'chat');
  await expect.poll(() => certificateFiles('node2')).toHaveLength(2);
  await swarm.leave('node3');
  expect([await statusOf(plain('node3', 'shop.test')), await certificateFiles('node3')]).toEqual([0, []]);
  expect(await statusOf(secure('node2', 'shop.test'))).toBe(200);
  await ruche('ingress disable');
  await expect.poll(() => statusOf(plain('node2', 'shop.test'))).toBe(0);
  expect((await ruche('status')).stdout).toContain('no proxy serves shop.test, www.shop.test');
  expect((await ruche('ingress enable --no-node-label')).status).toBe(0);
  await expect.poll(() => statusOf(secure('node1', 'shop.test'))).toBe(200);
});
