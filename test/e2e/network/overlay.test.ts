import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { NetworkId, ServiceId, TaskId } from '../../../src/model/index.ts';
import { type DesiredNetworks, type DesiredService, NAME_SERVER, sandboxName } from '../../../src/network/index.ts';
import { uplinkName } from '../../../src/network/plan/names.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { addressesEndingIn, plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, OUTSIDER, PlannedNodes } from '../../support/planned-nodes.ts';

const DEMO = 'demonetworkofthreenodes00' as NetworkId;
const INNER = 'innernetworkofthreenodes0' as NetworkId;

/** Returns a node's desired state: two networks, one of them internal. Every node has one task attached to both. */
function desiredStateFor(host: number, nodes: PlannedNodes, backends = HOSTS): DesiredNetworks {
  const network = (id: NetworkId, net: number) => {
    const subnets = [`10.77.${net}.0/24`, `fd77:${net}::/64`];
    const web: DesiredService = {
      id: 'web' as ServiceId,
      vips: addressesEndingIn(subnets, 200),
      backends: backends.map((other) => taskAddresses(subnets, other)),
      balance: 'round-robin',
    };
    const options = {
      interface: net - 1,
      providesDefaultRoute: id === DEMO,
      isInternal: id === INNER,
      services: [web],
    };
    return plannedNetwork(nodes, host, { id, vxlanId: 4096 + net, subnets, ...options });
  };
  return plannedNetworks(nodes, host, [network(DEMO, 1), network(INNER, 2)]);
}

const nodes = new PlannedNodes(desiredStateFor);
beforeAll(() => nodes.start());
afterAll(() => nodes.dispose());

test('tasks on all nodes reach each other on each of their networks', async () => {
  for (const from of HOSTS)
    for (const to of HOSTS)
      for (const address of [`10.77.1.1${to}`, `fd77:1::1${to}`, `10.77.2.1${to}`, `fd77:2::1${to}`])
        expect([from, address, await nodes.pings(from, address)]).toEqual([from, address, true]);
});

