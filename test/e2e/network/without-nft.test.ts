import { afterAll, beforeAll, expect, test } from 'vitest';
import { ALONE_SUBNET } from '../../../src/network/plan/default-bridge.ts';
import { ownerOf } from '../../../src/node/runtime/embedded/embedded.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { traces } from '../../support/leftovers.ts';
import { OwnMounts } from '../../support/mounts.ts';
import { OwnNetwork } from '../../support/network.ts';
import { untilRunning } from '../../support/services.ts';

const [FIRST, SECOND, OUTSIDER] = ['198.51.100.1', '198.51.100.2', '198.51.100.100'];
/** The machine's end of the link to each task. */
const MACHINE = '169.254.255.1';
/** Says who it is and whom it sees, by the machine's own socat. */
const SAY = `'SYSTEM:read x; echo $NAME $SOCAT_PEERADDR'`;
const SERVE = `socat -t60 TCP4-LISTEN:80,fork ${SAY} & socat -t60 UDP4-RECVFROM:80,fork ${SAY} & wait`;
const MOUNTS = ['/usr', '/lib', '/lib64'].map((path) => `--mount=type=bind,readonly,source=${path},target=${path}`);

let networks: readonly OwnNetwork[] = [];
let mounts: OwnMounts;
/** The first has all tasks. */
let manager: Daemon;
let worker: Daemon;
let before: readonly string[] = [];

const inside = (network: OwnNetwork | undefined, ...command: readonly string[]) =>
  succeed('nsenter', [...(network?.entry.slice(1) ?? []), ...command]);
const onMachine = (script: string) => inside(networks[0], 'sh', '-c', script);
const forward = (network: OwnNetwork | undefined, value: number) =>
  inside(network, 'sysctl', '-wq', `net.ipv4.ip_forward=${value}`);

/** All that both machines have of networks, with their switches and who listens. */
function machines(): Promise<readonly string[]> {
  const lists = 'ip -o -4 address; ip -br link; ip -4 route show table all; nft list ruleset; ss -Hltun';
  const script = `${lists}; sysctl -a --pattern "^net.(ipv4|ipv6)"`;
  return Promise.all(networks.slice(0, 2).map((network) => inside(network, 'sh', '-c', script)));
}

