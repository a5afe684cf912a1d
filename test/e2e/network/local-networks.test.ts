// Local bridge networks and published ports of standalone containers, on the embedded engine and outside a swarm.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ownerName } from '../../../src/node/runtime/owner-name.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture } from '../../support/engines.ts';
import { findLeftovers } from '../../support/leftovers.ts';
import { cliOf, fetchOn, SERVE_HTTP, shellOn } from '../../support/local-networks.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { startUpstream, UPSTREAM_ANSWER } from '../../support/upstream-dns.ts';

let daemon: Daemon;
let host: NetworkNamespace;
let outside: NetworkNamespace;
let lan: NetworkNamespace;
const { docker, errorOf, fetchIn, serve, addressOf } = cliOf(() => daemon);

beforeAll(async () => {
  [host, outside, lan] = (await NetworkNamespace.createBridged(2)) as [
    NetworkNamespace,
    NetworkNamespace,
    NetworkNamespace,
  ];
  ({ daemon } = await createDaemonFixture('embedded', { network: host }));
});
afterEach(async () => {
  await daemon.clean();
  await docker('network prune --force');
});
afterAll(async () => {
  try {
    await daemon.dispose();
    expect(await shellOn(host, 'ip -o link; nft list ruleset')).not.toMatch(/ruche[._"]/);
  } finally {
    for (const namespace of [host, outside, lan]) await namespace.dispose();
  }
});

const namespaces = () => findLeftovers([ownerName(join(daemon.directory, 'state'))]).namespaces.toSorted();
const ping = (address = '') => `ping -c1 -W2 ${address}`;

/** Returns the daemon's namespaces, and the links, addresses, rules and listening ports in them and on the host. */
async function kernelState(): Promise<unknown> {
  const script = `{ ip -o link | cut -d' ' -f2; ip -4 route; nft -s list ruleset; ss -lntuH | awk '{print $5}'; } | sort`;
  const all = [host, ...namespaces().map((name) => NetworkNamespace.fromExisting(name, ''))];
  return await Promise.all(all.map(async (namespace) => [namespace.name, await shellOn(namespace, script)]));
}

test('poule finds slip by name on a bridge network, as in the talks', async () => {
  const server = ['EXPOSE 8080', `CMD ${JSON.stringify(SERVE_HTTP)}`];
  await importImages(daemon, { 'ippontrain/slip:v0.0.1': server, 'ippontrain/poule:v0.0.1': server });
  await docker('network create --driver bridge disco');
  const slip = await docker('container run -d --network disco --name slip ippontrain/slip:v0.0.1');
  const poule = await docker('container run -d --network disco -p 8080:8080 --name poule ippontrain/poule:v0.0.1');
  await expect.poll(() => fetchIn('poule', 'slip:8080')).toBe(slip.slice(0, 12));
  await expect.poll(() => fetchOn(outside, `${host.host}:8080`)).toBe(poule.slice(0, 12));
  const members = JSON.parse(await docker('network inspect disco --format', '{{json .Containers}}'));
  expect(Object.keys(members).sort()).toEqual([slip, poule].sort());
});

test('the default bridge reaches other hosts, external names and its own containers, but has no names', async () => {
  const upstream = await startUpstream(outside.name, outside.host ?? '');
  onTestFinished(() => void upstream.kill());
  await serve('web');
  const address = await addressOf('web', 'bridge');
  await docker(`run --rm busybox ${ping(outside.host)}`);
  await docker(`run --rm --add-host gateway:host-gateway busybox ${ping('gateway')}`);
  expect(await docker(`run --rm busybox wget -qO- ${address}:8080`)).toBe('web');
  expect(await fetchOn(host, `${address}:8080`)).toBe('web');
  expect(await docker(`run --rm --dns ${outside.host} busybox nslookup -type=a web.bridge.`)).toContain(
    UPSTREAM_ANSWER,
  );
  expect(await docker('exec web hostname -i')).toBe(address);
});

test('the gateway address leads to the programs and published ports of the host, except on an internal network', async () => {
  const [nsenter = '', ...prefix] = host.nsenterPrefix;
  for (const protocol of ['TCP4-LISTEN', 'UDP4-RECVFROM']) {
    const server = spawn(nsenter, [...prefix, 'socat', `${protocol}:7000,fork`, 'SYSTEM:read line; echo host']);
    onTestFinished(() => void server.kill());
  }
  await docker('network create own');
  await docker('network create --internal closed');
  const gatewayOf = (network: string) => docker(`network inspect ${network} -f`, '{{(index .IPAM.Config 0).Gateway}}');
  await serve('web', '-p 8080:8080');
  for (const network of ['bridge', 'own']) {
    const gateway = await gatewayOf(network);
    await serve(`on-${network}`, `--network ${network}`);
    const send = (target: string) => docker(`exec on-${network} sh -c`, `echo | nc -w2 ${target} 2>&1; true`);
    await expect.poll(() => send(`${gateway} 7000`)).toBe('host');
    expect(await send(`${gateway} 7001`)).toContain('refused');
    expect(await send('169.254.255.1 7001')).toContain('refused');
    expect(await fetchIn(`on-${network}`, `${gateway}:8080`)).toBe('web');
    const pid = await docker(`inspect -f {{.State.Pid}} on-${network}`);
    const overUdp = ['-t', pid, '-n', 'socat', '-t2', '-', `UDP4:${gateway}:7000`];
    expect(await succeed('nsenter', overUdp, { input: '\n' })).toBe('host');
  }
  expect(await fetchIn('web', `${await gatewayOf('bridge')}:8080`)).toBe('web');
  expect(await errorOf(`run --rm --network closed busybox nc -w2 ${await gatewayOf('closed')} 7000`)).toContain(
    'refused',
  );
});

test('networks are isolated until a container connects, and an internal network has no way out', async () => {
  await docker('network create front');
  await docker('network create --internal --subnet 10.77.0.0/24 back');
  await serve('db', '--network back --ip 10.77.0.9 --network-alias store');
  await serve('app', '--network front');
  expect(await fetchIn('app', '10.77.0.9:8080')).toBe('');
  await serve('stranger');
  expect(await fetchIn('stranger', `${await addressOf('app', 'front')}:8080`)).toBe('');
  expect(await errorOf(`exec db ${ping(outside.host)}`)).toMatch(/unreachable/);
  expect(await errorOf('network connect --ip 10.77.0.9 back app')).toMatch(/Address already in use/);
  await docker('network connect --alias api back app');
  expect([await fetchIn('app', 'store:8080'), await fetchIn('db', 'api:8080')]).toEqual(['db', 'app']);
  await docker(`exec app ${ping(outside.host)}`);
  await docker('rename db postgres');
  expect(await docker('exec app nslookup -type=a postgres. 127.0.0.11')).toContain('10.77.0.9');
  await docker('network disconnect back app');
  expect(await docker('exec app ls /sys/class/net')).not.toContain('eth1');
  expect(await fetchIn('postgres', 'api:8080')).toBe('');
  await docker('network disconnect front app');
  await docker('network connect bridge app');
  await docker(`exec app ${ping(outside.host)}`);
  expect(await docker('network prune --force')).toBe('Deleted Networks:\nfront');
});

test('the default route follows the gateway priority and then the name, and published ports keep working', async () => {
  for (const [index, name] of ['aa', 'bb', 'cc'].entries())
    await docker(`network create --subnet 10.78.${index}.0/24 ${name}`);
  await serve('web', '--network bb -p 8080:8080');
  for (const [change, gateway] of [
    ['connect aa', '10.78.0.1'],
    ['connect --gw-priority 1 cc', '10.78.2.1'],
    ['disconnect cc', '10.78.0.1'],
    ['disconnect aa', '10.78.1.1'],
  ]) {
    await docker(`network ${change} web`);
    expect(await docker('exec web ip route'), change).toContain(`default via ${gateway}`);
    expect(await fetchOn(outside, `${host.host}:8080`), change).toBe('web');
  }
});

test('publishes fixed, ranged, dynamic and single-address ports', async () => {
  await serve('web', '-p 8000:8080 -p 127.0.0.1:8100:8080');
  await serve('other', `-p 8000-8005:8080 -p ${host.host}:8100:8080`);
  await serve('all', '--expose 8080 -P');
  for (const address of ['127.0.0.1', '[::1]', host.host]) expect(await fetchOn(host, `${address}:8000`)).toBe('web');
  expect(await fetchOn(outside, `${host.host}:8000/cgi-bin/client`)).toBe(outside.host);
  for (const client of ['web', 'other']) expect(await fetchIn(client, `${host.host}:8000`)).toBe('web');
  expect(await fetchOn(outside, `${host.host}:8001`)).toBe('other');
  expect(await fetchOn(host, '127.0.0.1:8100')).toBe('web');
  expect(await fetchOn(outside, `${host.host}:8100`)).toBe('other');
  expect(await fetchOn(host, '[::1]:8100')).toBe('');
  const port = (await docker('port all 8080')).split(':').at(-1);
  expect(await fetchOn(outside, `${host.host}:${port}`)).toBe('all');
  expect((await docker('ps --filter name=web --format {{.Ports}}')).split(', ').sort()).toEqual([
    '0.0.0.0:8000->8080/tcp',
    '127.0.0.1:8100->8080/tcp',
    '[::]:8000->8080/tcp',
  ]);
  await docker('stop web');
  await serve('next', '-p 8000:8080');
  expect(await fetchOn(outside, `${host.host}:8000`)).toBe('next');
});

test('publishes a UDP port', async () => {
  await serve('dns', '-p 5300:53/udp');
  const server = await startUpstream(await docker('inspect dns --format {{.NetworkSettings.SandboxKey}}'), '0.0.0.0');
  onTestFinished(() => void server.kill());
  expect(await shellOn(outside, `busybox nslookup -type=a a.test ${host.host}:5300`)).toContain(UPSTREAM_ANSWER);
  expect(await shellOn(host, 'busybox nslookup -type=a a.test 127.0.0.1:5300')).toContain(UPSTREAM_ANSWER);
});

test('a container can set its MAC address, and another one can share its network', async () => {
  await serve('web', '--mac-address 02:00:00:00:00:42 -p 8080:8080');
  const script = 'hostname; cat /sys/class/net/eth0/address; wget -qO- web:8080';
  expect(await docker('run --rm --network container:web busybox sh -c', script)).toBe('web\n02:00:00:00:00:42\nweb');
  await docker('run -d --name sidecar --network container:web busybox sleep 1000');
  expect(await fetchOn(outside, `${host.host}:8080`)).toBe('web');
  // The sidecar keeps the old namespace alive.
  await docker('restart web');
  await expect.poll(() => fetchOn(outside, `${host.host}:8080`)).toBe('web');
  await docker('stop web');
  expect(await errorOf('run --rm --network container:web busybox true')).toMatch(/non running container/);
});

test('networks, names, addresses and ports survive a crash of the daemon', async () => {
  await docker('network create --subnet 10.79.0.0/24 kept');
  await serve('web', '--network kept -p 8080:8080');
  await daemon.kill();
  expect(await fetchOn(outside, `${host.host}:8080`)).toBe('web');
  await daemon.launch();
  expect(await docker('run --rm --network kept busybox sh -c', 'hostname -i; wget -qO- web:8080')).toBe(
    '10.79.0.3\nweb',
  );
  expect(await errorOf('run --rm -p 8080:80 busybox true')).toMatch(/already in use/);
  expect(await fetchOn(outside, `${host.host}:8080`)).toBe('web');
});

test('containers keep their networks when the node starts a swarm, and a start waits until it is unlocked', async () => {
  await docker('network create --subnet 10.0.0.0/23 early');
  await serve('web', '--network early');
  await daemon.initSwarm();
  await docker('network create --driver overlay later');
  await docker(
    'service create --detach --no-resolve-image --name api --hostname task --network later -p 8000:8080 busybox',
    ...SERVE_HTTP,
  );
  await expect.poll(() => fetchIn('web', `${host.host}:8000`)).toBe('task');
  await docker('swarm update --autolock');
  const input = await docker('swarm unlock-key --quiet');
  await daemon.stop();
  await daemon.launch();
  const waiting = docker('run --rm --name waiting --network early -p 8001:80 busybox wget -qO- web:8080');
  await expect.poll(() => docker('ps -aq --filter name=waiting')).not.toBe('');
  expect(await fetchIn(await docker('ps -q --filter name=api'), 'api:8080')).toBe('task');
  await daemon.dockerOk(['swarm', 'unlock'], { input });
  expect(await waiting).toBe('web');
});

test('a container with NET_ADMIN keeps the default route that it has set', async () => {
  await serve('vpn', '--cap-add NET_ADMIN');
  await docker(`exec vpn ${ping(outside.host)}`);
  await docker('exec vpn ip route replace default dev lo');
  // A new daemon compares every namespace with its plan before it starts a container.
  await daemon.stop();
  await daemon.launch();
  await docker('run --rm busybox true');
  expect(await docker('exec vpn ip route')).toContain('default dev lo');
});

test('a restart policy brings a container back with its address and ports', async () => {
  await serve('web', '--restart always -p 8080:8080');
  const address = await addressOf('web', 'bridge');
  const pid = Number(await docker('inspect web --format {{.State.Pid}}'));
  await daemon.kill();
  // As after a reboot, the container and all namespaces are gone.
  process.kill(pid, 'SIGKILL');
  for (const name of namespaces()) await succeed('ip', ['netns', 'delete', name]);
  await daemon.launch();
  await expect.poll(() => fetchOn(outside, `${host.host}:8080`)).toBe('web');
  await expect.poll(() => addressOf('web', 'bridge')).toBe(address);
});

test('rejected requests and a crash during a start leave nothing behind', async () => {
  const listener = spawn('nsenter', [...host.nsenterPrefix.slice(1), 'socat', 'TCP-LISTEN:9000', 'EXEC:true']);
  onTestFinished(() => void listener.kill());
  await expect.poll(() => shellOn(host, 'ss -lnt')).toContain(':9000');
  // A restart removes the idle bridges of earlier tests.
  await daemon.stop();
  await daemon.launch();
  await docker('network create --subnet 10.80.0.0/24 used');
  await serve('web', '--network used');
  const before = await kernelState();
  const flags = '--network used --ip 10.80.0.9 -p 9001:8080';
  expect(await errorOf(`run --rm ${flags} -p 9000:80 busybox true`)).toMatch(/port 9000\/tcp is already in use/);
  expect(await errorOf('run --rm -p 9000:80 busybox true')).toMatch(/already in use/);
  expect(await errorOf(`run --rm ${flags} busybox nosuch`)).toMatch(/not found/);
  for (const subnet of ['10.80.0.0/16', '198.51.100.0/25'])
    expect(await errorOf(`network create --subnet ${subnet} second`)).toMatch(/Pool overlaps/);
  expect(await errorOf('network rm used')).toMatch(/has active endpoints: stop or disconnect web/);
  await expect.poll(kernelState).toEqual(before);

  for (const isReached of [
    `[ $(ls /run/netns | grep -c ^${ownerName(join(daemon.directory, 'state'))}) -gt 2 ]`,
    'ss -lnt | grep -q :9001',
    'nft list ruleset | grep -q 9001',
  ]) {
    await docker(`create --name victim ${flags} busybox sleep 1000`);
    await Promise.all([
      shellOn(host, `until ${isReached}; do :; done; kill -9 ${daemon.pid}`),
      errorOf('start victim'),
    ]);
    await daemon.waitForExit();
    await daemon.launch();
    await docker('rm --force victim');
    await expect.poll(kernelState, { message: isReached }).toEqual(before);
  }
  await serve('again', flags);
  expect(await fetchOn(outside, `${host.host}:9001`)).toBe('again');
});

test(
  'the default bridge works next to a Docker Engine, and moves if that takes its subnet',
  requiresDockerd,
  async () => {
    await docker('run --rm busybox true');
    const subnetOfBridge = () => docker('network inspect bridge --format', '{{(index .IPAM.Config 0).Subnet}}');
    const subnet = await subnetOfBridge();
    await daemon.stop();
    const dockerd = await startDockerd('local', host);
    onTestFinished(() => dockerd.stop());
    const onEngine = (line: string, ...args: string[]) =>
      succeed('docker', ['-H', `unix://${dockerd.socket}`, ...line.split(' '), ...args]);
    await onEngine(`network create --subnet ${subnet} taken`);
    await onEngine('run -d --name theirs --hostname theirs -p 8001:8080 busybox', ...SERVE_HTTP);
    await daemon.launch();
    await serve('ours', '-p 8002:8080');
    expect(await subnetOfBridge()).not.toBe(subnet);
    await expect.poll(() => fetchOn(outside, `${host.host}:8001`)).toBe('theirs');
    expect(await fetchOn(outside, `${host.host}:8002`)).toBe('ours');
    await docker(`exec ours ${ping(outside.host)}`);
    await onEngine(`exec theirs ${ping(outside.host)}`);
    expect(await errorOf('run --rm -p 8001:80 busybox true')).toMatch(/already in use/);
  },
);

test('a restarting container keeps its network from being pruned, and its retries while a network is missing', async () => {
  const count = async () => Number(await docker('inspect --format {{.RestartCount}} loop'));
  await docker('network create needed');
  await docker('run -d --name loop --network needed --restart on-failure:99 busybox false');
  await expect.poll(count).toBeGreaterThan(2);
  expect(await docker('network prune --force')).toBe('');
  await expect.poll(() => errorOf('network rm needed')).toBe('');
  expect(await docker('network ls')).not.toContain('needed');
  const before = await count();
  await expect.poll(() => daemon.output).toContain('network needed not found');
  expect(await count()).toBe(before);
});
