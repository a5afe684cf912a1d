import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Finding } from '../../../src/diagnostics/index.ts';
import type { NetworkId } from '../../../src/model/index.ts';
import { type DesiredNetworks, sandboxName, tunnelAddress } from '../../../src/network/index.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { plannedNetwork, plannedNetworks } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, PlannedNodes } from '../../support/planned-nodes.ts';

const PLAIN = 'plainnetworkofthreenodes0' as NetworkId;
const SECRET = 'secretnetworkofthreenodes' as NetworkId;

interface Key {
  readonly slot: 0 | 1;
  readonly publicKey: string;
  readonly keyFile: string;
}
/** The current keys of each host. Peers send to the first key. */
const keys = new Map<number, readonly Key[]>();
let directory: string;

async function newKey(host: number, slot: 0 | 1): Promise<Key> {
  const keyFile = join(directory, `${host}-${slot}`);
  const secret = await succeed('wg', ['genkey']);
  await writeFile(keyFile, secret, { mode: 0o600 });
  return { slot, keyFile, publicKey: (await succeed('wg', ['pubkey'], { input: secret })).trim() };
}

/**
 * Returns a host's desired state: one plain and one encrypted network, each with a task on every node. `others` lists
 * the other member hosts.
 */
function desiredNetworks(
  host: number,
  nodes: PlannedNodes,
  others = HOSTS.filter((other) => other !== host),
): DesiredNetworks {
  const plain = plannedNetwork(nodes, host, { id: PLAIN, vxlanId: 4097, subnets: ['10.78.1.0/24'] });
  const secret = plannedNetwork(nodes, host, {
    id: SECRET,
    vxlanId: 4098,
    subnets: ['10.78.2.0/24'],
    ...encryptedOptions,
  });
  const hostKeys = (other: number) => keys.get(other) ?? [];
  const tunnelAddresses = new Map(
    others.map((other) => [nodeAddress(other), tunnelAddress(hostKeys(other)[0]?.publicKey ?? '')] as const),
  );
  const remote = secret.remote.flatMap((endpoint) => {
    const node = tunnelAddresses.get(endpoint.node);
    return node === undefined ? [] : [{ ...endpoint, node }];
  });
  const peers = others.flatMap((other) => hostKeys(other).map((key) => ({ ...key, node: nodeAddress(other) })));
  return {
    ...plannedNetworks(nodes, host, [plain, { ...secret, remote, peers }]),
    tunnels: hostKeys(host).map((key, index) => ({ ...key, isSending: index === 0 })),
  };
}

const encryptedOptions = { mtu: 1350, interface: 1, providesDefaultRoute: false };

const nodes = new PlannedNodes(desiredNetworks);
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-keys-'));
  for (const host of HOSTS) keys.set(host, [await newKey(host, 0)]);
  await nodes.start();
});
afterAll(async () => {
  await nodes.dispose();
  await rm(directory, { recursive: true, force: true });
});

