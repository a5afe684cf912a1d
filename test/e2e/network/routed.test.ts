import { spawn } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { CLIENT_ADDRESS } from '../../support/routed-network.ts';
import { waitForReplicas } from '../../support/services.ts';

/** The manager, node1, and the Docker Engine node, node3, are behind NAT. */
const ADDRESSES = { node1: '203.0.113.1', node2: '198.51.100.2', node3: '203.0.113.3' } as const;
type NodeName = keyof typeof ADDRESSES;
const NODES = ['node1', 'node2', 'node3'] as const;

/** Serves the client's address at /cgi-bin/who, and 1 MiB at /large. */
const SERVER = [
  'busybox',
  'sh',
  '-c',
  `mkdir -p /www/cgi-bin; cd /www; printf '#!/bin/sh\\necho; echo $REMOTE_ADDR\\n' > cgi-bin/who; chmod +x cgi-bin/who
   yes | head -c 1048576 > large; trap 'exit 0' TERM; httpd -f -p 0.0.0.0:80 & wait $!`,
];

/** A DNS server at 100.64.0.53 that answers each query with that address. */
const DNS_SERVER = `const socket = require('node:dgram').createSocket('udp4').bind(53, '100.64.0.53');
  socket.on('message', (query, { port, address }) => {
    const [header, answer] = ['81800001000100000000', 'c00c0001000100000000000464400035'].map((hex) => Buffer.from(hex, 'hex'));
    socket.send([query.subarray(0, 2), header, query.subarray(12, query.indexOf(0, 12) + 5), answer], port, address);
  });`;

let cluster: Cluster;

const docker = (node: NodeName, command: string, ...rest: string[]) =>
  cluster.node(node).dockerOk([...command.split(' '), ...rest]);
const runIn = ([program = '', ...args]: readonly string[], ...command: string[]) => run(program, [...args, ...command]);
const shellIn = ([program = '', ...args]: readonly string[], script: string) =>
  succeed(program, [...args, 'sh', '-ec', script]);

async function createService(name: string, flags: string, replicas = 1): Promise<void> {
  await docker('node1', `service create -qd --no-resolve-image --name ${name} ${flags}`, ...SERVER);
  await waitForReplicas(cluster.manager, name, replicas, 60_000);
}

/** Returns the command prefix that runs a program in the network namespace of a container. */
async function inside(node: NodeName, name: string): Promise<readonly string[]> {
  const id = await docker(node, `ps -q -f name=${name}`);
  return ['nsenter', '-n', '-t', await docker(node, 'inspect -f {{.State.Pid}}', id)];
}

/** Requests a URL until it responds, and returns the body. */
function get(from: readonly string[], url: string, source?: string): Promise<string> {
  const flags = ['-sf', '-m', '3', '--noproxy', '*', ...(source === undefined ? [] : ['--interface', source])];
  return waitFor(`${url} responds to ${source ?? from.join(' ')}`, async () => {
    const { status, stdout } = await runIn(from, 'curl', ...flags, url);
    return status === 0 && stdout;
  });
}

/** Returns the client address that the server at `target` sees. */
const seenBy = async (target: string, from = cluster.clientNsenterPrefix, source?: string) =>
  (await get(from, `${target}/cgi-bin/who`, source)).trim();

async function addressIn(container: readonly string[], subnet: string): Promise<string> {
  return /inet ([\d.]+)/.exec(await shellIn(container, `ip -o address show to ${subnet}`))?.[1] ?? '';
}

