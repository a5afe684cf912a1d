import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { NetworkId, ServiceId, TaskId } from '../../../src/model/index.ts';
import { type KnownNetworks, type KnownService, NAME_SERVER, sandboxOf } from '../../../src/network/index.ts';
import { uplinkOf } from '../../../src/network/plan/names.ts';
import { succeed, until } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { at, plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, OUTSIDER, PlannedNodes } from '../../support/planned-nodes.ts';

const DEMO = 'demonetworkofthreenodes00' as NetworkId;
const INNER = 'innernetworkofthreenodes0' as NetworkId;

/** Two networks, one of them internal, with a task of each node in both. */
function knownOf(host: number, nodes: PlannedNodes, backends = HOSTS): KnownNetworks {
  const network = (id: NetworkId, net: number) => {
    const subnets = [`10.77.${net}.0/24`, `fd77:${net}::/64`];
    const web: KnownService = {
      id: 'web' as ServiceId,
      vips: at(subnets, 200),
      backends: backends.map((other) => taskAddresses(subnets, other)),
      balance: 'round-robin',
    };
    const more = { interface: net - 1, isWayOut: id === DEMO, isInternal: id === INNER, services: [web] };
    return plannedNetwork(nodes, host, { id, vxlanId: 4096 + net, subnets, ...more });
  };
  return plannedNetworks(nodes, host, [network(DEMO, 1), network(INNER, 2)]);
}

const nodes = new PlannedNodes(knownOf);
beforeAll(() => nodes.begin());
afterAll(() => nodes.end());

test('tasks of all nodes reach each other in each of their networks', async () => {
  for (const from of HOSTS)
    for (const to of HOSTS)
      for (const address of [`10.77.1.1${to}`, `fd77:1::1${to}`, `10.77.2.1${to}`, `fd77:2::1${to}`])
        expect([from, address, await nodes.pings(from, address)]).toEqual([from, address, true]);
});