test('the kernel state matches the plan, and reapplying the plan changes nothing', async () => {
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

/**
 * Sends from a task to 2,000 destination ports, so that its node's VXLAN packets use nearly every allowed source port.
 */
async function sendToEachPort(from: number, to: string): Promise<void> {
  const script = 'for port in {1000..2999}; do echo x > /dev/udp/$0/$port; done';
  expect((await nodes.inTask(from, 'bash', '-c', script, to)).status).toBe(0);
}

test('VXLAN traffic creates no conntrack entries, or at most 256 when the host has a firewall', async () => {
  const countConntrackEntries = async (host: number) => {
    const { stdout } = await nodes.onHost(host, 'conntrack', '-L', '-p', 'udp', '--orig-src', nodeAddress(1));
    return stdout.split('\n').length - 1;
  };
  await sendToEachPort(1, '10.77.1.12');
  expect([await countConntrackEntries(1), await countConntrackEntries(2)]).toEqual([0, 0]);
  const firewall = `table inet wall { chain input { type filter hook input priority 0; policy drop; ct state new udp dport 4789 accept; }; }`;
  expect((await nodes.onHost(2, 'nft', firewall)).status).toBe(0);
  await nodes.apply(2, { ...desiredStateFor(2, nodes), hasFirewall: true });
  await sendToEachPort(1, '10.77.1.12');
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
  expect(await countConntrackEntries(2)).toBeGreaterThan(200);
  expect(await countConntrackEntries(2)).toBeLessThanOrEqual(256);
  await nodes.onHost(2, 'nft', 'delete table inet wall');
  await nodes.apply(2);
});

test('an internal network has no outbound access, and no network is reachable from outside', async () => {
  expect(await nodes.pings(2, OUTSIDER)).toBe(true);
  // Simulate a neighboring host that knows which node to route the overlay subnets to.
  await succeed('ip', ['-n', nodes.bridgeNamespace, 'route', 'add', '10.77.0.0/16', 'via', nodeAddress(2)]);
  for (const address of ['10.77.1.12', '10.77.2.12'])
    expect((await nodes.outside('busybox', 'ping', '-c1', '-W1', address)).status).toBe(1);
  const desired = desiredStateFor(2, nodes);
  await nodes.apply(2, { ...desired, networks: desired.networks.filter(({ id }) => id === INNER) });
  expect(await nodes.pings(2, OUTSIDER, 1)).toBe(false);
  expect(await nodes.pings(2, '10.77.2.13')).toBe(true);
  await nodes.apply(2);
  expect(await nodes.pings(2, OUTSIDER)).toBe(true);
});

test('a task that replaces its interface with its own device does not block other tasks', async () => {
  const [tamperedNamespace, namespace] = [nodes.namespace(1), `${nodes.owner(1)}-another`];
  await succeed('ip', ['netns', 'add', namespace]);
  const runIpBatch = (input: string) => succeed('ip', ['-n', tamperedNamespace, '-batch', '-'], { input });
  // The control character in the last link name makes `ip` print invalid JSON.
  await runIpBatch(
    'link delete eth0\nlink add link eth1 name eth0 type macvlan\nlink set eth0 up\nlink add a\u0001 type veth\n',
  );
  const desired = desiredStateFor(1, nodes);
  const networks = desired.networks.map((network) => {
    const [task] = network.tasks;
    if (task === undefined || network.id !== DEMO) return network;
    const another = { ...task, id: 'another' as TaskId, namespace, addresses: ['10.77.1.50/24'] };
    return { ...network, tasks: [task, another] };
  });
  expect(await nodes.resync(1, { ...desired, networks })).toEqual([tamperedNamespace]);
  expect((await nodes.in(namespace, ['busybox', 'ping', '-c1', '-W5', '10.77.1.1'])).status).toBe(0);
  await runIpBatch('link delete eth0\n');
  expect(await nodes.resync(1)).toEqual([]);
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
});

const request = (from: number, address: string) => nodes.request(nodes.namespace(from), address);

describe('a service VIP', () => {
  beforeAll(() => nodes.serve());

  test('balances round-robin across tasks and preserves the client address', async () => {
    for (const from of HOSTS) {
      const responses: string[] = [];
      for (const _ of HOSTS) responses.push(await request(from, 'tcp/10.77.1.200/80'));
      // A task that reaches itself sees the address of its node.
      const client = (host: number) => (host === from ? `10.77.1.${from}` : `10.77.1.1${from}`);
      expect(responses.sort()).toEqual(HOSTS.map((host) => `task${host} ${client(host)}`));
    }
    const fromEachTask = async (address: string) =>
      [await request(1, address), await request(1, address), await request(1, address)].sort();
    expect(await fromEachTask('udp/10.77.2.200/53')).toEqual([
      'task1 10.77.2.1',
      'task2 10.77.2.11',
      'task3 10.77.2.11',
    ]);
    const client6 = (last: string) => `[fd77:0002:0000:0000:0000:0000:0000:${last}]`;
    expect(await fromEachTask('tcp/fd77:2::200/80')).toEqual([
      `task1 ${client6('0001')}`,
      `task2 ${client6('0011')}`,
      `task3 ${client6('0011')}`,
    ]);
    expect(await nodes.pings(1, '10.77.1.200')).toBe(true);
  });

  test('keeps translating a half-closed connection for an hour', async () => {
    const command = ['cat', '/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait'];
    expect((await nodes.in(sandboxName(nodes.owner(1), DEMO), command)).stdout.trim()).toBe('3600');
  });

  test('preserves the client address if the client has flushed its own rules', async () => {
    await nodes.apply(1, desiredStateFor(1, nodes, [2]));
    await nodes.inTask(1, 'nft', 'flush ruleset');
    expect(await request(1, 'tcp/10.77.1.200/80')).toBe('task2 10.77.1.11');
    await nodes.resync(1);
  });

  test.each([999, 20_000, 40_000])('and its backend are both reachable from source port %i', async (port) => {
    await nodes.apply(1, desiredStateFor(1, nodes, [2]));
    for (const [protocol, vip, backend] of [
      ['TCP4', '10.77.1.200:80', '10.77.1.12:80'],
      ['TCP6', '[fd77:1::200]:80', '[fd77:1::12]:80'],
      ['UDP4', '10.77.1.200:53', '10.77.1.12:53'],
    ]) {
      // The client closes with a reset, so that it can reuse its port immediately.
      const script = `echo x | socat -t0.1 -,ignoreeof ${protocol}:$0,sourceport=${port},reuseaddr,readbytes=5,linger=0,shut-none`;
      for (const address of [vip, backend, vip, backend]) {
        const { stdout } = await nodes.inTask(1, 'timeout', '20', 'sh', '-c', script, address ?? '');
        expect([protocol, address, stdout]).toEqual([protocol, address, 'task2']);
      }
    }
    await nodes.apply(1);
  });

  // If the port changed, a backend in TIME_WAIT would reject some new connections of a busy client.
  test('preserves the source port, unless it is below 32768 and the server port is not', async () => {
    await nodes.apply(1, desiredStateFor(1, nodes, [2]));
    const listen = `for (const port of [8080, 50051])
      require('net').createServer((c) => c.on('error', () => {}).write(String(c.remotePort)))
        .listen(port, () => port === 50051 && console.log('ready'));`;
    const server = spawn('nsenter', [`--net=/run/netns/${nodes.namespace(2)}`, process.execPath, '-e', listen]);
    onTestFinished(() => void server.kill());
    await once(server.stdout, 'data');
    const script = 'socat -u TCP:$0,sourceport=$1,reuseaddr,readbytes=5,linger=0,shut-none -';
    const seenPort = async (host: string, to: number, from: number) =>
      Number((await nodes.inTask(1, 'timeout', '20', 'sh', '-c', script, `${host}:${to}`, String(from))).stdout);
    for (const [vip, backend] of [
      ['10.77.1.200', '10.77.1.12'],
      ['[fd77:1::200]', '[fd77:1::12]'],
    ] as const) {
      expect([await seenPort(vip, 8080, 21_000), await seenPort(vip, 8080, 41_000)]).toEqual([21_000, 41_000]);
      expect([await seenPort(backend, 8080, 21_001), await seenPort(backend, 8080, 41_001)]).toEqual([21_001, 41_001]);
      expect([await seenPort(backend, 50_051, 21_002), await seenPort(vip, 50_051, 41_002)]).toEqual([21_002, 41_002]);
      expect(await seenPort(vip, 50_051, 21_003)).toBeGreaterThanOrEqual(32_768);
    }
    await nodes.apply(1);
  });

  test('translates fragmented datagrams and ICMP errors', async () => {
    await nodes.apply(1, desiredStateFor(1, nodes, [2]));
    const echo = `const s = require('dgram').createSocket('udp6').on('message', (m, r) => s.send(m, r.port, r.address));
      s.bind(7, () => console.log('ready'));`;
    const server = spawn('nsenter', [`--net=/run/netns/${nodes.namespace(2)}`, process.execPath, '-e', echo]);
    onTestFinished(() => void server.kill());
    await once(server.stdout, 'data');
    const client = `const [, type, host, port] = process.argv; const s = require('dgram').createSocket(type);
      const end = (result) => { console.log(String(result)); process.exit(); };
      s.on('message', (m) => end(m.length)).on('error', (e) => end(e.code));
      s.connect(Number(port), host, () => s.send(Buffer.alloc(port === '7' ? 9000 : 1)));`;
    for (const vip of [
      ['udp4', '10.77.1.200'],
      ['udp6', 'fd77:1::200'],
    ]) {
      const send = async (port: string) =>
        (await nodes.inTask(1, 'timeout', '20', process.execPath, '-e', client, ...vip, port)).stdout.trim();
      expect([vip, await send('7'), await send('8')]).toEqual([vip, '9000', 'ECONNREFUSED']);
    }
    await nodes.apply(1);
  });

  test('resets a connection immediately when its backend task has died', async () => {
    await nodes.apply(1, desiredStateFor(1, nodes, [3]));
    const script = 'exec 3<> /dev/tcp/10.77.1.200/80; echo connected; read go; echo x >&3; head -n 1 <&3';
    const command = [`--net=/run/netns/${nodes.namespace(1)}`, 'timeout', '10', 'bash', '-c', script];
    const client = spawn('nsenter', command, { stdio: ['pipe', 'pipe', 'pipe'] });
    const stderr = text(client.stderr);
    await once(client.stdout, 'data');
    const desired = desiredStateFor(1, nodes, [2]);
    const isDead = (address: string) => /[:.]13\//.test(address);
    const networks = desired.networks.map((network) => ({
      ...network,
      remote: network.remote.filter(({ addresses }) => !addresses.some(isDead)),
    }));
    await nodes.apply(1, { ...desired, networks });
    client.stdin.end('go\n');
    expect(await stderr).toContain('Connection reset by peer');
    await nodes.apply(1);
  });

  test('deletes the flows of several removed tasks, and no others', async () => {
    const vips = ['tcp/10.77.1.200/80', 'tcp/fd77:1::200/80'];
    for (const address of [...vips, ...vips, ...vips]) expect(await request(1, address)).toMatch(/^task/);
    const flowsTo = async (address: string) => {
      const command = ['conntrack', '-L', '-f', address.includes(':') ? 'ipv6' : 'ipv4', '-r', address];
      return (await nodes.in(sandboxName(nodes.owner(1), DEMO), command)).stdout !== '';
    };
    const hasFlows = () => Promise.all(['10.77.1.12', 'fd77:1::12', '10.77.1.11', 'fd77:1::11'].map(flowsTo));
    expect(await hasFlows()).toEqual([true, true, true, true]);
    const desired = desiredStateFor(1, nodes, [1]);
    await nodes.apply(1, { ...desired, networks: desired.networks.map((network) => ({ ...network, remote: [] })) });
    expect(await hasFlows()).toEqual([false, false, true, true]);
    await nodes.apply(1);
  });

  test('resumes a UDP flow that started while the service had no tasks', async () => {
    const request = () => nodes.requestFromFixedPort(nodes.namespace(1), '10.77.1.200:53');
    await nodes.apply(1, desiredStateFor(1, nodes, []));
    expect(await request()).toBe('');
    await nodes.apply(1);
    expect(await request()).toMatch(/^task/);
  });

  test('skips removed backends, and refuses connections immediately when there are none', async () => {
    await nodes.apply(1, desiredStateFor(1, nodes, [2]));
    // A load balancer that was updated in place is recognized again only after a full rewrite, because nft lists it
    // differently.
    const isBalancer = (text: string) => text === 'unknown rules inet' || text.includes('chain skip_conntrack');
    for (const { actual, planned } of await nodes.compare(1, desiredStateFor(1, nodes, [2])))
      expect(actual.filter((text) => !isBalancer(text))).toEqual(planned.filter((text) => !isBalancer(text)));
    const { stdout } = await nodes.in(sandboxName(nodes.owner(1), DEMO), ['nft', 'list table inet ruche_networks']);
    expect(stdout).toContain('mod 1 map { 0 : 10.77.1.12 }');
    for (let attempt = 0; attempt < 4; attempt++) expect(await request(1, 'tcp/10.77.1.200/80')).toMatch(/^task2 /);
    await nodes.apply(1, desiredStateFor(1, nodes, []));
    expect(await request(1, 'tcp/10.77.1.200/80')).toBe('refused');
    await nodes.apply(1);
    expect(await request(1, 'tcp/10.77.1.200/80')).toMatch(/^task/);
  });
});

test('repairs external changes to the kernel state automatically', async () => {
  const [demo, inner] = [DEMO, INNER].map((id) => sandboxName(nodes.owner(1), id));
  const driftRounds = [
    [
      [nodes.hostNamespace(1), 'nft flush ruleset'],
      [nodes.hostNamespace(1), 'sysctl -q net.ipv4.ip_forward=0'],
      [nodes.hostNamespace(1), `ip netns delete ${inner}`],
      [demo, 'ip link set br0 down'],
      [demo, 'ip link delete gw'],
      [demo, 'ip neigh flush nud permanent'],
      [nodes.namespace(1), 'ip route delete default'],
    ],
    [[nodes.namespace(1), 'nft flush ruleset']],
    [[nodes.hostNamespace(1), 'nft flush chain inet ruche_networks source_nat']],
  ];
  const isRepaired = async () => {
    const compared = await nodes.compare(1);
    if (!compared.every(({ actual, planned }) => isDeepStrictEqual(actual, planned))) return false;
    return (await nodes.pings(1, OUTSIDER, 1)) && /^task/.test(await request(1, 'tcp/10.77.1.200/80'));
  };
  const stop = await nodes.watchForDrift(1);
  for (const round of driftRounds) {
    for (const [namespace = '', command = ''] of round)
      expect([command, (await nodes.in(namespace, command.split(' '))).status]).toEqual([command, 0]);
    await waitFor('the kernel state matches the plan again', isRepaired);
  }
  await stop();
});

test('restores changed sysctls, including those of recreated links and sandboxes', async () => {
  const demo = sandboxName(nodes.owner(1), DEMO);
  const localnet = `sysctl -q net/ipv4/conf/${uplinkName(DEMO)}/route_localnet=0`;
  const redirects = 'sysctl -q net.ipv4.conf.all.send_redirects=1';
  await nodes.injectDrift(1, [
    [nodes.hostNamespace(1), localnet],
    [demo, 'sysctl -q net.ipv6.conf.all.forwarding=0'],
    [demo, redirects],
    [nodes.hostNamespace(1), `ip netns delete ${demo}`],
    [nodes.hostNamespace(1), localnet],
    [demo, redirects],
  ]);
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
});

test('restores the FDB entries of a bridge, which are deleted with it while the VXLAN device keeps its own', async () => {
  const demo = sandboxName(nodes.owner(1), DEMO);
  const entries = async () =>
    (await succeed('bridge', ['-n', demo, 'fdb']))
      .split('\n')
      .filter((line) => line.endsWith('static'))
      .sort();
  const before = await entries();
  await nodes.injectDrift(1, [
    [demo, 'ip link delete br0'],
    [demo, 'bridge fdb delete 02:42:0a:4d:01:0c dev vx0 master'],
  ]);
  expect(before).toContain('02:42:0a:4d:01:0c dev vx0 master br0 static');
  expect(await entries()).toEqual(before);
});

test('a task cannot send from a spoofed IP or MAC address', async () => {
  for (const address of ['10.77.1.50/24', 'fd77:1::50/64'])
    await nodes.inTask(1, 'ip', 'address', 'add', address, 'dev', 'eth0', 'nodad');
  // The gateway replies to any packet that it receives, so a missing reply means that the packet was dropped.
  const getsReply = async (command: string) => (await nodes.inTask(1, 'busybox', ...command.split(' '))).status === 0;
  const responses = await Promise.all([
    getsReply('ping -c1 -W1 -I 10.77.1.50 10.77.1.1'),
    getsReply('ping6 -c1 -W1 -I fd77:1::50 fd77:1::1'),
    getsReply('arping -c1 -w1 -I eth0 -s 10.77.1.50 10.77.1.1'),
    getsReply('arping -c1 -w1 -I eth0 -s 10.77.1.11 10.77.1.1'),
  ]);
  expect(responses).toEqual([false, false, false, true]);
  for (const address of ['10.77.1.50/24', 'fd77:1::50/64'])
    await nodes.inTask(1, 'ip', 'address', 'delete', address, 'dev', 'eth0');
  await nodes.inTask(1, 'ip', 'link', 'set', 'eth0', 'address', '02:42:0a:4d:01:0c');
  expect(await nodes.pings(1, '10.77.1.1', 1)).toBe(false);
  await nodes.resync(1);
  expect(await nodes.pings(1, '10.77.1.1')).toBe(true);
});

test('a host that is not a cluster member cannot inject packets into a network', async () => {
  const desired = desiredStateFor(3, nodes);
  await nodes.apply(3, { ...desired, members: [nodeAddress(3), nodeAddress(1)] });
  expect(await nodes.pings(1, '10.77.1.13')).toBe(true);
  expect(await nodes.pings(2, '10.77.1.13', 1)).toBe(false);
  await nodes.apply(3);
  expect(await nodes.pings(2, '10.77.1.13')).toBe(true);
});

/**
 * Counts the packets that satisfy the nft expression `match` and are delivered locally in a namespace while `send`
 * runs.
 */
async function countPacketsIn(namespace: string, match: string, send: () => Promise<unknown>): Promise<number> {
  const nft = (line: string) => succeed('nsenter', [`--net=/run/netns/${namespace}`, 'nft', line]);
  await nft(`table inet count { chain count { type filter hook input priority 200; ${match} counter; }; }`);
  await send();
  const listing = await nft('list table inet count');
  await nft('delete table inet count');
  return Number(/counter packets (\d+)/.exec(listing)?.[1]);
}

const countPacketsOnHost = (host: number, match: string, send: () => Promise<unknown>) =>
  countPacketsIn(nodes.hostNamespace(host), match, send);

const datagramSender = (namespace: string, to: string) => () =>
  nodes.in(namespace, ['sh', '-c', `echo x | socat -u - 'UDP-SENDTO:${to}'`]);

async function expectDataPathUnreachable(namespace: string, host = 2, options = ''): Promise<void> {
  const at = (port: number) =>
    countPacketsOnHost(
      host,
      `udp dport ${port} udp length 10`,
      datagramSender(namespace, `${nodeAddress(host)}:${port}${options}`),
    );
  expect([await at(4788), await at(4789)]).toEqual([1, 0]);
}

test.each([
  ['exempts them from connection tracking', 'type filter hook prerouting priority -400; udp dport 4789 notrack', 4789],
  ['redirects them', 'type nat hook prerouting priority -150; udp dport 4000 redirect to 4789', 4000],
])(
  'a non-member cannot reach the VXLAN port when a third-party rule for its packets %s',
  async (_description, chain, port) => {
    expect((await nodes.onHost(2, 'nft', `table ip other { chain other { ${chain}; }; }`)).stderr).toBe('');
    const to = (at: number) =>
      countPacketsOnHost(2, 'udp length 10', datagramSender(nodes.bridgeNamespace, `${nodeAddress(2)}:${at}`));
    expect([await to(4788), await to(port)]).toEqual([1, 0]);
    await nodes.onHost(2, 'nft', 'delete table ip other');
  },
);

test("a task cannot use its node's address to reach the VXLAN port of another node", async () => {
  await expectDataPathUnreachable(nodes.namespace(1));
});

test('a task cannot reach the VXLAN port by replying to a request sent from that port', async () => {
  const flow = `-p udp -s ${nodeAddress(2)} -d ${nodeAddress(1)} --sport 4789 --dport 5353 -t 60 -u SEEN_REPLY`;
  expect((await nodes.onHost(1, 'conntrack', '-I', ...flow.split(' '), '--dst-nat', '10.77.1.11')).status).toBe(0);
  const sendReply = datagramSender(nodes.namespace(1), `${nodeAddress(2)}:4789,bind=10.77.1.11:5353`);
  expect(await countPacketsOnHost(2, 'udp dport 4789 udp length 10', sendReply)).toBe(0);
});

test('a container on a Docker bridge cannot reach the VXLAN port through masquerading or spoofing', async () => {
  const [bridge, namespace] = ['br-0123456789ab', `${nodes.owner(1)}-compose`];
  await succeed('ip', ['netns', 'add', namespace]);
  const script = `
    ip link add ${bridge} up type veth peer name eth0 netns ${namespace}
    ip address add 172.30.0.1/24 dev ${bridge}
    sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.${bridge}.rp_filter=0
    nft 'table ip docker { chain out { type nat hook postrouting priority 100; ip saddr 172.30.0.0/24 masquerade; }; }'
    ip -n ${namespace} link set eth0 up
    for address in 172.30.0.2/24 ${nodeAddress(3)}; do ip -n ${namespace} address add $address dev eth0; done
    ip -n ${namespace} route add default via 172.30.0.1`;
  expect((await nodes.onHost(1, 'sh', '-ec', script)).stderr).toBe('');
  await waitFor(
    'the container can reach another node',
    async () => (await nodes.in(namespace, ['busybox', 'ping', '-c1', '-W1', nodeAddress(2)])).status === 0,
  );
  await expectDataPathUnreachable(namespace);
  for (const host of [1, 2]) await expectDataPathUnreachable(namespace, host, `,bind=${nodeAddress(3)}`);
});

test.each([false, true])(
  'a container that sends from the VXLAN port does not receive VXLAN packets as replies (host firewall: %s)',
  async (hasFirewall) => {
    const namespace = `${nodes.owner(1)}-compose`;
    await nodes.apply(1, { ...desiredStateFor(1, nodes), hasFirewall });
    await nodes.onHost(1, 'conntrack', '-F');
    // Simulate the engine's NAT rules running before Ruche's rules, which would have changed the source port.
    const flow = `-p udp -s 172.30.0.2 -d ${nodeAddress(2)} --sport 4789 --dport $port -t 60 --src-nat ${nodeAddress(1)}`;
    const insertFlows = `for port in $(seq 49152 49183); do conntrack -I ${flow}; done`;
    expect((await nodes.onHost(1, 'sh', '-ec', insertFlows)).status).toBe(0);
    expect(await countPacketsIn(namespace, 'udp dport 4789', () => sendToEachPort(2, '10.77.2.11'))).toBe(0);
    await nodes.apply(1);
  },
);

test.each([4789, 4790])(
  'rewrites source port %d of tasks and containers, because replies would be mistaken for overlay traffic',
  async (port) => {
    for (const from of [nodes.namespace(1), `${nodes.owner(1)}-compose`]) {
      const send = (address: string) => datagramSender(from, `${address}:7,bind=:${port}`);
      expect(await countPacketsOnHost(2, 'udp dport 7 udp sport > 49407', send(nodeAddress(2)))).toBe(1);
      // The rule also applies to outside hosts, because they may join the cluster later.
      expect(await countPacketsIn(nodes.bridgeNamespace, 'udp dport 7 udp sport > 49407', send(OUTSIDER))).toBe(1);
    }
  },
);

test("a container cannot send from the VXLAN port with another node's address, which would receive the reply", async () => {
  for (const host of [1, 2]) {
    const from = (port: number) =>
      countPacketsOnHost(
        host,
        'udp dport 7',
        datagramSender(`${nodes.owner(1)}-compose`, `${nodeAddress(host)}:7,bind=${nodeAddress(3)}:${port}`),
      );
    expect([await from(4788), await from(4789)]).toEqual([1, 0]);
  }
});

test("protects the VXLAN port when the node's interface is named like a Docker bridge", async () => {
  const rename = async (from: string, to: string) => {
    const script = `ip link set ${from} down; ip link set ${from} name ${to} up`;
    expect((await nodes.onHost(1, 'sh', '-ec', script)).stderr).toBe('');
    await waitFor('the overlay network is reachable again', () => nodes.pings(1, '10.77.1.12'));
    await nodes.onHost(1, 'conntrack', '-F');
  };
  await rename('eth0', 'br-lan');
  onTestFinished(() => rename('br-lan', 'eth0'));
  for (const from of [nodes.namespace(1), `${nodes.owner(1)}-compose`]) {
    await expectDataPathUnreachable(from);
    expect(
      await countPacketsOnHost(
        2,
        'udp dport 7 udp sport > 49407',
        datagramSender(from, `${nodeAddress(2)}:7,bind=:4789`),
      ),
    ).toBe(1);
  }
});

test('overlay networks work when a third-party rule puts their packets into a conntrack zone', async () => {
  const zone =
    'table ip other { chain other { type filter hook prerouting priority -400; udp dport 4789 ct zone set 1; }; }';
  expect((await nodes.onHost(2, 'nft', zone)).stderr).toBe('');
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
  await nodes.onHost(2, 'nft', 'delete table ip other');
});

test('deletes conntrack entries for the VXLAN port that predate the rules', async () => {
  const flows = [
    `-s ${OUTSIDER} -d ${nodeAddress(3)} --sport 7 --dport 4000 --dst-nat ${nodeAddress(3)}:4789`,
    `-s 172.30.0.2 -d ${nodeAddress(2)} --sport 4789 --dport 7 --src-nat ${nodeAddress(3)}`,
  ];
  await nodes.apply(3, { ...desiredStateFor(3, nodes), members: [] });
  for (const flow of flows)
    expect((await nodes.onHost(3, 'conntrack', ...`-I -p udp -t 60 ${flow}`.split(' '))).status).toBe(0);
  await nodes.apply(3);
  expect((await nodes.onHost(3, 'conntrack', '-L', '-p', 'udp', '--any-nat')).stdout).not.toContain('port=4789');
});

test('the DNS server address exposes only DNS to tasks, and nothing to neighboring hosts', async () => {
  const at = (from: string, port: number) =>
    countPacketsOnHost(1, `ip daddr ${NAME_SERVER}`, datagramSender(from, `${NAME_SERVER}:${port}`));
  await succeed('ip', ['-n', nodes.bridgeNamespace, 'route', 'add', NAME_SERVER, 'via', nodeAddress(1)]);
  expect([
    await at(nodes.namespace(1), 53),
    await at(nodes.namespace(1), 22),
    await at(nodes.bridgeNamespace, 10_053),
  ]).toEqual([1, 0, 0]);
});

test('drops packets from outside that do not belong to a tracked connection', async () => {
  // Sends an unsolicited ICMP echo reply.
  const send = (from: string) => () =>
    nodes.in(from, ['sh', '-c', String.raw`printf '\0\0\377\377\0\0\0\0' | socat -u - IP4-SENDTO:10.77.1.12:1`]);
  const from = (namespace: string) => countPacketsIn(nodes.namespace(2), 'icmp type echo-reply', send(namespace));
  await succeed('ip', ['-n', nodes.bridgeNamespace, 'route', 'replace', '10.77.0.0/16', 'via', nodeAddress(2)]);
  expect([await from(nodes.namespace(1)), await from(nodes.bridgeNamespace)]).toEqual([1, 0]);
});

describe('a task on the default bridge', () => {
  const namespace = `${nodes.owner(1)}-alone`;
  const address = '169.254.0.7';
  const desired = { ...desiredStateFor(1, nodes), defaultBridgeTasks: [{ id: 'alone' as TaskId, namespace, address }] };
  beforeAll(async () => {
    await succeed('ip', ['netns', 'add', namespace]);
    // Use loose reverse path filtering, which is Ubuntu's default.
    await nodes.onHost(1, 'sysctl', 'net.ipv4.conf.all.rp_filter=2');
    await nodes.resync(1, desired);
  });

  test("cannot use its node's address to reach the VXLAN port", () => expectDataPathUnreachable(namespace));

  test('cannot send from a spoofed address', async () => {
    await succeed('ip', ['-n', namespace, 'address', 'add', nodeAddress(2), 'dev', 'eth0']);
    const from = (source: string) =>
      countPacketsOnHost(1, 'udp dport 9', datagramSender(namespace, `${nodeAddress(1)}:9,bind=${source}`));
    expect([await from(address), await from(nodeAddress(2))]).toEqual([1, 0]);
    await succeed('ip', ['-n', namespace, 'address', 'delete', `${nodeAddress(2)}/32`, 'dev', 'eth0']);
  });

  test('cannot reach its host over IPv6, where it could impersonate a router', async () => {
    await succeed('ip', ['-n', namespace, 'address', 'add', 'fe80::7/64', 'dev', 'eth0', 'nodad']);
    const pingAllNodes = async () => {
      const { stdout } = await nodes.in(namespace, 'busybox ping6 -c1 -W1 -I eth0 ff02::1'.split(' '));
      expect(stdout).toContain('1 packets transmitted');
    };
    expect(await countPacketsOnHost(1, 'icmpv6 type echo-request', pingAllNodes)).toBe(0);
  });

  test('has its DNS queries rate-limited, and the limiter state does not count as drift', async () => {
    expect(await countPacketsOnHost(1, 'udp dport 10053', datagramSender(namespace, `${NAME_SERVER}:53`))).toBe(1);
    const { stdout } = await nodes.onHost(1, 'nft', 'list set inet ruche_networks dns_clients');
    expect(stdout).toContain(`${address} limit rate over 5000/second`);
    const [hostState] = await nodes.compare(1, desired);
    expect(hostState?.actual).toEqual(hostState?.planned);
  });
});

test('leaves no managed kernel state once all networks are removed', async () => {
  const desired = { ...desiredStateFor(3, nodes), networks: [] };
  await nodes.apply(3, desired);
  await expectAsPlanned(nodes, 3, desired);
  expect(await nodes.sandboxes(3)).toEqual([]);
});
