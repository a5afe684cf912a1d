import { afterAll, beforeAll, expect, test } from 'vitest';
import type { NetworkId } from '../../../src/model/index.ts';
import { type DesiredNetworks, type PublishedPort, sandboxName } from '../../../src/network/index.ts';
import { run } from '../../support/command.ts';
import { expectAsPlanned } from '../../support/kernel-assertions.ts';
import { plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, OUTSIDER, PlannedNodes } from '../../support/planned-nodes.ts';

const INGRESS = 'ingressnetworkofthecluste' as NetworkId;
const SUBNETS = ['10.78.0.0/24'];

/** Returns a host's desired state: only the ingress network, with a task on every node. */
function desiredNetworks(host: number, cluster: PlannedNodes, backends = HOSTS): DesiredNetworks {
  const port = (overrides: Partial<PublishedPort>): PublishedPort => ({
    protocol: 'tcp',
    published: 8080,
    target: 80,
    backends: backends.map((other) => taskAddresses(SUBNETS, other)),
    balance: 'round-robin',
    preservesClientIp: true,
    ...overrides,
  });
  const published = [
    port({}),
    port({ protocol: 'udp', published: 5353, target: 53 }),
    port({ protocol: 'sctp', published: 9899, target: 9899 }),
    port({ published: 8081, preservesClientIp: false }),
    port({ published: 8082, balance: 'source' }),
  ];
  return plannedNetworks(cluster, host, [
    plannedNetwork(cluster, host, { id: INGRESS, vxlanId: 4096, subnets: SUBNETS, published }),
  ]);
}

const nodes = new PlannedNodes(desiredNetworks);
/** Detect SCTP support by opening a socket, which makes the kernel load the protocol if it is available. */
const { stderr: sctpStderr } = await run('socat', ['-u', 'OPEN:/dev/null', 'SCTP4:127.0.0.1:9']);
const hasSctp = !sctpStderr.includes('Protocol not supported');
beforeAll(async () => {
  await nodes.start();
  await nodes.serve(...(hasSctp ? ['SCTP4-LISTEN:9899,fork,reuseaddr'] : []));
});
afterAll(() => nodes.dispose());

/** Sends three consecutive requests and returns the responses, sorted. */
async function requestThreeTimes(namespace: string, address: string): Promise<readonly string[]> {
  const responses: string[] = [];
  for (const _ of HOSTS) responses.push(await nodes.request(namespace, address));
  return responses.sort();
}

const expectedResponses = (client: string) => HOSTS.map((host) => `task${host} ${client}`);

test('the kernel state of each node matches its plan', async () => {
  for (const host of HOSTS) await expectAsPlanned(nodes, host);
});

test.each(HOSTS)(
  'an external client reaches the tasks on all nodes through node %i, and its address is preserved',
  async (host) => {
    expect(await requestThreeTimes(nodes.bridgeNamespace, `tcp/${nodeAddress(host)}/8080`)).toEqual(
      expectedResponses(OUTSIDER),
    );
    expect(await requestThreeTimes(nodes.bridgeNamespace, `udp/${nodeAddress(host)}/5353`)).toEqual(
      expectedResponses(OUTSIDER),
    );
  },
);

const sctpTestTitle = hasSctp
  ? 'SCTP clients reach the tasks on all nodes through any node, and their address is preserved'
  : 'installs the SCTP rules (traffic is not tested because this kernel lacks SCTP)';
test(sctpTestTitle, async () => {
  const published = ['nft', 'list', 'set', 'inet', 'ruche_networks', 'published'];
  expect((await nodes.in(nodes.hostNamespace(1), published)).stdout).toContain('sctp . 9899');
  for (const host of hasSctp ? HOSTS : []) {
    const responses: string[] = [];
    for (const _ of HOSTS)
      responses.push(
        (await nodes.outside('bash', '-c', 'echo x | timeout 5 socat -t2 - SCTP4:$0:9899', nodeAddress(host))).stdout,
      );
    expect(responses.sort()).toEqual(expectedResponses(OUTSIDER).map((response) => `${response}\n`));
  }
});

test('tasks see the address of the ingress node on a port that uses SNAT', async () => {
  expect(await requestThreeTimes(nodes.bridgeNamespace, `tcp/${nodeAddress(2)}/8081`)).toEqual(
    expectedResponses('10.78.0.2'),
  );
});