beforeAll(async () => {
  networks = await OwnNetwork.makeWired(2);
  const [first, second] = networks;
  if (first === undefined || second === undefined) throw new Error('no networks were made');
  // On and off, as a test does: that turns other switches too.
  for (const network of [first, second]) for (const value of [1, 0]) await forward(network, value);
  // What a task got through to the outsider would be answered.
  await inside(networks.at(-1), 'ip', 'route', 'add', ALONE_SUBNET, 'via', FIRST);
  before = await machines();
  mounts = await OwnMounts.make('/usr/sbin');
  await mounts.run('mv', '/usr/sbin/nft', '/usr/sbin/nft.away');
  manager = await Daemon.start({ engine: 'embedded', network: first, mounts, configuration: { hostname: 'node1' } });
  worker = await Daemon.start({ engine: 'embedded', network: second, mounts, configuration: { hostname: 'node2' } });
  await importBusybox(manager);
  await manager.initSwarm();
  // Tasks of a daemon that is killed here are not to be replaced while it is away.
  await manager.dockerOk(['swarm', 'update', '--dispatcher-heartbeat', '60s']);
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
const errorsOf = (name: string) => manager.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', name]);
const containerOf = (name: string) => manager.dockerOk(['ps', '-q', '--filter', `name=${name}[.]`]);
const addressOf = async (name: string) => manager.dockerOk(['exec', await containerOf(name), 'hostname', '-i']);

/** What is answered at an address like `udp/198.51.100.1/80`, to an outsider unless another one asks. */
async function ask(address: string, from = networks.at(-1)): Promise<string> {
  const request = 'exec 3<> /dev/$0 && echo >&3 && timeout 15 head -n 1 <&3';
  return (await run('nsenter', [...(from?.entry.slice(1) ?? []), 'bash', '-c', request, address])).stdout.trim();
}

const untilAsked = (address: string, answer: string, from?: OwnNetwork) =>
  until(`${address} answers "${answer}"`, async () => (await ask(address, from)) === answer, 40_000);

/** Who answers where. */
const published = ['tcp', 'udp'].flatMap((protocol) => [
  [`${protocol}/${FIRST}/8080`, `web ${MACHINE}`] as const,
  [`${protocol}/${SECOND}/8080`, `web ${MACHINE}`] as const,
  [`${protocol}/${FIRST}/8070`, `fixed ${MACHINE}`] as const,
]);

async function expectPublished(): Promise<void> {
  for (const [address, answer] of published) expect(await ask(address), address).toBe(answer);
}

test('without nft a task of the embedded engine starts, and its node reaches it', async () => {
  await create('plain');
  await untilRunning(manager, 'plain');
  await untilAsked(`tcp/${await addressOf('plain')}/80`, `plain ${MACHINE}`, networks[0]);
});

test('ports of all nodes and of one are passed on, over tcp and udp', async () => {
  await create('web', '-p', '8080:80', '-p', '8080:80/udp');
  await create('fixed', ...['tcp', 'udp'].map((one) => `-p=mode=host,published=8070,target=80,protocol=${one}`));
  for (const [address, answer] of published) await untilAsked(address, answer);
  expect(await ask(`tcp/${SECOND}/8070`)).toBe('');
});

test('tasks reach their node and nothing beyond, as the log says once, and the machine forwards nothing', async () => {
  const ping = async (host: string, seconds: number) =>
    (await manager.docker(['exec', await containerOf('plain'), 'ping', '-c1', `-W${seconds}`, host])).status;
  expect(await ping(FIRST, 15)).toBe(0);
  expect(await ping(OUTSIDER, 1)).toBe(1);
  expect(await onMachine('sysctl -n net.ipv4.ip_forward')).toBe('0');
  expect(manager.output.match(/tasks reach nothing beyond this node/g)).toHaveLength(1);
  // No rules keep a task from passing for the machine's router, or from its loopback.
  const switches = 'cat ipv6/conf/ruche.*/disable_ipv6; echo and; cat ipv4/conf/ruche.*/route_localnet';
  expect(await onMachine(`cd /proc/sys/net; echo $(${switches})`)).toBe('1 1 1 and 0 0 0');
});

test('a task that needs an overlay network waits, and says why', async () => {
  await manager.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
  await create('inner', '--network', 'front');
  await expect.poll(() => errorsOf('inner')).toContain('no networks of the swarm, for want of root or nft, on 2 nodes');
  await manager.dockerOk(['service', 'rm', 'inner']);
});

test('a port of one node is free again when its task is gone', async () => {
  await create('late', '-p', 'mode=host,published=8060,target=80');
  await untilAsked(`tcp/${FIRST}/8060`, `late ${MACHINE}`);
  await manager.dockerOk(['service', 'rm', 'late']);
  await expect.poll(() => onMachine('ss -Hltn sport = :8060')).toBe('');
});

test('ports answer while the daemon is away, and under the next one, which publishes more', async () => {
  await manager.kill();
  await expectPublished();
  await manager.launch();
  await expectPublished();
  await create('more', '-p', '8081:80');
  await untilAsked(`tcp/${FIRST}/8081`, `more ${MACHINE}`);
  await expectPublished();
  expect(manager.output).not.toContain('networks not as planned');
});

test('on a machine that forwards for others tasks reach nothing beyond it either', async () => {
  const task = await manager.dockerOk(['service', 'ps', '-q', '--no-trunc', 'plain']);
  const entry = `--net=/run/netns/${ownerOf(`${manager.directory}/state`)}-${task}`;
  const ping = async (host: string, seconds: number) =>
    (await run('nsenter', [entry, 'busybox', 'ping', '-c1', `-W${seconds}`, host])).status;
  await manager.kill();
  try {
    // That turns the switches of all links, and nobody is there to turn those of tasks back.
    await forward(networks[0], 1);
    expect(await ping(OUTSIDER, 15)).toBe(0);
    await manager.launch();
    const switches = () => onMachine('sort -u /proc/sys/net/ipv4/conf/ruche.*/forwarding');
    await until('no link of a task forwards', async () => (await switches()) === '0', 40_000);
    expect(await ping(FIRST, 15)).toBe(0);
    expect(await ping(OUTSIDER, 1)).toBe(1);
    expect(await onMachine('sysctl -n net.ipv4.ip_forward')).toBe('1');
  } finally {
    await forward(networks[0], 0);
  }
});

test('who leaves the swarm leaves nothing on the machine', async () => {
  await worker.dockerOk(['swarm', 'leave']);
  await manager.dockerOk(['swarm', 'leave', '--force']);
  await expect.poll(machines).toEqual(before);
  const owners = [manager, worker].map(({ directory }) => ownerOf(`${directory}/state`));
  expect(traces(owners).namespaces).toEqual([]);
  expect(traces(owners.map((owner) => `${owner}-keeper`)).processes).toEqual([]);
});

test('once nft is installed the next daemon leads clients to the tasks that run, under their own address', async () => {
  await manager.initSwarm();
  await manager.dockerOk(['swarm', 'update', '--dispatcher-heartbeat', '60s']);
  await create('web', '-p', '8080:80');
  await untilAsked(`tcp/${FIRST}/8080`, `web ${MACHINE}`);
  const container = await containerOf('web');
  await manager.stop();
  await mounts.run('mv', '/usr/sbin/nft.away', '/usr/sbin/nft');
  await manager.launch();
  await untilAsked(`tcp/${FIRST}/8080`, `web ${OUTSIDER}`);
  expect(await containerOf('web')).toBe(container);
});
