import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

let networks: readonly NetworkNamespace[] = [];
const daemons: Daemon[] = [];
const daemon = (index: number) => daemons[index] ?? expect.unreachable('no such daemon');
const docker = (index: number, line: string, ...extraArgs: string[]) =>
  daemon(index).dockerOk([...line.split(' '), ...extraArgs]);
const runOnHost = (index: number, script: string) =>
  succeed('nsenter', [...(networks[index]?.nsenterPrefix.slice(1) ?? []), 'sh', '-ec', script]);

// Two bridged hosts with a second, direct link named `data` between them.
beforeAll(async () => {
  networks = await NetworkNamespace.createBridged(2);
  await runOnHost(0, `ip link add data type veth peer name data netns ${networks[1]?.name}`);
  for (const index of [0, 1])
    await runOnHost(index, `ip address add 203.0.113.${index + 1}/24 dev data; ip link set data up`);
  for (const [index, network] of networks.slice(0, 2).entries()) {
    await network.waitForLinkUp('data');
    daemons.push(await Daemon.start({ engine: 'embedded', network, configuration: { hostname: `node${index + 1}` } }));
    await importBusybox(daemon(index));
  }
});
afterAll(async () => {
  for (const started of daemons.reverse()) await started.dispose();
  for (const network of networks) await network.dispose();
});

test('swarm init requires --advertise-addr on a host with several addresses', async () => {
  const { status, stderr } = await daemon(0).docker(['swarm', 'init']);
  expect([status, stderr]).toEqual([1, expect.stringMatching(/could not choose an IP address.*--advertise-addr/)]);
});

test('swarm init rejects a subnet size that the default address pool cannot use', async () => {
  const args = ['swarm', 'init', '--advertise-addr', 'eth0', '--default-addr-pool-mask-length', '31'];
  expect((await daemon(0).docker(args)).status).toBe(1);
});

test('applies the interface, port and availability options of init and join', async () => {
  const addressFlags = '--advertise-addr eth0 --listen-addr eth0:2400 --data-path-addr data --data-path-port 7789';
  const pools = '--default-addr-pool 10.99.0.0/16 --default-addr-pool-mask-length 26';
  await docker(0, `swarm init ${addressFlags} ${pools} --availability drain --snapshot-interval 77`);
  const token = await docker(0, 'swarm join-token -q worker');
  await docker(1, `swarm join --data-path-addr 203.0.113.2 --availability pause --token ${token} 198.51.100.1:2400`);
  const format = '{{.Status.Addr}} {{.Spec.Availability}}{{with .ManagerStatus}} {{.Addr}}{{end}}';
  expect(await docker(0, 'node inspect node1 node2 -f', format)).toBe(
    '198.51.100.1 drain 198.51.100.1:2400\n198.51.100.2 pause',
  );
  expect(await docker(0, 'info -f {{.Swarm.Cluster.Spec.Raft.SnapshotInterval}}')).toBe('77');
});

test('networks use the configured address pool, data path interface and port', async () => {
  for (const node of ['node1', 'node2']) await docker(0, `node update --availability active ${node}`);
  await docker(0, 'network create -d overlay front');
  expect(await docker(0, 'network inspect front -f', '{{range .IPAM.Config}}{{.Subnet}}{{end}}')).toBe('10.99.0.64/26');
  await docker(
    0,
    'service create -qd --no-resolve-image --mode global --network front --cap-add NET_RAW --name web busybox',
    ...runUntilStopped(),
  );
  await waitForReplicas(daemon(0), 'web', 2);
  const ping = ['exec', await docker(0, 'ps -q'), 'ping', '-c1', '-W2', await docker(1, 'ps -q')];
  async function expectTrafficOn(ports: string): Promise<void> {
    const dataPathMatch = `iifname data ip saddr 203.0.113.1 ip daddr 203.0.113.2 udp dport ${ports}`;
    await runOnHost(
      1,
      `nft 'table ip count { chain count { type filter hook prerouting priority 0; ${dataPathMatch} counter; }; }'`,
    );
    await expect.poll(async () => (await daemon(0).docker(ping)).status).toBe(0);
    expect(await runOnHost(1, 'nft list table ip count; nft delete table ip count')).toMatch(/counter packets [1-9]/);
  }

  // WireGuard uses the two ports after that of VXLAN.
  await expectTrafficOn('7790-7791');
  const update = ['cluster', 'update', '--no-encryption', '--socket', daemon(0).socket];
  await succeed(process.execPath, ['dist/ruche.mjs', ...update]);
  await expectTrafficOn('7789');
});
