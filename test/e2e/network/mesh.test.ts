import { afterAll, beforeAll, expect, test } from 'vitest';
import type { NetworkId } from '../../../src/model/index.ts';
import { type KnownNetworks, type PublishedPort, sandboxOf } from '../../../src/network/index.ts';
import { run } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, OUTSIDER, PlannedNodes } from '../../support/planned-nodes.ts';

const INGRESS = 'ingressnetworkofthecluste' as NetworkId;
const SUBNETS = ['10.78.0.0/24'];

/** Nothing but the network of published ports, with a task of each node in it. */
function knownOf(host: number, at: PlannedNodes, backends = HOSTS): KnownNetworks {
  const port = (more: Partial<PublishedPort>): PublishedPort => ({
    protocol: 'tcp',
    published: 8080,
    target: 80,
    backends: backends.map((other) => taskAddresses(SUBNETS, other)),
    balance: 'round-robin',
    keepsClient: true,
    ...more,
  });
  const published = [
    port({}),
    port({ protocol: 'udp', published: 5353, target: 53 }),
    port({ protocol: 'sctp', published: 9899, target: 9899 }),
    port({ published: 8081, keepsClient: false }),
    port({ published: 8082, balance: 'source' }),
  ];
  return plannedNetworks(at, host, [
    plannedNetwork(at, host, { id: INGRESS, vxlanId: 4096, subnets: SUBNETS, published }),
  ]);
}

const nodes = new PlannedNodes(knownOf);
/** What the kernel says to who asks for a socket of sctp: it loads the protocol for it, if it has it. */
const { stderr: sctp } = await run('socat', ['-u', 'OPEN:/dev/null', 'SCTP4:127.0.0.1:9']);
const hasSctp = !sctp.includes('Protocol not supported');
beforeAll(async () => {
  await nodes.begin();
  await nodes.serve(...(hasSctp ? ['SCTP4-LISTEN:9899,fork,reuseaddr'] : []));
});
afterAll(() => nodes.end());

/** What three in a row are answered, in order. */
async function three(namespace: string, address: string): Promise<readonly string[]> {
  const answers: string[] = [];
  for (const _ of HOSTS) answers.push(await nodes.ask(namespace, address));
  return answers.sort();
}

const eachSees = (client: string) => HOSTS.map((host) => `task${host} ${client}`);

