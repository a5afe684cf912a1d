import { afterAll, beforeAll, expect, test } from 'vitest';
import { DEFAULT_BRIDGE_SUBNET } from '../../../src/network/plan/default-bridge.ts';
import { ownerName } from '../../../src/node/runtime/owner-name.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { findLeftovers } from '../../support/leftovers.ts';
import { MountNamespace } from '../../support/mount-namespace.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

const [FIRST, SECOND, OUTSIDER] = ['198.51.100.1', '198.51.100.2', '198.51.100.100'];
/** The address of the host side of each task's link. */
const HOST_ADDRESS = '169.254.255.1';
/** A socat handler that responds with the service name and the client address. Tasks run the host's socat binary. */
const HANDLER = `'SYSTEM:read x; echo $NAME $SOCAT_PEERADDR'`;
const SERVE = `socat -t60 TCP4-LISTEN:80,fork ${HANDLER} & socat -t60 UDP4-RECVFROM:80,fork ${HANDLER} & wait`;
const MOUNTS = ['/usr', '/lib', '/lib64'].map((path) => `--mount=type=bind,readonly,source=${path},target=${path}`);

let networks: readonly NetworkNamespace[] = [];
let mounts: MountNamespace;
/** The first node, which runs all tasks. */
let manager: Daemon;
let worker: Daemon;
let before: readonly string[] = [];

const runIn = (network: NetworkNamespace | undefined, ...command: readonly string[]) =>
  succeed('nsenter', [...(network?.nsenterPrefix.slice(1) ?? []), ...command]);
const runOnHost = (script: string) => runIn(networks[0], 'sh', '-c', script);
const setForwarding = (network: NetworkNamespace | undefined, value: number) =>
  runIn(network, 'sysctl', '-wq', `net.ipv4.ip_forward=${value}`);

/** Captures the network state of both hosts, including sysctls and listening sockets. */
function captureHostStates(): Promise<readonly string[]> {
  const lists = 'ip -o -4 address; ip -br link; ip -4 route show table all; nft list ruleset; ss -Hltun';
  const script = `${lists}; sysctl -a --pattern "^net.(ipv4|ipv6)"`;
  return Promise.all(networks.slice(0, 2).map((network) => runIn(network, 'sh', '-c', script)));
}

beforeAll(async () => {
  networks = await NetworkNamespace.createBridged(2);
  const [first, second] = networks;
  if (first === undefined || second === undefined) throw new Error('failed to create the network namespaces');
  // Toggling forwarding also changes other sysctls. One test toggles it, so do the same before capturing the baseline.
  for (const network of [first, second]) for (const value of [1, 0]) await setForwarding(network, value);
  // Add a return route, so that the outside host would reply to any task packet that reached it.
  await runIn(networks.at(-1), 'ip', 'route', 'add', DEFAULT_BRIDGE_SUBNET, 'via', FIRST);
  before = await captureHostStates();
  mounts = await MountNamespace.create('/usr/sbin');
  await mounts.run('mv', '/usr/sbin/nft', '/usr/sbin/nft.away');
  manager = await Daemon.start({ engine: 'embedded', network: first, mounts, configuration: { hostname: 'node1' } });
  worker = await Daemon.start({ engine: 'embedded', network: second, mounts, configuration: { hostname: 'node2' } });
  await importBusybox(manager);
  await manager.initSwarm();
  // Use a long heartbeat period, so that tasks are not rescheduled while a test has killed their daemon.
  await setHeartbeat(manager.socket, 'longest');
  const token = await manager.dockerOk(['swarm', 'join-token', '-q', 'worker']);
  await worker.dockerOk(['swarm', 'join', '--token', token, manager.address]);
});
afterAll(async () => {
  await worker?.dispose();
  await manager?.dispose();
  await mounts?.dispose();
  for (const network of networks) await network.dispose();
});

const create = (name: string, ...flags: readonly string[]) =>
  manager.dockerOk([
    ...['service', 'create', '-q', '-d', '--no-resolve-image', '--stop-signal', 'KILL', ...MOUNTS],
    ...['--constraint', 'node.hostname==node1', '--name', name, '--env', `NAME=${name}`, ...flags],
    ...['busybox', 'sh', '-c', SERVE],
  ]);
const taskErrors = (name: string) => manager.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', name]);
const containerOf = (name: string) => manager.dockerOk(['ps', '-q', '--filter', `name=${name}[.]`]);
const addressOf = async (name: string) => manager.dockerOk(['exec', await containerOf(name), 'hostname', '-i']);

/**
 * Sends a request to an address such as `udp/198.51.100.1/80` and returns the response. The default client is the
 * outside host.
 */
async function query(address: string, from = networks.at(-1)): Promise<string> {
  const script = 'exec 3<> /dev/$0 && echo >&3 && timeout 15 head -n 1 <&3';
  return (await run('nsenter', [...(from?.nsenterPrefix.slice(1) ?? []), 'bash', '-c', script, address])).stdout.trim();
}

const waitForResponse = (address: string, expected: string, from?: NetworkNamespace) =>
  waitFor(`${address} responds with "${expected}"`, async () => (await query(address, from)) === expected);

/** Each published address with its expected response. */
const published = ['tcp', 'udp'].flatMap((protocol) => [
  [`${protocol}/${FIRST}/8080`, `web ${HOST_ADDRESS}`] as const,
  [`${protocol}/${SECOND}/8080`, `web ${HOST_ADDRESS}`] as const,
  [`${protocol}/${FIRST}/8070`, `fixed ${HOST_ADDRESS}`] as const,
]);