test('a node reaches its own published ports on all its addresses, and the published ports of other nodes', async () => {
  expect(await requestThreeTimes(nodes.hostNamespace(1), 'tcp/127.0.0.1/8080')).toEqual(expectedResponses('10.78.0.1'));
  expect(await requestThreeTimes(nodes.hostNamespace(1), `tcp/${nodeAddress(1)}/8080`)).toEqual(
    expectedResponses(nodeAddress(1)),
  );
  expect(await requestThreeTimes(nodes.hostNamespace(1), `tcp/${nodeAddress(3)}/8080`)).toEqual(
    expectedResponses(nodeAddress(1)),
  );
});

test('source hashing sends a client to the same task through every node', async () => {
  const responses = await Promise.all(
    HOSTS.map((host) => requestThreeTimes(nodes.bridgeNamespace, `tcp/${nodeAddress(host)}/8082`)),
  );
  expect(new Set(responses.flat()).size).toBe(1);
  expect(responses.flat()[0]).toMatch(/^task/);
});

test('a client reaches a task through two nodes concurrently from the same source port', async () => {
  for (const host of HOSTS) await nodes.apply(host, desiredNetworks(host, nodes, [3]));
  const script = [
    'request() { (sleep $2; echo x; sleep 1) | socat -t1 - TCP4:$1:8080,sourceport=20000,reuseaddr 2>&1; }',
    'request $0 1 & sleep 0.3; request $1 0; wait',
  ].join('\n');
  const { stdout } = await nodes.outside('bash', '-c', script, nodeAddress(1), nodeAddress(2));
  expect(stdout).toBe(`task3 ${OUTSIDER}\n`.repeat(2));
  for (const host of HOSTS) await nodes.apply(host);
});

test.each([
  { task: 'on no other network', extraSubnets: [], firstPort: 21_000 },
  { task: 'that is also on another network', extraSubnets: ['10.77.1.0/24'], firstPort: 22_000 },
])(
  'a client that reuses its source ports through another node is accepted immediately by a task $task',
  async ({ extraSubnets, firstPort }) => {
    for (const host of HOSTS) {
      const { networks } = desiredNetworks(host, nodes, [3]);
      const other = {
        id: 'othernetworkofthesetasks0' as NetworkId,
        vxlanId: 4097,
        interface: 1,
        providesDefaultRoute: false,
      };
      const others = extraSubnets.map((subnet) => plannedNetwork(nodes, host, { ...other, subnets: [subnet] }));
      await nodes.apply(host, plannedNetworks(nodes, host, [...networks, ...others]));
    }
    // The task closes each connection first, so its socket enters TIME_WAIT. Whether such a socket would accept the next
    // connection is random for each port, so the test uses 16 ports.
    const program = `for (let localPort = ${firstPort}; localPort < ${firstPort + 16}; localPort++) {
    const socket = net.connect({ host: process.argv[1], port: 8080, localPort }, () => socket.write('x\\n'));
    socket.pipe(process.stdout, { end: false });
  }`;
    const resets = async () => (await nodes.outside('nstat', '-asz', 'TcpOutRsts')).stdout.split('\n')[1];
    const before = await resets();
    for (const host of [1, 2, 1]) {
      const { stdout } = await nodes.outside(process.execPath, '--no-warnings', '-e', program, nodeAddress(host));
      expect(stdout).toBe(`task3 ${OUTSIDER}\n`.repeat(16));
      // Flush conntrack. The entry of a connection whose source port was translated is lost in the same way when the
      // client reuses its port.
      await nodes.in(sandboxName(nodes.owner(3), INGRESS), ['conntrack', '-F']);
    }
    expect(before).toMatch(/^TcpOutRsts/);
    expect(await resets()).toBe(before);
    for (const host of HOSTS) await nodes.apply(host);
  },
);

test('tasks reach published ports on any node, and external hosts', async () => {
  expect(await requestThreeTimes(nodes.namespace(1), `tcp/${nodeAddress(1)}/8080`)).toEqual(
    expectedResponses('10.78.0.1'),
  );
  expect(await requestThreeTimes(nodes.namespace(1), `tcp/${nodeAddress(2)}/8080`)).toEqual(
    expectedResponses(nodeAddress(1)),
  );
  expect(await nodes.pings(1, OUTSIDER)).toBe(true);
});

test('tasks on the ingress network cannot reach each other directly or through the gateway', async () => {
  expect(await nodes.pings(1, '10.78.0.12', 1)).toBe(false);
  // Route through the gateway, which would otherwise forward the packet.
  await nodes.inTask(1, 'ip', 'route', 'add', '10.78.0.12', 'via', '10.78.0.1');
  expect(await nodes.pings(1, '10.78.0.12', 1)).toBe(false);
  await nodes.inTask(1, 'ip', 'route', 'delete', '10.78.0.12');
});

