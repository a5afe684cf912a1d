import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Finding } from '../../../src/diagnostics/index.ts';
import type { NetworkId } from '../../../src/model/index.ts';
import { type KnownNetworks, sandboxOf, tunnelAddress } from '../../../src/network/index.ts';
import { succeed, until } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { tapWire } from '../../support/packet-capture.ts';
import { plannedNetwork, plannedNetworks } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, PlannedNodes } from '../../support/planned-nodes.ts';

const PLAIN = 'plainnetworkofthreenodes0' as NetworkId;
const SECRET = 'secretnetworkofthreenodes' as NetworkId;

interface Key {
  readonly slot: 0 | 1;
  readonly publicKey: string;
  readonly keyFile: string;
}
/** By host, those that it has now: the first is used by the others. */
const keys = new Map<number, readonly Key[]>();
let directory: string;

async function newKey(host: number, slot: 0 | 1): Promise<Key> {
  const keyFile = join(directory, `${host}-${slot}`);
  const secret = await succeed('wg', ['genkey']);
  await writeFile(keyFile, secret, { mode: 0o600 });
  return { slot, keyFile, publicKey: (await succeed('wg', ['pubkey'], { input: secret })).trim() };
}

/** Two networks of which one is encrypted, with a task of each node in both. `others`: who else is in them. */
function knownOf(host: number, nodes: PlannedNodes, others = HOSTS.filter((other) => other !== host)): KnownNetworks {
  const plain = plannedNetwork(nodes, host, { id: PLAIN, vxlanId: 4097, subnets: ['10.78.1.0/24'] });
  const secret = plannedNetwork(nodes, host, { id: SECRET, vxlanId: 4098, subnets: ['10.78.2.0/24'], ...inner });
  const keysOf = (other: number) => keys.get(other) ?? [];
  const ways = new Map(
    others.map((other) => [nodeAddress(other), tunnelAddress(keysOf(other)[0]?.publicKey ?? '')] as const),
  );
  const remote = secret.remote.flatMap((endpoint) => {
    const node = ways.get(endpoint.node);
    return node === undefined ? [] : [{ ...endpoint, node }];
  });
  const peers = others.flatMap((other) => keysOf(other).map((key) => ({ ...key, node: nodeAddress(other) })));
  return {
    ...plannedNetworks(nodes, host, [plain, { ...secret, remote, peers }]),
    tunnels: keysOf(host).map((key, at) => ({ ...key, isSending: at === 0 })),
  };
}

const inner = { mtu: 1350, interface: 1, isWayOut: false };

const nodes = new PlannedNodes(knownOf);
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-keys-'));
  for (const host of HOSTS) keys.set(host, [await newKey(host, 0)]);
  await nodes.begin();
});
afterAll(async () => {
  await nodes.end();
  await rm(directory, { recursive: true, force: true });
});