async function expectPublished(): Promise<void> {
  for (const [address, expected] of published) expect(await query(address), address).toBe(expected);
}

test('without nft, a task on the embedded engine starts and is reachable from its node', async () => {
  await create('plain', '--cap-add=NET_RAW');
  await waitForReplicas(manager, 'plain');
  await waitForResponse(`tcp/${await addressOf('plain')}/80`, `plain ${HOST_ADDRESS}`, networks[0]);
});

test('relays ingress and host-mode ports over TCP and UDP', async () => {
  await create('web', '-p', '8080:80', '-p', '8080:80/udp');
  await create(
    'fixed',
    ...['tcp', 'udp'].map((protocol) => `-p=mode=host,published=8070,target=80,protocol=${protocol}`),
  );
  for (const [address, expected] of published) await waitForResponse(address, expected);
  expect(await query(`tcp/${SECOND}/8070`)).toBe('');
});

test('tasks reach only their own node, the daemon logs this once, and the host does not forward', async () => {
  const ping = async (host: string, seconds: number) =>
    (await manager.docker(['exec', await containerOf('plain'), 'ping', '-c1', `-W${seconds}`, host])).status;
  expect(await ping(FIRST, 15)).toBe(0);
  expect(await ping(OUTSIDER, 1)).toBe(1);
  expect(await runOnHost('sysctl -n net.ipv4.ip_forward')).toBe('0');
  expect(manager.output.match(/tasks cannot reach other hosts/g)).toHaveLength(1);
  // Without nft rules, only these sysctls stop a task from impersonating a router or reaching the host's loopback
  // address.
  const sysctls = 'cat ipv6/conf/ruche.*/disable_ipv6; echo and; cat ipv4/conf/ruche.*/route_localnet';
  expect(await runOnHost(`cd /proc/sys/net; echo $(${sysctls})`)).toBe('1 1 1 and 0 0 0');
});

test('a task that needs an overlay network stays pending and reports the reason', async () => {
  await manager.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
  await create('inner', '--network', 'front');
  await expect.poll(() => taskErrors('inner')).toContain('swarm networks unavailable without root and nft on 2 nodes');
  await manager.dockerOk(['service', 'rm', 'inner']);
});

test('releases a host-mode port when its task is removed', async () => {
  await create('late', '-p', 'mode=host,published=8060,target=80');
  await waitForResponse(`tcp/${FIRST}/8060`, `late ${HOST_ADDRESS}`);
  await manager.dockerOk(['service', 'rm', 'late']);
  await expect.poll(() => runOnHost('ss -Hltn sport = :8060')).toBe('');
});

test('published ports keep working while the daemon is down, and the restarted daemon can publish more', async () => {
  await manager.kill();
  await expectPublished();
  await manager.launch();
  await expectPublished();
  await create('more', '-p', '8081:80');
  await waitForResponse(`tcp/${FIRST}/8081`, `more ${HOST_ADDRESS}`);
  await expectPublished();
  expect(manager.output).not.toContain('failed to reconcile networks');
});

test('tasks have no outbound access even on a host that has forwarding enabled', async () => {
  const task = await manager.dockerOk(['service', 'ps', '-q', '--no-trunc', 'plain']);
  const entry = `--net=/run/netns/${ownerName(`${manager.directory}/state`)}-${task}`;
  const ping = async (host: string, seconds: number) =>
    (await run('nsenter', [entry, 'busybox', 'ping', '-c1', `-W${seconds}`, host])).status;
  await manager.kill();
  try {
    // This enables forwarding on every link, and no daemon is running to disable it again on the task links.
    await setForwarding(networks[0], 1);
    expect(await ping(OUTSIDER, 15)).toBe(0);
    await manager.launch();
    const sysctls = () => runOnHost('sort -u /proc/sys/net/ipv4/conf/ruche.*/forwarding');
    await waitFor('forwarding is disabled on all task links', async () => (await sysctls()) === '0');
    expect(await ping(FIRST, 15)).toBe(0);
    expect(await ping(OUTSIDER, 1)).toBe(1);
    expect(await runOnHost('sysctl -n net.ipv4.ip_forward')).toBe('1');
  } finally {
    await setForwarding(networks[0], 0);
  }
});

test('leaving the swarm leaves nothing behind on the host', async () => {
  await worker.dockerOk(['swarm', 'leave']);
  await manager.dockerOk(['swarm', 'leave', '--force']);
  await expect.poll(captureHostStates).toEqual(before);
  const owners = [manager, worker].map(({ directory }) => ownerName(`${directory}/state`));
  expect(findLeftovers(owners).namespaces).toEqual([]);
  expect(findLeftovers(owners.map((owner) => `${owner}-netd`)).processes).toEqual([]);
});

test('after nft is installed, a restarted daemon routes clients to existing tasks and preserves their address', async () => {
  await manager.initSwarm();
  await setHeartbeat(manager.socket, 'longest');
  await create('web', '-p', '8080:80');
  await waitForResponse(`tcp/${FIRST}/8080`, `web ${HOST_ADDRESS}`);
  const container = await containerOf('web');
  await manager.stop();
  await mounts.run('mv', '/usr/sbin/nft.away', '/usr/sbin/nft');
  await manager.launch();
  await waitForResponse(`tcp/${FIRST}/8080`, `web ${OUTSIDER}`);
  expect(await containerOf('web')).toBe(container);
});
