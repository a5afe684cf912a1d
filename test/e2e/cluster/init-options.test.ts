import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { untilStopped } from '../../support/engines.ts';
import { OwnNetwork } from '../../support/network.ts';
import { untilRunning } from '../../support/services.ts';

let networks: readonly OwnNetwork[] = [];
const daemons: Daemon[] = [];
const daemon = (at: number) => daemons[at] ?? expect.unreachable('no such daemon');
const docker = (at: number, line: string, ...more: string[]) => daemon(at).dockerOk([...line.split(' '), ...more]);
const onMachine = (at: number, script: string) =>
  succeed('nsenter', [...(networks[at]?.entry.slice(1) ?? []), 'sh', '-ec', script]);

// Two machines on the wire, with a second link `data` between them.
beforeAll(async () => {
  networks = await OwnNetwork.makeWired(2);
  await onMachine(0, `ip link add data type veth peer name data netns ${networks[1]?.name}`);
  for (const at of [0, 1]) await onMachine(at, `ip address add 203.0.113.${at + 1}/24 dev data; ip link set data up`);
  for (const [at, network] of networks.slice(0, 2).entries()) {
    await network.untilRunning('data');
    daemons.push(await Daemon.start({ engine: 'embedded', network, configuration: { hostname: `node${at + 1}` } }));
    await importBusybox(daemon(at));
  }
});
afterAll(async () => {
  for (const one of daemons.reverse()) await one.dispose();
  for (const network of networks) await network.dispose();
});

test('a machine with several addresses is asked to choose', async () => {
  const { status, stderr } = await daemon(0).docker(['swarm', 'init']);
  expect([status, stderr]).toEqual([1, expect.stringMatching(/could not choose an IP address.*--advertise-addr/)]);
});

test('interfaces, ports and availability are as init and join were told', async () => {
  const places = '--advertise-addr eth0 --listen-addr eth0:2400 --data-path-addr data --data-path-port 7789';
  const pools = '--default-addr-pool 10.99.0.0/16 --default-addr-pool-mask-length 26';
  await docker(0, `swarm init ${places} ${pools} --availability drain --snapshot-interval 77`);
  const token = await docker(0, 'swarm join-token -q worker');
  await docker(1, `swarm join --data-path-addr 203.0.113.2 --availability pause --token ${token} 198.51.100.1:2400`);
  const shown = '{{.Status.Addr}} {{.Spec.Availability}}{{with .ManagerStatus}} {{.Addr}}{{end}}';
  expect(await docker(0, 'node inspect node1 node2 -f', shown)).toBe(
    '198.51.100.1 drain 198.51.100.1:2400\n198.51.100.2 pause',
  );
  expect(await docker(0, 'info -f {{.Swarm.Cluster.Spec.Raft.SnapshotInterval}}')).toBe('77');
});

test('networks are of the chosen pool, and their packets take the chosen link and port', async () => {
  for (const node of ['node1', 'node2']) await docker(0, `node update --availability active ${node}`);
  await docker(0, 'network create -d overlay front');
  expect(await docker(0, 'network inspect front -f', '{{range .IPAM.Config}}{{.Subnet}}{{end}}')).toBe('10.99.0.64/26');
  await docker(
    0,
    'service create -qd --no-resolve-image --mode global --network front --name web busybox',
    ...untilStopped(),
  );
  await untilRunning(daemon(0), 'web', 2);
  const chosen = 'iifname data ip saddr 203.0.113.1 ip daddr 203.0.113.2 udp dport 7789';
  await onMachine(
    1,
    `nft 'table ip count { chain count { type filter hook prerouting priority 0; ${chosen} counter; }; }'`,
  );
  const ping = ['exec', await docker(0, 'ps -q'), 'ping', '-c1', '-W2', await docker(1, 'ps -q')];
  await expect.poll(async () => (await daemon(0).docker(ping)).status).toBe(0);
  expect(await onMachine(1, 'nft list table ip count')).toMatch(/counter packets [1-9]/);
});