test('what a node holds is what is planned, and the same again is nothing to do', async () => {
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

/** Has a task send by many connections: the packets of its node leave from nearly all ports that they may. */
async function sendToEachPort(from: number, to: string): Promise<void> {
  const script = 'for port in {1000..2999}; do echo x > /dev/udp/$0/$port; done';
  expect((await nodes.inTask(from, 'bash', '-c', script, to)).status).toBe(0);
}

test('however many connections tasks have, their nodes note none, and a few hundred for the sake of a firewall', async () => {
  const noted = async (host: number) => {
    const { stdout } = await nodes.onMachine(host, 'conntrack', '-L', '-p', 'udp', '--orig-src', nodeAddress(1));
    return stdout.split('\n').length - 1;
  };
  await sendToEachPort(1, '10.77.1.12');
  expect([await noted(1), await noted(2)]).toEqual([0, 0]);
  const firewall = `table inet wall { chain input { type filter hook input priority 0; policy drop; ct state new udp dport 4789 accept; }; }`;
  expect((await nodes.onMachine(2, 'nft', firewall)).status).toBe(0);
  await nodes.make(2, { ...knownOf(2, nodes), hasFirewall: true });
  await sendToEachPort(1, '10.77.1.12');
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
  expect(await noted(2)).toBeGreaterThan(200);
  expect(await noted(2)).toBeLessThanOrEqual(256);
  await nodes.onMachine(2, 'nft', 'delete table inet wall');
  await nodes.make(2);
});

test('an internal network has no way out, and none has a way in', async () => {
  expect(await nodes.pings(2, OUTSIDER)).toBe(true);
  // As a neighbour would who knows where the networks are.
  await succeed('ip', ['-n', nodes.wire, 'route', 'add', '10.77.0.0/16', 'via', nodeAddress(2)]);
  for (const address of ['10.77.1.12', '10.77.2.12'])
    expect((await nodes.outside('busybox', 'ping', '-c1', '-W1', address)).status).toBe(1);
  const known = knownOf(2, nodes);
  await nodes.make(2, { ...known, networks: known.networks.filter(({ id }) => id === INNER) });
  expect(await nodes.pings(2, OUTSIDER, 1)).toBe(false);
  expect(await nodes.pings(2, '10.77.2.13')).toBe(true);
  await nodes.make(2);
  expect(await nodes.pings(2, OUTSIDER)).toBe(true);
});

test('a task that puts a device of its own in the place of its link holds up nobody else', async () => {
  const [stubborn, namespace] = [nodes.namespace(1), `${nodes.owner(1)}-another`];
  await succeed('ip', ['netns', 'add', namespace]);
  const byHand = (input: string) => succeed('ip', ['-n', stubborn, '-batch', '-'], { input });
  // `ip` lists the last one in what is no JSON.
  await byHand(
    'link delete eth0\nlink add link eth1 name eth0 type macvlan\nlink set eth0 up\nlink add a\u0001 type veth\n',
  );
  const known = knownOf(1, nodes);
  const networks = known.networks.map((network) => {
    const [task] = network.tasks;
    if (task === undefined || network.id !== DEMO) return network;
    const another = { ...task, id: 'another' as TaskId, namespace, addresses: ['10.77.1.50/24'] };
    return { ...network, tasks: [task, another] };
  });
  expect(await nodes.mend(1, { ...known, networks })).toEqual([stubborn]);
  expect((await nodes.in(namespace, ['busybox', 'ping', '-c1', '-W5', '10.77.1.1'])).status).toBe(0);
  await byHand('link delete eth0\n');
  expect(await nodes.mend(1)).toEqual([]);
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
});

const ask = (from: number, address: string) => nodes.ask(nodes.namespace(from), address);

describe('the address of a service', () => {
  beforeAll(() => nodes.serve());

  test('leads to each of its tasks in turn, which see who asks', async () => {
    for (const from of HOSTS) {
      const answers: string[] = [];
      for (const _ of HOSTS) answers.push(await ask(from, 'tcp/10.77.1.200/80'));
      expect(answers.sort()).toEqual(HOSTS.map((host) => `task${host} 10.77.1.1${from}`));
    }
    expect(await ask(1, 'udp/10.77.2.200/53')).toMatch(/^task\d 10\.77\.2\.11$/);
    expect(await ask(1, 'tcp/fd77:2::200/80')).toMatch(/^task\d \[fd77:0002:0000:0000:0000:0000:0000:0011\]$/);
    expect(await nodes.pings(1, '10.77.1.200')).toBe(true);
  });

  test('is balanced by the node for a task that has thrown its rules away', async () => {
    await nodes.inTask(1, 'nft', 'flush ruleset');
    const answers: string[] = [];
    for (const _ of HOSTS) answers.push(await ask(1, 'tcp/10.77.1.200/80'));
    expect(answers.sort()).toEqual(HOSTS.map((host) => `task${host} 10.77.1.1`));
    for (const _ of HOSTS) expect(await ask(1, 'tcp/fd77:2::200/80')).toMatch(/^task\d \[fd77:0002:.*:0001\]$/);
    expect(await ask(1, 'udp/10.77.2.200/53')).toMatch(/^task\d 10\.77\.2\.1$/);
    await nodes.mend(1);
  });

  test('ends a connection at once whose task has died', async () => {
    await nodes.make(1, knownOf(1, nodes, [3]));
    const script = 'exec 3<> /dev/tcp/10.77.1.200/80; echo connected; read go; echo x >&3; head -n 1 <&3';
    const command = [`--net=/run/netns/${nodes.namespace(1)}`, 'timeout', '10', 'bash', '-c', script];
    const client = spawn('nsenter', command, { stdio: ['pipe', 'pipe', 'pipe'] });
    const said = text(client.stderr);
    await once(client.stdout, 'data');
    const known = knownOf(1, nodes, [2]);
    const isDead = (address: string) => /[:.]13\//.test(address);
    const networks = known.networks.map((network) => ({
      ...network,
      remote: network.remote.filter(({ addresses }) => !addresses.some(isDead)),
    }));
    await nodes.make(1, { ...known, networks });
    client.stdin.end('go\n');
    expect(await said).toContain('Connection reset by peer');
    await nodes.make(1);
  });

  test('answers datagrams again that began while it had no task', async () => {
    const ask = () => nodes.askFromOnePort(nodes.namespace(1), '10.77.1.200:53');
    await nodes.make(1, knownOf(1, nodes, []));
    // As any other service of the network has it.
    await nodes.inTask(
      1,
      'nft',
      'table ip tracked { chain out { type filter hook output priority 0; ct state new; }; }',
    );
    expect(await ask()).toBe('');
    await nodes.make(1);
    expect(await ask()).toMatch(/^task/);
  });

  test('leads to none that is taken out, and is refused at once when there is none', async () => {
    await nodes.make(1, knownOf(1, nodes, [2]));
    // A balancer that was changed in place is known again only after it was written whole: nft lists it in other words.
    const isBalancer = (text: string) => text === 'unknown rules inet' || text.includes('chain within_alone');
    for (const { held, planned } of await nodes.compare(1, knownOf(1, nodes, [2])))
      expect(held.filter((text) => !isBalancer(text))).toEqual(planned.filter((text) => !isBalancer(text)));
    const { stdout } = await nodes.in(sandboxOf(nodes.owner(1), DEMO), ['nft', 'list table inet ruche_networks']);
    expect(stdout).toContain('mod 1 map { 0 : 10.77.1.12 }');
    for (let time = 0; time < 4; time++) expect(await ask(1, 'tcp/10.77.1.200/80')).toMatch(/^task2 /);
    await nodes.make(1, knownOf(1, nodes, []));
    expect(await ask(1, 'tcp/10.77.1.200/80')).toBe('refused');
    await nodes.make(1);
    expect(await ask(1, 'tcp/10.77.1.200/80')).toMatch(/^task/);
  });
});

test('what a stray hand breaks is mended by itself', async () => {
  const [demo, inner] = [DEMO, INNER].map((id) => sandboxOf(nodes.owner(1), id));
  const hands = [
    [
      [nodes.machine(1), 'nft flush ruleset'],
      [nodes.machine(1), 'sysctl -q net.ipv4.ip_forward=0'],
      [nodes.machine(1), `ip netns delete ${inner}`],
      [demo, 'ip link set br0 down'],
      [demo, 'ip link delete gw'],
      [demo, 'ip neigh flush nud permanent'],
      [nodes.namespace(1), 'ip route delete default'],
    ],
    [[nodes.namespace(1), 'nft flush ruleset']],
    [[nodes.machine(1), 'nft flush chain inet ruche_networks way_out']],
  ];
  const isWhole = async () => {
    const compared = await nodes.compare(1);
    if (!compared.every(({ held, planned }) => isDeepStrictEqual(held, planned))) return false;
    return (await nodes.pings(1, OUTSIDER, 1)) && /^task/.test(await ask(1, 'tcp/10.77.1.200/80'));
  };
  const stop = await nodes.guard(1);
  for (const round of hands) {
    for (const [namespace = '', command = ''] of round)
      expect([command, (await nodes.in(namespace, command.split(' '))).status]).toEqual([command, 0]);
    await until('all is as planned again', isWhole);
  }
  await stop();
});

test('so are the switches that it turns, also of links and sandboxes that were made anew', async () => {
  const demo = sandboxOf(nodes.owner(1), DEMO);
  const localnet = `sysctl -q net/ipv4/conf/${uplinkOf(DEMO)}/route_localnet=0`;
  const redirects = 'sysctl -q net.ipv4.conf.all.send_redirects=1';
  await nodes.breakInTurn(1, [
    [nodes.machine(1), localnet],
    [demo, 'sysctl -q net.ipv6.conf.all.forwarding=0'],
    [demo, redirects],
    [nodes.machine(1), `ip netns delete ${demo}`],
    [nodes.machine(1), localnet],
    [demo, redirects],
  ]);
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
});

test('so are the entries of a bridge, which go with it while those of the device for other nodes stay', async () => {
  const demo = sandboxOf(nodes.owner(1), DEMO);
  const entries = async () =>
    (await succeed('bridge', ['-n', demo, 'fdb']))
      .split('\n')
      .filter((line) => line.endsWith('static'))
      .sort();
  const before = await entries();
  await nodes.breakInTurn(1, [
    [demo, 'ip link delete br0'],
    [demo, 'bridge fdb delete 02:42:0a:4d:01:0c dev vx0 master'],
  ]);
  expect(before).toContain('02:42:0a:4d:01:0c dev vx0 master br0 static');
  expect(await entries()).toEqual(before);
});

test('a task sends nothing under an address or MAC that is not its own', async () => {
  for (const address of ['10.77.1.50/24', 'fd77:1::50/64'])
    await nodes.inTask(1, 'ip', 'address', 'add', address, 'dev', 'eth0', 'nodad');
  // Its gateway answers whomever it hears.
  const answered = async (command: string) => (await nodes.inTask(1, 'busybox', ...command.split(' '))).status === 0;
  const answers = await Promise.all([
    answered('ping -c1 -W1 -I 10.77.1.50 10.77.1.1'),
    answered('ping6 -c1 -W1 -I fd77:1::50 fd77:1::1'),
    answered('arping -c1 -w1 -I eth0 -s 10.77.1.50 10.77.1.1'),
    answered('arping -c1 -w1 -I eth0 -s 10.77.1.11 10.77.1.1'),
  ]);
  expect(answers).toEqual([false, false, false, true]);
  for (const address of ['10.77.1.50/24', 'fd77:1::50/64'])
    await nodes.inTask(1, 'ip', 'address', 'delete', address, 'dev', 'eth0');
  await nodes.inTask(1, 'ip', 'link', 'set', 'eth0', 'address', '02:42:0a:4d:01:0c');
  expect(await nodes.pings(1, '10.77.1.1', 1)).toBe(false);
  await nodes.mend(1);
  expect(await nodes.pings(1, '10.77.1.1')).toBe(true);
});

test('who is no member sends nothing into a network', async () => {
  const known = knownOf(3, nodes);
  await nodes.make(3, { ...known, members: [nodeAddress(3), nodeAddress(1)] });
  expect(await nodes.pings(1, '10.77.1.13')).toBe(true);
  expect(await nodes.pings(2, '10.77.1.13', 1)).toBe(false);
  await nodes.make(3);
  expect(await nodes.pings(2, '10.77.1.13')).toBe(true);
});

/** How many packets that `match` have come to the programs of a namespace when `send` is done. */
async function arrivingIn(namespace: string, match: string, send: () => Promise<unknown>): Promise<number> {
  const nft = (line: string) => succeed('nsenter', [`--net=/run/netns/${namespace}`, 'nft', line]);
  await nft(`table inet count { chain count { type filter hook input priority 200; ${match} counter; }; }`);
  await send();
  const listing = await nft('list table inet count');
  await nft('delete table inet count');
  return Number(/counter packets (\d+)/.exec(listing)?.[1]);
}

const arriving = (host: number, match: string, send: () => Promise<unknown>) =>
  arrivingIn(nodes.machine(host), match, send);

const datagram = (namespace: string, to: string) => () =>
  nodes.in(namespace, ['sh', '-c', `echo x | socat -u - 'UDP-SENDTO:${to}'`]);

async function expectNoWayToDataPath(namespace: string, host = 2, options = ''): Promise<void> {
  const at = (port: number) =>
    arriving(host, `udp dport ${port} udp length 10`, datagram(namespace, `${nodeAddress(host)}:${port}${options}`));
  expect([await at(4788), await at(4789)]).toEqual([1, 0]);
}

test.each([
  ['does not note', 'type filter hook prerouting priority -400; udp dport 4789 notrack', 4789],
  ['translates', 'type nat hook prerouting priority -150; udp dport 4000 redirect to 4789', 4000],
])('nor does a stranger whose packets a rule of somebody else %s', async (_what, chain, port) => {
  expect((await nodes.onMachine(2, 'nft', `table ip other { chain other { ${chain}; }; }`)).stderr).toBe('');
  const to = (at: number) => arriving(2, 'udp length 10', datagram(nodes.wire, `${nodeAddress(2)}:${at}`));
  expect([await to(4788), await to(port)]).toEqual([1, 0]);
  await nodes.onMachine(2, 'nft', 'delete table ip other');
});

test('a task does not pass for its node, whose packets others would put into any network', async () => {
  await expectNoWayToDataPath(nodes.namespace(1));
});

test('nor does it by answering one who asked from the port of networks', async () => {
  const flow = `-p udp -s ${nodeAddress(2)} -d ${nodeAddress(1)} --sport 4789 --dport 5353 -t 60 -u SEEN_REPLY`;
  expect((await nodes.onMachine(1, 'conntrack', '-I', ...flow.split(' '), '--dst-nat', '10.77.1.11')).status).toBe(0);
  const answer = datagram(nodes.namespace(1), `${nodeAddress(2)}:4789,bind=10.77.1.11:5353`);
  expect(await arriving(2, 'udp dport 4789 udp length 10', answer)).toBe(0);
});

test('nor does a container on a bridge of Docker, by masquerade or forgery', async () => {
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
  expect((await nodes.onMachine(1, 'sh', '-ec', script)).stderr).toBe('');
  await until(
    'it is linked',
    async () => (await nodes.in(namespace, ['busybox', 'ping', '-c1', '-W1', nodeAddress(2)])).status === 0,
  );
  await expectNoWayToDataPath(namespace);
  for (const host of [1, 2]) await expectNoWayToDataPath(namespace, host, `,bind=${nodeAddress(3)}`);
});

test.each([
  false,
  true,
])('a container that asks a node from the port of networks gets none of their packets for an answer; beside a firewall: %s', async (hasFirewall) => {
  const namespace = `${nodes.owner(1)}-compose`;
  await nodes.make(1, { ...knownOf(1, nodes), hasFirewall });
  await nodes.onMachine(1, 'conntrack', '-F');
  // As if rules of its engine had come ahead of ours, which give it another port.
  const flow = `-p udp -s 172.30.0.2 -d ${nodeAddress(2)} --sport 4789 --dport $port -t 60 --src-nat ${nodeAddress(1)}`;
  const ask = `for port in $(seq 49152 49183); do conntrack -I ${flow}; done`;
  expect((await nodes.onMachine(1, 'sh', '-ec', ask)).status).toBe(0);
  expect(await arrivingIn(namespace, 'udp dport 4789', () => sendToEachPort(2, '10.77.2.11'))).toBe(0);
  await nodes.make(1);
});

test.each([
  4789, 4790,
])('neither a task nor a container leaves its node from port %d: what answers it would pass for packets of networks', async (port) => {
  for (const from of [nodes.namespace(1), `${nodes.owner(1)}-compose`]) {
    const send = (address: string) => datagram(from, `${address}:7,bind=:${port}`);
    expect(await arriving(2, 'udp dport 7 udp sport > 49407', send(nodeAddress(2)))).toBe(1);
    // It may be a node tomorrow.
    expect(await arrivingIn(nodes.wire, 'udp dport 7 udp sport > 49407', send(OUTSIDER))).toBe(1);
  }
});

test('nor does one ask from there under the address of another node, to which the answer would go', async () => {
  for (const host of [1, 2]) {
    const from = (port: number) =>
      arriving(
        host,
        'udp dport 7',
        datagram(`${nodes.owner(1)}-compose`, `${nodeAddress(host)}:7,bind=${nodeAddress(3)}:${port}`),
      );
    expect([await from(4788), await from(4789)]).toEqual([1, 0]);
  }
});

test('all that holds where the link of a node is named as the bridges of Docker are', async () => {
  const rename = async (from: string, to: string) => {
    const script = `ip link set ${from} down; ip link set ${from} name ${to} up`;
    expect((await nodes.onMachine(1, 'sh', '-ec', script)).stderr).toBe('');
    await until('it is linked', () => nodes.pings(1, '10.77.1.12'));
    await nodes.onMachine(1, 'conntrack', '-F');
  };
  await rename('eth0', 'br-lan');
  onTestFinished(() => rename('br-lan', 'eth0'));
  for (const from of [nodes.namespace(1), `${nodes.owner(1)}-compose`]) {
    await expectNoWayToDataPath(from);
    expect(await arriving(2, 'udp dport 7 udp sport > 49407', datagram(from, `${nodeAddress(2)}:7,bind=:4789`))).toBe(
      1,
    );
  }
});

test('networks work where somebody else has put their packets into a zone', async () => {
  const zone =
    'table ip other { chain other { type filter hook prerouting priority -400; udp dport 4789 ct zone set 1; }; }';
  expect((await nodes.onMachine(2, 'nft', zone)).stderr).toBe('');
  expect(await nodes.pings(1, '10.77.1.12')).toBe(true);
  await nodes.onMachine(2, 'nft', 'delete table ip other');
});

test('connections at the port of networks that are older than the rules end', async () => {
  const flows = [
    `-s ${OUTSIDER} -d ${nodeAddress(3)} --sport 7 --dport 4000 --dst-nat ${nodeAddress(3)}:4789`,
    `-s 172.30.0.2 -d ${nodeAddress(2)} --sport 4789 --dport 7 --src-nat ${nodeAddress(3)}`,
  ];
  await nodes.make(3, { ...knownOf(3, nodes), members: [] });
  for (const flow of flows)
    expect((await nodes.onMachine(3, 'conntrack', ...`-I -p udp -t 60 ${flow}`.split(' '))).status).toBe(0);
  await nodes.make(3);
  expect((await nodes.onMachine(3, 'conntrack', '-L', '-p', 'udp', '--any-nat')).stdout).not.toContain('port=4789');
});

test('at the address of the name server a task reaches nothing else of its machine, and a neighbour nothing', async () => {
  const at = (from: string, port: number) =>
    arriving(1, `ip daddr ${NAME_SERVER}`, datagram(from, `${NAME_SERVER}:${port}`));
  await succeed('ip', ['-n', nodes.wire, 'route', 'add', NAME_SERVER, 'via', nodeAddress(1)]);
  expect([await at(nodes.namespace(1), 53), await at(nodes.namespace(1), 22), await at(nodes.wire, 10_053)]).toEqual([
    1, 0, 0,
  ]);
});

test('what belongs to no connection gets into no network', async () => {
  // The answer to an echo that nobody asked for.
  const send = (from: string) => () =>
    nodes.in(from, ['sh', '-c', String.raw`printf '\0\0\377\377\0\0\0\0' | socat -u - IP4-SENDTO:10.77.1.12:1`]);
  const from = (namespace: string) => arrivingIn(nodes.namespace(2), 'icmp type echo-reply', send(namespace));
  await succeed('ip', ['-n', nodes.wire, 'route', 'replace', '10.77.0.0/16', 'via', nodeAddress(2)]);
  expect([await from(nodes.namespace(1)), await from(nodes.wire)]).toEqual([1, 0]);
});

describe('a task that is in no network', () => {
  const namespace = `${nodes.owner(1)}-alone`;
  const address = '169.254.0.7';
  const known = { ...knownOf(1, nodes), alone: [{ id: 'alone' as TaskId, namespace, address }] };
  beforeAll(async () => {
    await succeed('ip', ['netns', 'add', namespace]);
    // As Ubuntu has it.
    await nodes.onMachine(1, 'sysctl', 'net.ipv4.conf.all.rp_filter=2');
    await nodes.mend(1, known);
  });

  test('does not pass for its node', () => expectNoWayToDataPath(namespace));

  test('sends nothing under the address of another', async () => {
    await succeed('ip', ['-n', namespace, 'address', 'add', nodeAddress(2), 'dev', 'eth0']);
    const from = (source: string) =>
      arriving(1, 'udp dport 9', datagram(namespace, `${nodeAddress(1)}:9,bind=${source}`));
    expect([await from(address), await from(nodeAddress(2))]).toEqual([1, 0]);
    await succeed('ip', ['-n', namespace, 'address', 'delete', `${nodeAddress(2)}/32`, 'dev', 'eth0']);
  });

  test('says nothing to its machine over IPv6, where it could pass for a router', async () => {
    await succeed('ip', ['-n', namespace, 'address', 'add', 'fe80::7/64', 'dev', 'eth0', 'nodad']);
    const toAll = async () => {
      const { stdout } = await nodes.in(namespace, 'busybox ping6 -c1 -W1 -I eth0 ff02::1'.split(' '));
      expect(stdout).toContain('1 packets transmitted');
    };
    expect(await arriving(1, 'icmpv6 type echo-request', toAll)).toBe(0);
  });

  test('has its questions for names counted, which is no change of the rules', async () => {
    expect(await arriving(1, 'udp dport 10053', datagram(namespace, `${NAME_SERVER}:53`))).toBe(1);
    const { stdout } = await nodes.onMachine(1, 'nft', 'list set inet ruche_networks askers');
    expect(stdout).toContain(`${address} limit rate over 5000/second`);
    const [machine] = await nodes.compare(1, known);
    expect(machine?.held).toEqual(machine?.planned);
  });
});

test('without networks nothing of ours is left', async () => {
  const known = { ...knownOf(3, nodes), networks: [] };
  await nodes.make(3, known);
  await expectAsPlanned(nodes, 3, known);
  expect(await nodes.sandboxes(3)).toEqual([]);
});