test('tasks on all nodes can reach each other', async () => {
  for (const from of HOSTS)
    for (const to of HOSTS)
      for (const address of [`10.78.1.1${to}`, `10.78.2.1${to}`])
        expect([from, address, await nodes.pings(from, address)]).toEqual([from, address, true]);
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

test('traffic is readable on the wire for a plain network but not for an encrypted one', async () => {
  await nodes.serve();
  const readCapture = await startCapture(1);
  const request = (address: string) => nodes.request(nodes.namespace(1), address);
  expect(await request('tcp/10.78.2.12/80')).toBe('task2 10.78.2.11');
  expect(await request('tcp/10.78.1.13/80')).toBe('task3 10.78.1.11');
  const text = await readCapture('task3');
  expect(text).toContain('task3 10.78.1.11');
  expect(text).not.toContain('task2');
});

test('accepts unencrypted VXLAN packets from a member on a plain network and drops them on an encrypted one', async () => {
  const received = async (network: NetworkId) => {
    const text = await succeed('ip', ['-n', sandboxName(nodes.owner(1), network), '-j', '-s', 'link', 'show', 'vx0']);
    return (JSON.parse(text) as readonly [{ stats64: { rx: { packets: number } } }])[0].stats64.rx.packets;
  };
  const before = [await received(PLAIN), await received(SECRET)];
  for (const id of [4097, 4098]) {
    // A VXLAN header with the flag and the VNI, followed by an empty broadcast frame.
    const header = `\\x08\\0\\0\\0\\0\\x${(id >> 8).toString(16)}\\x${(id & 255).toString(16)}\\0`;
    const packet = `${header}${'\\xff'.repeat(6)}${'\\x02'.repeat(6)}\\x88\\xb5${'\\0'.repeat(46)}`;
    const sent = await nodes.onHost(2, 'bash', '-c', `printf '${packet}' > /dev/udp/${nodeAddress(1)}/4789`);
    expect(sent.status).toBe(0);
  }
  await waitFor('the packet arrives', async () => (await received(PLAIN)) === (before[0] ?? 0) + 1);
  expect(await received(SECRET)).toBe(before[1]);
});

test('ruche network doctor identifies nodes by their node addresses instead of their tunnel addresses', async () => {
  const doctor = [process.execPath, 'dist/ruche.mjs', 'network', 'doctor', '--json'];
  const found = JSON.parse((await nodes.onHost(1, ...doctor)).stdout) as readonly Finding[];
  const nodeFindings = found
    .filter(({ name }) => name.startsWith('node '))
    .map(({ name, detail }) => `${name} ${detail}`);
  expect(nodeFindings.sort()).toEqual(
    [2, 3].map((host) => `node ${nodeAddress(host)} reachable directly and over the overlay network`),
  );
});

test("rotates a node's key without packet loss", async () => {
  const [old] = keys.get(2) ?? [];
  const next = await newKey(2, 1);
  if (old === undefined) throw new Error('host 2 has no key');
  const withKeys = (sending: Key, ...all: readonly Key[]) => ({
    ...desiredNetworks(2, nodes),
    tunnels: all.map((key) => ({ ...key, isSending: key === sending })),
  });
  const pings = nodes.inTask(1, 'busybox', 'ping', '-A', '-q', '-w3', '10.78.2.12');
  await nodes.apply(2, withKeys(old, old, next));
  keys.set(2, [next, old]);
  await Promise.all([nodes.apply(1), nodes.apply(3)]);
  await nodes.apply(2, withKeys(next, old, next));
  await nodes.apply(2, withKeys(next, next));
  keys.set(2, [next]);
  await Promise.all([nodes.apply(1), nodes.apply(3)]);
  expect((await pings).stdout).toContain(' 0% packet loss');
  expect(await nodes.pings(3, '10.78.2.12')).toBe(true);
  await nodes.resync(1);
  await expectAsPlanned(nodes, 1);
});

test('sends no plaintext while the tunnel is down, and recreates the tunnel', async () => {
  const readCapture = await startCapture(2);
  await destroyTunnel(2);
  // A UDP datagram carries the marker in its first packet, so a leak would be captured even without a reply.
  await nodes.inTask(2, 'bash', '-c', 'echo task3 > /dev/udp/10.78.2.13/80');
  expect(await nodes.pings(2, '10.78.2.13', 1)).toBe(false);
  await nodes.resync(2);
  expect(await nodes.request(nodes.namespace(2), 'tcp/10.78.2.13/80')).toBe('task3 10.78.2.12');
  expect(await nodes.request(nodes.namespace(2), 'tcp/10.78.1.11/80')).toBe('task1 10.78.1.12');
  expect(await readCapture('task1')).not.toContain('task3');
});

test("a resync repairs external changes to a tunnel's peers and listen port", async () => {
  const tunnels = `${nodes.owner(1)}-net-tunnels`;
  const [device] = /ruche\.\w+/.exec(await succeed('ip', ['-n', tunnels, '-o', 'link'])) ?? [];
  const [member, unknownPeer] = [keys.get(2)?.[0]?.publicKey, (await newKey(9, 0)).publicKey];
  const changes = [
    `peer ${member} remove`,
    `peer ${member} allowed-ips fd00::1/128`,
    `peer ${unknownPeer} allowed-ips fd00::2/128`,
    'listen-port 5000',
  ];
  for (const change of changes) {
    await succeed('ip', `netns exec ${tunnels} wg set ${device} ${change}`.split(' '));
    await nodes.resync(1);
    for (const { actual, planned } of await nodes.compare(1)) expect(actual).toEqual(planned);
  }
  await waitFor('traffic flows again', () => nodes.pings(1, '10.78.2.12', 1));
});

test('blocks traffic from a node that is no longer a member', async () => {
  await nodes.apply(1, desiredNetworks(1, nodes, [2]));
  expect(await nodes.pings(3, '10.78.2.11', 1)).toBe(false);
  expect(await nodes.pings(2, '10.78.2.11')).toBe(true);
});

test('removes the tunnels with the last encrypted network', async () => {
  const desired = desiredNetworks(3, nodes);
  await nodes.apply(3, { ...desired, networks: desired.networks.filter(({ id }) => id === PLAIN) });
  expect(await nodes.sandboxes(3)).toEqual([sandboxName(nodes.owner(3), PLAIN)]);
  await waitFor('the wireguard-go process has exited', async () => (await findWireguardPid(3)) === 0);
});

/** Returns the PID of a host's wireguard-go process, or 0 if there is none. */
async function findWireguardPid(host: number): Promise<number> {
  const { stdout } = await nodes.onHost(host, 'ss', '-lnupH');
  return Number(/"wireguard-go",pid=(\d+)/.exec(stdout)?.[1] ?? 0);
}

/**
 * Simulates a tunnel failure by killing wireguard-go. Kernel WireGuard has no process, so the device is deleted
 * instead.
 */
async function destroyTunnel(host: number): Promise<void> {
  const pid = await findWireguardPid(host);
  if (pid > 0) {
    process.kill(pid, 'SIGKILL');
    return;
  }
  const links = await succeed('ip', ['-n', `${nodes.owner(host)}-net-tunnels`, '-o', 'link']);
  const [device = ''] = /ruche\.\w+/.exec(links) ?? [];
  await succeed('ip', ['-n', `${nodes.owner(host)}-net-tunnels`, 'link', 'delete', device]);
}

function startCapture(host: number): Promise<(last: string) => Promise<string>> {
  return capturePackets([`--net=/run/netns/${nodes.bridgeNamespace}`], `p${host}`);
}