test('tasks of all nodes reach each other', async () => {
  for (const from of HOSTS)
    for (const to of HOSTS)
      for (const address of [`10.78.1.1${to}`, `10.78.2.1${to}`])
        expect([from, address, await nodes.pings(from, address)]).toEqual([from, address, true]);
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

test('on the wire the talk of a plain network is read by anybody, that of an encrypted one by nobody', async () => {
  await nodes.serve();
  const heard = await listen(1);
  const ask = (address: string) => nodes.ask(nodes.namespace(1), address);
  expect(await ask('tcp/10.78.2.12/80')).toBe('task2 10.78.2.11');
  expect(await ask('tcp/10.78.1.13/80')).toBe('task3 10.78.1.11');
  const text = await heard('task3');
  expect(text).toContain('task3 10.78.1.11');
  expect(text).not.toContain('task2');
});

test('what comes in the clear from a member gets into a plain network, and not into an encrypted one', async () => {
  const received = async (network: NetworkId) => {
    const text = await succeed('ip', ['-n', sandboxOf(nodes.owner(1), network), '-j', '-s', 'link', 'show', 'vx0']);
    return (JSON.parse(text) as readonly [{ stats64: { rx: { packets: number } } }])[0].stats64.rx.packets;
  };
  const before = [await received(PLAIN), await received(SECRET)];
  for (const id of [4097, 4098]) {
    // A flag and the network's id, then a frame of no content for everybody.
    const header = `\\x08\\0\\0\\0\\0\\x${(id >> 8).toString(16)}\\x${(id & 255).toString(16)}\\0`;
    const packet = `${header}${'\\xff'.repeat(6)}${'\\x02'.repeat(6)}\\x88\\xb5${'\\0'.repeat(46)}`;
    const sent = await nodes.onMachine(2, 'bash', '-c', `printf '${packet}' > /dev/udp/${nodeAddress(1)}/4789`);
    expect(sent.status).toBe(0);
  }
  await until('the packet arrives', async () => (await received(PLAIN)) === (before[0] ?? 0) + 1);
  expect(await received(SECRET)).toBe(before[1]);
});

test('ruche network doctor tells nodes by their own addresses', async () => {
  const doctor = [process.execPath, 'dist/ruche.mjs', 'network', 'doctor', '--json'];
  const found = JSON.parse((await nodes.onMachine(1, ...doctor)).stdout) as readonly Finding[];
  const told = found.filter(({ name }) => name.startsWith('node ')).map(({ name, detail }) => `${name} ${detail}`);
  expect(told.sort()).toEqual([2, 3].map((host) => `node ${nodeAddress(host)} answers, also through a network`));
});

test('a node changes its key without losing a packet', async () => {
  const [old] = keys.get(2) ?? [];
  const next = await newKey(2, 1);
  if (old === undefined) throw new Error('host 2 has no key');
  const through = (sending: Key, ...all: readonly Key[]) => ({
    ...knownOf(2, nodes),
    tunnels: all.map((key) => ({ ...key, isSending: key === sending })),
  });
  const pings = nodes.inTask(1, 'busybox', 'ping', '-A', '-q', '-w3', '10.78.2.12');
  await nodes.make(2, through(old, old, next));
  keys.set(2, [next, old]);
  await Promise.all([nodes.make(1), nodes.make(3)]);
  await nodes.make(2, through(next, old, next));
  await nodes.make(2, through(next, next));
  keys.set(2, [next]);
  await Promise.all([nodes.make(1), nodes.make(3)]);
  expect((await pings).stdout).toContain(' 0% packet loss');
  expect(await nodes.pings(3, '10.78.2.12')).toBe(true);
  await nodes.mend(1);
  await expectAsPlanned(nodes, 1);
});

test('without its tunnel a node says nothing, and it is made again', async () => {
  const heard = await listen(2);
  await endTunnel(2);
  // The first packet has the word in it: nothing need be answered for it to be heard.
  await nodes.inTask(2, 'bash', '-c', 'echo task3 > /dev/udp/10.78.2.13/80');
  expect(await nodes.pings(2, '10.78.2.13', 1)).toBe(false);
  await nodes.mend(2);
  expect(await nodes.ask(nodes.namespace(2), 'tcp/10.78.2.13/80')).toBe('task3 10.78.2.12');
  expect(await nodes.ask(nodes.namespace(2), 'tcp/10.78.1.11/80')).toBe('task1 10.78.1.12');
  expect(await heard('task1')).not.toContain('task3');
});

test('what a stray hand does to the peers and the port of a tunnel is mended by itself', async () => {
  const tunnels = `${nodes.owner(1)}-net-tunnels`;
  const [device] = /ruche\.\w+/.exec(await succeed('ip', ['-n', tunnels, '-o', 'link'])) ?? [];
  const [member, stranger] = [keys.get(2)?.[0]?.publicKey, (await newKey(9, 0)).publicKey];
  const changes = [
    `peer ${member} remove`,
    `peer ${member} allowed-ips fd00::1/128`,
    `peer ${stranger} allowed-ips fd00::2/128`,
    'listen-port 5000',
  ];
  await nodes.breakInTurn(
    1,
    changes.map((change) => [tunnels, `wg set ${device} ${change}`]),
  );
  await until('packets pass again', () => nodes.pings(1, '10.78.2.12', 1));
});

test('who is no member any more reaches nobody', async () => {
  await nodes.make(1, knownOf(1, nodes, [2]));
  expect(await nodes.pings(3, '10.78.2.11', 1)).toBe(false);
  expect(await nodes.pings(2, '10.78.2.11')).toBe(true);
});

test('tunnels go with the last encrypted network', async () => {
  const known = knownOf(3, nodes);
  await nodes.make(3, { ...known, networks: known.networks.filter(({ id }) => id === PLAIN) });
  expect(await nodes.sandboxes(3)).toEqual([sandboxOf(nodes.owner(3), PLAIN)]);
  await until('no process of its tunnels is left', async () => (await tunnelling(3)) === 0);
});

/** The process that encrypts for a host; 0: there is none. */
async function tunnelling(host: number): Promise<number> {
  const { stdout } = await nodes.onMachine(host, 'ss', '-lnupH');
  return Number(/"wireguard-go",pid=(\d+)/.exec(stdout)?.[1] ?? 0);
}

/** As when the process that encrypts fails. Where the kernel does, nothing but a stray hand can take the tunnel away. */
async function endTunnel(host: number): Promise<void> {
  const pid = await tunnelling(host);
  if (pid > 0) {
    process.kill(pid, 'SIGKILL');
    return;
  }
  const links = await succeed('ip', ['-n', `${nodes.owner(host)}-net-tunnels`, '-o', 'link']);
  const [device = ''] = /ruche\.\w+/.exec(links) ?? [];
  await succeed('ip', ['-n', `${nodes.owner(host)}-net-tunnels`, 'link', 'delete', device]);
}

function listen(host: number): Promise<(last: string) => Promise<string>> {
  return tapWire([`--net=/run/netns/${nodes.wire}`], `p${host}`);
}