test('leaves unpublished ports alone, and refuses connections immediately on a port without tasks', async () => {
  expect(await nodes.request(nodes.bridgeNamespace, `tcp/${nodeAddress(1)}/80`)).toBe('refused');
  await nodes.apply(1, desiredNetworks(1, nodes, []));
  expect(await nodes.request(nodes.bridgeNamespace, `tcp/${nodeAddress(1)}/8080`)).toBe('refused');
  await nodes.apply(1);
  expect(await nodes.request(nodes.bridgeNamespace, `tcp/${nodeAddress(1)}/8080`)).toMatch(/^task/);
});

test('routes a UDP flow to a task even if the flow started before the port was published or had a task', async () => {
  const request = () => nodes.requestFromFixedPort(nodes.bridgeNamespace, `${nodeAddress(1)}:5353`);
  const desired = desiredNetworks(1, nodes);
  await nodes.apply(1, { ...desired, networks: desired.networks.map((network) => ({ ...network, published: [] })) });
  expect(await request()).toBe('');
  await nodes.apply(1, desiredNetworks(1, nodes, []));
  expect(await request()).toBe('');
  await nodes.apply(1);
  expect(await request()).toMatch(/^task/);
});

test('forwards each port of a large range to its own target, including flows that started earlier', async () => {
  const desired = desiredNetworks(1, nodes);
  const pool = { backends: [taskAddresses(SUBNETS, 2)], balance: 'round-robin', preservesClientIp: true } as const;
  const published = Array.from(
    { length: 2_000 },
    (_, index): PublishedPort => ({ ...pool, protocol: 'udp', published: 22_001 + index, target: 1 + index }),
  );
  const request = () => nodes.requestFromFixedPort(nodes.bridgeNamespace, `${nodeAddress(1)}:22053`);
  expect(await request()).toBe('');
  // There are too many stale flows to delete them port by port.
  await nodes.outside('bash', '-c', 'for port in {23001..23100}; do echo x > /dev/udp/$0/$port; done', nodeAddress(1));
  await nodes.apply(1, { ...desired, networks: desired.networks.map((network) => ({ ...network, published })) });
  expect(await request()).toBe('task2');
  await nodes.apply(1);
  expect(await request()).toBe('');
});

test('replaces the conntrack timeout for half-closed connections, unless an administrator has changed it', async () => {
  const name = 'net.netfilter.nf_conntrack_tcp_timeout_close_wait';
  const read = async (namespace: string) => (await nodes.in(namespace, ['sysctl', '-n', name])).stdout.trim();
  expect([await read(nodes.hostNamespace(1)), await read(sandboxName(nodes.owner(1), INGRESS))]).toEqual([
    '3600',
    '3600',
  ]);
  await nodes.onHost(1, 'sysctl', `${name}=600`);
  await nodes.resync(1);
  expect(await read(nodes.hostNamespace(1))).toBe('600');
  await nodes.onHost(1, 'sysctl', `${name}=60`);
  await nodes.resync(1);
  expect(await read(nodes.hostNamespace(1))).toBe('3600');
});

test("redirects a UDP flow on a host-mode port to the port's new task", async () => {
  const request = async (target: number) => {
    const hostPorts = [{ protocol: 'udp', published: 514, address: '10.78.0.11', target }] as const;
    await nodes.apply(1, { ...desiredNetworks(1, nodes), hostPorts });
    return nodes.requestFromFixedPort(nodes.bridgeNamespace, `${nodeAddress(1)}:514`);
  };
  expect([await request(54), await request(53)]).toEqual(['', 'task1']);
});

test('blocks a neighbor from a port published only on loopback, even if it routes 127.0.0.1 to the node', async () => {
  await nodes.apply(1, { ...desiredNetworks(1, nodes), publishAddresses: ['127.0.0.1'] });
  expect(await nodes.request(nodes.hostNamespace(1), 'tcp/127.0.0.1/8080')).toMatch(/^task/);
  expect(await nodes.request(nodes.bridgeNamespace, `tcp/${nodeAddress(1)}/8080`)).toBe('refused');
  const route = `sysctl -q net.ipv4.conf.all.route_localnet=1; ip route add 127.0.0.1 via ${nodeAddress(1)}`;
  expect((await nodes.outside('sh', '-ec', route)).stderr).toBe('');
  const { stderr } = await nodes.outside('socat', '-u', '/dev/null', 'TCP4:127.0.0.1:8080,connect-timeout=0.5');
  expect(stderr).toContain('timed out');
});
