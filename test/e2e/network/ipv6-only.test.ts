// A cluster of hosts that have no IPv4 address. The tests build on each other.
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { cliOf, fetchOn, SERVE_HTTP, shellOn } from '../../support/local-networks.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

let namespaces: readonly NetworkNamespace[] = [];
const daemons: Daemon[] = [];
/** The third namespace is outside the cluster. */
const namespace = (index: number) => namespaces[index] as NetworkNamespace;
const first = cliOf(() => daemons[0] as Daemon);
const second = cliOf(() => daemons[1] as Daemon);

beforeAll(async () => {
  namespaces = await NetworkNamespace.createBridged(3);
  for (const index of [0, 1, 2])
    await shellOn(
      namespace(index),
      `ip -4 address flush dev eth0; ip address add fd18::${index + 1}/64 dev eth0 nodad`,
    );
  for (const index of [0, 1]) {
    const configuration = { hostname: `node${index + 1}` };
    const daemon = await Daemon.start({ engine: 'embedded', network: namespace(index), configuration });
    daemons.push(daemon);
    await importBusybox(daemon);
  }
});
afterAll(async () => {
  for (const daemon of daemons.reverse()) await daemon.dispose();
  for (const each of namespaces) await each.dispose();
});

test('the join command that init prints works with the default listen address', async () => {
  const [join = ''] = /swarm join --token.*/.exec(await first.docker('swarm init --advertise-addr FD18:0::1')) ?? [];
  expect(join).toMatch(/ \[fd18::1\]:2377$/);
  // A busy machine must not lose a node.
  await setHeartbeat(daemons[0]?.socket ?? '', 'longest');
  expect(await second.docker(join)).toContain('joined');
});

test('tasks reach each other and the outside, and serve published ports and logs', async () => {
  await first.docker('network create -d overlay --ipv6 both');
  const flags = '--mode global --network both -p 8080:8080 -l ruche.ports.ipv6=true --hostname {{.Node.Hostname}}';
  await first.docker(
    `service create -qd --no-resolve-image --cap-add NET_RAW --name web ${flags} busybox`,
    ...SERVE_HTTP,
  );
  await waitForReplicas(daemons[0] as Daemon, 'web', 2);
  const task = await first.docker('ps -q');
  for (const family of ['-4', '-6'])
    await expect.poll(() => first.docker(`exec ${task} ping ${family} -c1 -W1 node2`)).toContain(' 0% packet loss');
  await expect.poll(() => first.docker(`exec ${task} ping -c1 -W1 fd18::3`)).toContain(' 0% packet loss');
  for (const name of ['node1', 'node2']) await expect.poll(() => fetchOn(namespace(2), '[fd18::1]:8080')).toBe(name);
  expect(await first.errorOf('service logs web')).toBe('');
});

test('ruche network doctor checks the other node and the path MTU', async () => {
  const doctor = () => shellOn(namespace(0), `${process.execPath} dist/ruche.mjs network doctor || :`);
  await expect.poll(doctor).toContain('reachable directly and over the overlay network');
  // A lower MTU on the interface would be only a temporary problem, because the daemon adapts its networks to it.
  const dropLargePackets = [
    'add table ip6 narrow',
    'add chain ip6 narrow input { type filter hook input priority 0; }',
    'add rule ip6 narrow input icmpv6 type echo-request meta length > 1490 drop',
  ];
  await shellOn(namespace(1), `nft '${dropLargePackets.join('; ')}'`);
  onTestFinished(async () => void (await shellOn(namespace(1), 'nft delete table ip6 narrow')));
  await expect.poll(doctor).toContain('packets of 1500 bytes are dropped');
});

test('a node that joined without an advertise address can be promoted', async () => {
  await first.docker('node promote node2');
  await expect
    .poll(() => first.docker('node inspect node2 -f', '{{json .ManagerStatus}}'))
    .toMatch(/"reachable".*\[fd18::2\]:2377/);
  await expect.poll(() => second.errorOf('network create -d overlay later')).toBe('');
  await first.docker('node demote node2');
});
