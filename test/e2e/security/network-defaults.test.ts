// The defaults of a new cluster: encryption, IPv6 clients and the metadata service. A second test host stands in for that service.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { cliOf, fetchOn, SERVE_HTTP, shellOn } from '../../support/local-networks.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

let namespaces: readonly NetworkNamespace[] = [];
let node: NetworkNamespace;
let outside: NetworkNamespace;
let daemon: Daemon;
let directory: string;
let serverIds: number[] = [];
const { docker, fetchIn } = cliOf(() => daemon);
const ruche = (...args: string[]) => succeed(process.execPath, ['dist/ruche.mjs', ...args, '--socket', daemon.socket]);

async function createService(name: string, flags: string): Promise<string> {
  const options = `--no-resolve-image --stop-signal KILL --name ${name} --hostname ${name} ${flags}`.trim();
  await docker(`service create -qd ${options} busybox`, ...SERVE_HTTP);
  onTestFinished(async () => void (await docker(`service rm ${name}`)));
  await waitForReplicas(daemon, name, 1);
  return await docker(`ps -q --filter label=com.docker.swarm.service.name=${name}`);
}

beforeAll(async () => {
  namespaces = await NetworkNamespace.createBridged(2);
  [node, outside] = namespaces as [NetworkNamespace, NetworkNamespace];
  await shellOn(node, 'ip address add fd18::1/64 dev eth0 nodad');
  await shellOn(outside, 'ip address add fd18::2/64 dev eth0 nodad');
  directory = await mkdtemp(join(tmpdir(), 'ruche-metadata-'));
  await writeFile(join(directory, 'index.html'), 'credentials');
  const serve = (port: number) => `busybox httpd -f -p ${port} -h ${directory} > /dev/null 2>&1 & echo $!`;
  serverIds = (await shellOn(outside, `${serve(80)}; ${serve(81)}`)).split('\n').map(Number);
  const configuration = { metadataAddresses: [outside.host ?? '', 'fd18::2'] };
  daemon = await Daemon.start({ engine: 'embedded', network: node, configuration });
  await importBusybox(daemon);
  await ruche('init', '--advertise-addr', 'eth0');
  await setHeartbeat(daemon.socket, 'longest');
  await docker('network create -d overlay --ipv6 app');
});
afterAll(async () => {
  for (const id of serverIds) process.kill(id);
  await daemon?.dispose();
  for (const each of namespaces) await each.dispose();
  await rm(directory, { recursive: true, force: true });
});

test('ruche init encrypts the cluster', async () => {
  const { body } = await daemon.call('GET', '/networks/app?verbose=true');
  expect(body).toMatchObject({ Status: { Encrypted: true } });
});

test.each([
  ['on an overlay network', '--network app'],
  ['without a network', ''],
])('a task %s reaches the metadata service only with the label, and other ports always', async (_kind, flags) => {
  const task = await createService('client', flags);
  const urls = flags === '' ? [outside.host] : [outside.host, '[fd18::2]'];
  const responses = (port: number) => Promise.all(urls.map((url) => fetchIn(task, `http://${url}:${port}`)));
  await expect.poll(() => responses(81)).toEqual(urls.map(() => 'credentials'));
  expect(await responses(80)).toEqual(urls.map(() => ''));

  await docker('service update -d --label-add ruche.network.metadata=true client');
  await expect.poll(() => responses(80)).toEqual(urls.map(() => 'credentials'));
  await docker('service update -d --label-rm ruche.network.metadata client');
  await expect.poll(() => responses(80)).toEqual(urls.map(() => ''));
  expect(await responses(81)).toEqual(urls.map(() => 'credentials'));
});

test('a build does not reach the metadata service, but a standalone container does', async () => {
  const fetch = (port: number) => `timeout 5 wget -qO- http://${outside.host}:${port}`;
  expect(await docker('run --rm busybox sh -c', fetch(80))).toBe('credentials');
  await writeFile(
    join(directory, 'Dockerfile'),
    `FROM busybox\nRUN ${fetch(81)} > /seen; ${fetch(80)} >> /seen 2>&1; true\n`,
  );
  await daemon.dockerOk(['build', '-t', 'built', directory], { env: { DOCKER_BUILDKIT: '0' } });
  expect(await docker('run --rm built cat /seen')).toMatch(/^credentialswget: .*Connection refused$/);
});

test('the rules have the usual address of the metadata service', async () => {
  expect(await shellOn(node, 'nft list ruleset')).toMatch(/set metadata4 \{[^}]*169\.254\.169\.254/);
});

test.each([
  ['the routing mesh', 'published=8080,target=8080'],
  ['a host-mode port', 'mode=host,published=8080,target=8080'],
])('%s serves outside IPv6 clients only with the label', async (_kind, port) => {
  await createService('mail', `--publish ${port}`);
  await expect.poll(() => fetchOn(outside, `${node.host}:8080`)).toBe('mail');
  expect(await fetchOn(outside, '[fd18::1]:8080')).toBe('');
  expect(await fetchOn(node, '[::1]:8080')).toBe('mail');

  await docker('service update -d --label-add ruche.ports.ipv6=true mail');
  await expect.poll(() => fetchOn(outside, '[fd18::1]:8080')).toBe('mail');
});