test('what each node holds is what is planned', async () => {
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

test.each(
  HOSTS,
)('a client from outside reaches the tasks of all nodes through node %i, and they see its address', async (host) => {
  expect(await three(nodes.wire, `tcp/${nodeAddress(host)}/8080`)).toEqual(eachSees(OUTSIDER));
  expect(await three(nodes.wire, `udp/${nodeAddress(host)}/5353`)).toEqual(eachSees(OUTSIDER));
});

const sctpTest = hasSctp
  ? 'clients over sctp reach the tasks of all nodes through any, and are seen there'
  : 'this kernel lacks sctp: no traffic was tried, and a node has the rules for it';
test(sctpTest, async () => {
  const published = ['nft', 'list', 'set', 'inet', 'ruche_networks', 'published'];
  expect((await nodes.in(nodes.machine(1), published)).stdout).toContain('sctp . 9899');
  for (const host of hasSctp ? HOSTS : []) {
    const answers: string[] = [];
    for (const _ of HOSTS)
      answers.push(
        (await nodes.outside('bash', '-c', 'echo x | timeout 5 socat -t2 - SCTP4:$0:9899', nodeAddress(host))).stdout,
      );
    expect(answers.sort()).toEqual(eachSees(OUTSIDER).map((answer) => `${answer}\n`));
  }
});

test('a port whose clients are hidden shows the node at which they came', async () => {
  expect(await three(nodes.wire, `tcp/${nodeAddress(2)}/8081`)).toEqual(eachSees('10.78.0.2'));
});

test('a node reaches its own published ports by all its addresses, and those of others', async () => {
  expect(await three(nodes.machine(1), 'tcp/127.0.0.1/8080')).toEqual(eachSees('10.78.0.1'));
  expect(await three(nodes.machine(1), `tcp/${nodeAddress(1)}/8080`)).toEqual(eachSees(nodeAddress(1)));
  expect(await three(nodes.machine(1), `tcp/${nodeAddress(3)}/8080`)).toEqual(eachSees(nodeAddress(1)));
});

test('where the client decides it finds the same task through all nodes', async () => {
  const answers = await Promise.all(HOSTS.map((host) => three(nodes.wire, `tcp/${nodeAddress(host)}/8082`)));
  expect(new Set(answers.flat()).size).toBe(1);
  expect(answers.flat()[0]).toMatch(/^task/);
});

test('a client reaches a task through two nodes at once, also from the same port', async () => {
  for (const host of HOSTS) await nodes.make(host, knownOf(host, nodes, [3]));
  const script = [
    'ask() { (sleep $2; echo x; sleep 1) | socat -t1 - TCP4:$1:8080,sourceport=20000,reuseaddr 2>&1; }',
    'ask $0 1 & sleep 0.3; ask $1 0; wait',
  ].join('\n');
  const { stdout } = await nodes.outside('bash', '-c', script, nodeAddress(1), nodeAddress(2));
  expect(stdout).toBe(`task3 ${OUTSIDER}\n`.repeat(2));
  for (const host of HOSTS) await nodes.make(host);
});

test.each([
  { task: 'in no other network', more: [], firstPort: 21_000 },
  { task: 'in another network too', more: ['10.77.1.0/24'], firstPort: 22_000 },
])('a client that comes again from its ports, through another node, is taken at once by a task $task', async ({
  more,
  firstPort,
}) => {
  for (const host of HOSTS) {
    const { networks } = knownOf(host, nodes, [3]);
    const other = { id: 'othernetworkofthesetasks0' as NetworkId, vxlanId: 4097, interface: 1, isWayOut: false };
    const others = more.map((subnet) => plannedNetwork(nodes, host, { ...other, subnets: [subnet] }));
    await nodes.make(host, plannedNetworks(nodes, host, [...networks, ...others]));
  }
  // The task ends each connection, and so it is the one to wait. Whether it would take the next one is the toss of a coin for each port.
  const program = `for (let localPort = ${firstPort}; localPort < ${firstPort + 16}; localPort++) {
    const socket = net.connect({ host: process.argv[1], port: 8080, localPort }, () => socket.write('x\\n'));
    socket.pipe(process.stdout, { end: false });
  }`;
  const resets = async () => (await nodes.outside('nstat', '-asz', 'TcpOutRsts')).stdout.split('\n')[1];
  const before = await resets();
  for (const host of [1, 2, 1]) {
    const { stdout } = await nodes.outside(process.execPath, '--no-warnings', '-e', program, nodeAddress(host));
    expect(stdout).toBe(`task3 ${OUTSIDER}\n`.repeat(16));
    // As happens to each that was given another port, when its client uses its own again.
    await nodes.in(sandboxOf(nodes.owner(3), INGRESS), ['conntrack', '-F']);
  }
  expect(before).toMatch(/^TcpOutRsts/);
  expect(await resets()).toBe(before);
  for (const host of HOSTS) await nodes.make(host);
});

test('tasks reach published ports of any node, and the world', async () => {
  expect(await three(nodes.namespace(1), `tcp/${nodeAddress(1)}/8080`)).toEqual(eachSees('10.78.0.1'));
  expect(await three(nodes.namespace(1), `tcp/${nodeAddress(2)}/8080`)).toEqual(eachSees(nodeAddress(1)));
  expect(await nodes.pings(1, OUTSIDER)).toBe(true);
});

test('tasks reach one another through published ports alone, whatever way they send', async () => {
  expect(await nodes.pings(1, '10.78.0.12', 1)).toBe(false);
  // To the gateway, which would pass it on.
  await nodes.inTask(1, 'ip', 'route', 'add', '10.78.0.12', 'via', '10.78.0.1');
  expect(await nodes.pings(1, '10.78.0.12', 1)).toBe(false);
  await nodes.inTask(1, 'ip', 'route', 'delete', '10.78.0.12');
});

test('other ports of a node stay its own, and a port without tasks refuses at once', async () => {
  expect(await nodes.ask(nodes.wire, `tcp/${nodeAddress(1)}/80`)).toBe('refused');
  await nodes.make(1, knownOf(1, nodes, []));
  expect(await nodes.ask(nodes.wire, `tcp/${nodeAddress(1)}/8080`)).toBe('refused');
  await nodes.make(1);
  expect(await nodes.ask(nodes.wire, `tcp/${nodeAddress(1)}/8080`)).toMatch(/^task/);
});

test('datagrams that began before their port was published, or while it had no task, come to one', async () => {
  const ask = () => nodes.askFromOnePort(nodes.wire, `${nodeAddress(1)}:5353`);
  const known = knownOf(1, nodes);
  await nodes.make(1, { ...known, networks: known.networks.map((network) => ({ ...network, published: [] })) });
  expect(await ask()).toBe('');
  await nodes.make(1, knownOf(1, nodes, []));
  expect(await ask()).toBe('');
  await nodes.make(1);
  expect(await ask()).toMatch(/^task/);
});

test('datagrams to a port of the node follow it to its next task', async () => {
  const ask = async (target: number) => {
    const hostPorts = [{ protocol: 'udp', published: 514, address: '10.78.0.11', target }] as const;
    await nodes.make(1, { ...knownOf(1, nodes), hostPorts });
    return nodes.askFromOnePort(nodes.wire, `${nodeAddress(1)}:514`);
  };
  expect([await ask(54), await ask(53)]).toEqual(['', 'task1']);
});

test('a port that is published on loopback alone is closed to a neighbour, also to one who sends there', async () => {
  await nodes.make(1, { ...knownOf(1, nodes), publishAddresses: ['127.0.0.1'] });
  expect(await nodes.ask(nodes.machine(1), 'tcp/127.0.0.1/8080')).toMatch(/^task/);
  expect(await nodes.ask(nodes.wire, `tcp/${nodeAddress(1)}/8080`)).toBe('refused');
  const route = `sysctl -q net.ipv4.conf.all.route_localnet=1; ip route add 127.0.0.1 via ${nodeAddress(1)}`;
  expect((await nodes.outside('sh', '-ec', route)).stderr).toBe('');
  const { stderr } = await nodes.outside('socat', '-u', '/dev/null', 'TCP4:127.0.0.1:8080,connect-timeout=0.5');
  expect(stderr).toContain('timed out');
});