describe('a cluster behind a router', requiresDockerd, () => {
  beforeAll(async () => {
    cluster = await Cluster.start({
      workers: 2,
      heartbeat: 'long',
      isolateNetworks: true,
      hasDockerNode: true,
      behindNat: [1, 3],
    });
    await docker('node1', 'network create -d overlay --attachable --subnet 10.0.1.0/24 plain');
    await docker('node1', 'network create -d overlay --attachable --subnet 10.0.2.0/24 --opt encrypted secret');
    await docker('node1', 'network create -d overlay --attachable --subnet 10.0.3.0/24 --internal closed');
    const networks = '--network plain --network secret --network closed';
    await createService('web', `${networks} -p 8080:80 -p 5353:5353/udp --constraint node.hostname==node2`);
    await createService('edge', `${networks} --mode global -p mode=host,published=8081,target=80`, 3);
  });
  afterAll(() => cluster?.dispose());

  test.each([
    ['a plain', '10.0.1.0/24'],
    ['an encrypted', '10.0.2.0/24'],
  ])('%s network connects nodes with and without NAT', async (_, subnet) => {
    const tasks = await Promise.all(NODES.map((node) => inside(node, 'edge')));
    for (const from of tasks)
      for (const to of tasks) expect(await get(from, `${await addressIn(to, subnet)}/large`)).toHaveLength(2 ** 20);
  });

  test('ruche network doctor reaches all peers of a node behind NAT', async () => {
    const doctor = [process.execPath, 'dist/ruche.mjs', 'network', 'doctor'];
    const { stdout } = await runIn(cluster.nsenterPrefix('node1'), ...doctor);
    expect(stdout.match(/reachable directly and over the overlay network/g), stdout).toHaveLength(2);
  });

  test.each(NODES)('the mesh on %s preserves the address of a client in any subnet of the task', async (node) => {
    const tasksOwn = await addressIn(await inside('node2', 'web'), '10.0.1.0/24');
    const client = cluster.clientNsenterPrefix;
    for (const source of [CLIENT_ADDRESS, '10.0.1.200', '10.0.2.200', '10.0.3.200', tasksOwn]) {
      expect(await seenBy(`${ADDRESSES[node]}:8080`, client, source)).toBe(source);
      expect(await get(client, `${ADDRESSES[node]}:8080/large`, source)).toHaveLength(2 ** 20);
    }
  });

  test('replies to those clients fit the ingress network without fragmentation', async () => {
    expect(await shellIn(await inside('node2', 'web'), 'nstat -asz IpFragFails')).toMatch(/IpFragFails +0 /);
  });

  test.each(NODES)('the mesh on %s serves a client in the ingress subnet', async (node) => {
    expect(await seenBy(`${ADDRESSES[node]}:8080`, undefined, '10.0.0.200')).toMatch(/^10\.0\.0\.\d$/);
  });

  test.each(NODES)('a host-mode port on %s serves a client in any subnet of the task', async (node) => {
    const seen = (source: string) => seenBy(`${ADDRESSES[node]}:8081`, undefined, source);
    expect(await seen(CLIENT_ADDRESS)).toBe(CLIENT_ADDRESS);
    expect(await seen('10.0.3.200')).toBe('10.0.3.200');
    for (const source of ['10.0.0.200', '10.0.1.200', '10.0.2.200']) expect(await seen(source)).toMatch(/^169\.254\./);
  });

  test('a UDP server on the wildcard address responds to a client in the subnet of another network', async () => {
    const server = runIn(await inside('node2', 'web'), 'timeout', '30', 'socat', 'UDP4-RECVFROM:5353', 'PIPE');
    const request = `echo hello | socat -t5 - UDP4:${ADDRESSES.node1}:5353,bind=10.0.1.200,readbytes=5 || true`;
    expect(await waitFor('a reply', async () => (await shellIn(cluster.clientNsenterPrefix, request)) || false)).toBe(
      'hello',
    );
    await server;
  });

  test("a client in an overlay subnet reaches the node's own services", async () => {
    const address = `TCP4:${ADDRESSES.node1}:2377,bind=10.0.0.200,connect-timeout=10`;
    expect((await runIn(cluster.clientNsenterPrefix, 'socat', '-u', '/dev/null', address)).stderr).toBe('');
  });

  test.each(NODES)('%s and its tasks reach published ports at its advertised address', async (node) => {
    for (const from of [cluster.nsenterPrefix(node), await inside(node, 'edge')])
      for (const port of [8080, 8081])
        expect(await get(from, `${ADDRESSES[node]}:${port}/large`)).toHaveLength(2 ** 20);
  });

  test('a task on a macvlan network responds to mesh clients in that subnet', async () => {
    await docker('node2', 'network create --config-only --subnet 10.9.0.0/24 -o parent=eth0 lan-config');
    await docker('node1', 'network create -d macvlan --scope swarm --config-from lan-config lan');
    await createService('lan', '--network lan -p 8082:80 --constraint node.hostname==node2');
    expect(await seenBy(`${ADDRESSES.node1}:8082`, undefined, '10.9.0.200')).toBe('10.9.0.200');
  });

  test.each(['node2', 'node3'] as const)('a VPN client on %s keeps its routes, its DNS and its port', async (node) => {
    const flags = `--cap-add NET_ADMIN --constraint node.hostname==${node}`;
    const port = 8090 + NODES.indexOf(node);
    await createService(`vpn-${node}`, `${flags} --network plain -p ${port}:80`);
    await createService(`bare-${node}`, flags);
    const [vpn, bare] = [await inside(node, 'vpn'), await inside(node, 'bare')];
    // These are the steps of OpenVPN, followed by those of clients that use policy routing.
    const connect = `mkdir -p /dev/net; mknod /dev/net/tun c 10 200; tunctl -t tun0; ip link set tun0 up
      ip address add 100.64.0.2/24 dev tun0
      ip route add 192.0.2.77 via $(ip route | awk '/^default/ { print $3 }')
      ip route replace default dev tun0
      ip route add default dev tun0 table 100; ip rule add lookup 100`;
    const exec = async (name: string, script: string) =>
      docker(node, 'exec', await docker(node, `ps -q -f name=${name}`), 'sh', '-ec', script);
    for (const name of ['vpn', 'bare']) await exec(name, connect);
    await cluster.node(node).kill();
    // The return of the table shows that the new daemon has reconciled the namespace.
    await shellIn(vpn, 'nft delete table inet ruche_networks');
    await cluster.node(node).launch();
    await waitFor('the rules are repaired', async () => (await shellIn(vpn, 'nft list tables')).includes('ruche'));
    for (const task of [vpn, bare])
      expect(await shellIn(task, 'ip route show default')).toMatch(/^default dev tun0.*$/);
    for (const server of ['127.0.0.11', '169.254.255.53'])
      expect(await exec('vpn', `nslookup -type=a web. ${server}`)).toContain('Address: 10.0.');
    expect(await seenBy(`${ADDRESSES.node1}:${port}`)).toBe(CLIENT_ADDRESS);
  });

  test.each([
    ['task', 'node2'],
    ['task', 'node3'],
    ['container', 'node2'],
    ['container', 'node3'],
  ] as const)('a %s with NET_ADMIN on %s sends external DNS queries along its own routes', async (kind, node) => {
    const name = `tunnel-${kind}-${node}`;
    const flags = '--cap-add NET_ADMIN --network plain --dns 100.64.0.53';
    if (kind === 'task') await createService(name, `${flags} --constraint node.hostname==${node}`);
    else await docker(node, `run -d --name ${name} ${flags}`, ...SERVER);
    const [id, namespace] = [await docker(node, `ps -q -f name=${name}`), await inside(node, name)];
    // Only the container can reach this address, as with a DNS server behind a tunnel.
    await shellIn(namespace, 'ip address add 100.64.0.53/32 dev lo');
    const [program = '', ...args] = namespace;
    const server = spawn(program, [...args, process.execPath, '-e', DNS_SERVER], { stdio: 'inherit' });
    onTestFinished(() => void server.kill());
    const exec = async (script: string) => (await cluster.node(node).docker(['exec', id, 'sh', '-c', script])).stdout;
    await expect.poll(() => exec('nslookup -type=a private.example 169.254.255.53')).toContain('REFUSED');
    await expect.poll(() => exec('ping -4 -c1 private.example')).toContain('(100.64.0.53)');
    await expect.poll(() => exec('timeout 3 wget -qO- web/cgi-bin/who')).toMatch(/^10\.0\./);
  });

  test('an embedded container behind NAT keeps its port while it joins and leaves networks', async () => {
    await docker('node1', 'network create --subnet 10.9.0.0/24 local');
    await docker('node1', 'run -d --name standalone --network plain -p 8103:80', ...SERVER);
    const target = `${ADDRESSES.node1}:8103`;
    for (const step of ['network connect secret', 'network connect local', 'network disconnect local']) {
      await docker('node1', step, 'standalone');
      expect(await seenBy(target)).toBe(CLIENT_ADDRESS);
      for (const source of ['10.0.1.200', '10.0.2.200', '10.9.0.200'])
        expect(await get(cluster.clientNsenterPrefix, `${target}/large`, source)).toHaveLength(2 ** 20);
      for (const port of [8080, 8103])
        expect(await get(await inside('node1', 'standalone'), `${ADDRESSES.node1}:${port}/large`)).toHaveLength(
          2 ** 20,
        );
    }
  });

  test('a task forwards the packets of others only while its service has the label', async () => {
    const label = 'ruche.network.forwarding';
    await expect(createService('gateway', `--label ${label}=true`)).rejects.toThrow(
      'requires the NET_ADMIN capability',
    );
    const flags = '--cap-add NET_ADMIN --network closed --constraint node.hostname';
    await createService('gateway', `${flags}==node3 --network plain --sysctl net.ipv4.ip_forward=1`);
    await createService('app', `${flags}==node2`);
    const [gateway, app] = [await inside('node3', 'gateway'), await inside('node2', 'app')];
    await shellIn(
      gateway,
      `nft 'table ip vpn { chain out { type nat hook postrouting priority 100; ip daddr ${ADDRESSES.node2} masquerade; }; }'`,
    );
    await shellIn(app, `ip route add default via ${await addressIn(gateway, '10.0.3.0/24')}`);
    const isBlocked = async () => (await runIn(app, 'busybox', 'ping', '-c1', '-W1', ADDRESSES.node2)).status !== 0;
    expect(await isBlocked()).toBe(true);
    await docker('node1', `service update -d --label-add ${label}=true gateway`);
    expect(await seenBy(`${ADDRESSES.node2}:8080`, app)).toBe(ADDRESSES.node3);
    await waitFor('pings pass', async () => !(await isBlocked()));
    await docker('node1', `service update -d --label-rm ${label} gateway`);
    await waitFor('the gateway is blocked again', isBlocked);
  });

  const resolvesServices = (container: string) =>
    waitFor(`${container} reaches a service by name`, async () => {
      const request = ['exec', container, 'timeout', '3', 'wget', '-qO-', 'web/cgi-bin/who'];
      return (await cluster.node('node3').docker(request)).stdout.startsWith('10.0.');
    });

  test.each([
    ['bridge', 8101],
    ['plain', 8102],
  ])('a Docker Engine container on %s keeps its port while it joins and leaves networks', async (first, port) => {
    const name = `solo${port}`;
    await docker('node3', `run -d --name ${name} --network ${first} --dns 192.0.2.53 -p ${port}:80`, ...SERVER);
    const expectPublished = async () => {
      expect(await docker('node3', 'port', name)).toContain(`:${port}`);
      for (const source of [CLIENT_ADDRESS, '10.0.0.200'])
        expect(await get(cluster.clientNsenterPrefix, `${ADDRESSES.node3}:${port}/large`, source)).toHaveLength(
          2 ** 20,
        );
      expect(await seenBy(`${ADDRESSES.node3}:${port}`)).toBe(CLIENT_ADDRESS);
    };
    await expectPublished();
    for (const step of ['network connect secret', 'network connect closed', 'restart -t 0']) {
      await docker('node3', step, name);
      await resolvesServices(name);
      await expectPublished();
    }
    for (const network of ['closed', 'secret']) await docker('node3', 'network disconnect', network, name);
    await expectPublished();
    const container = await inside('node3', name);
    await waitFor(
      'no DNS queries are redirected',
      async () => !(await shellIn(container, 'nft list ruleset')).includes('192.0.2.53'),
    );
  });

  test('a Docker Engine container on an internal network gets no default route', async () => {
    await docker('node3', 'run -d --name confined --network closed', ...SERVER);
    await resolvesServices('confined');
    expect(await docker('node3', 'exec confined ip route')).not.toContain('default');
  });
});
