import { type ChildProcess, spawn } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { checkNftFeatures, type Finding } from '../../../src/diagnostics/index.ts';
import type { NetworkId } from '../../../src/model/index.ts';
import type { PublishedPort } from '../../../src/network/index.ts';
import { plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { HOSTS, nodeAddress, PlannedNodes } from '../../support/planned-nodes.ts';

const subnets = ['10.79.0.0/24'];

const nodes = new PlannedNodes((host, at) => {
  const port: PublishedPort = {
    protocol: 'tcp',
    published: 8080,
    target: 80,
    backends: HOSTS.map((remoteCheck) => taskAddresses(subnets, remoteCheck)),
    balance: 'random',
    preservesClientIp: true,
  };
  const id = 'doctornetworkofpublished0' as NetworkId;
  return plannedNetworks(at, host, [
    plannedNetwork(at, host, {
      id,
      vxlanId: 4096,
      subnets,
      published: [port],
    }),
  ]);
});
let dnsServer: ChildProcess;

beforeAll(async () => {
  await nodes.start();
  await nodes.serve();
  // A fake DNS server that echoes every query.
  const listener = 'UDP4-RECVFROM:10053,bind=169.254.255.53,fork';
  const args = [`--net=/run/netns/${nodes.hostNamespace(1)}`, 'socat', listener, 'EXEC:cat'];
  dnsServer = spawn('nsenter', args, { stdio: 'ignore' });
});
afterAll(async () => {
  dnsServer?.kill('SIGKILL');
  await nodes.dispose();
});

/** Runs `ruche network doctor` on host 1 and returns the failed checks by name. */
async function runDoctor(): Promise<Readonly<Record<string, Finding>>> {
  const { status, stdout, stderr } = await nodes.onHost(
    1,
    process.execPath,
    'dist/ruche.mjs',
    'network',
    'doctor',
    '--json',
  );
  expect(stderr).toBe('');
  const found = JSON.parse(stdout) as readonly Finding[];
  const missing = found.filter(({ state }) => state === 'missing');
  expect(status).toBe(missing.length > 0 ? 1 : 0);
  return Object.fromEntries(missing.map((finding) => [finding.name, finding]));
}

const [localHost, remoteHost] = [nodes.hostNamespace(1), nodes.hostNamespace(2)];
const remoteCheck = `node ${nodeAddress(2)}`;
const hook = (name: string) => `{ type filter hook ${name} priority 0; policy accept; }`;

test.each([
  [
    'IP forwarding is disabled',
    localHost,
    'sysctl -wq net.ipv4.ip_forward=0',
    'forwarding',
    'IP forwarding is disabled',
  ],
  [
    'a rule drops packets from other nodes',
    localHost,
    `nft add table inet wall; nft 'add chain inet wall input ${hook('input')}'; nft add rule inet wall input udp dport 4789 drop`,
    'firewall',
    '"udp dport 4789 drop" in chain inet wall input',
  ],
  [
    'the forward chain drops by default',
    localHost,
    `nft add table ip strict; nft 'add chain ip strict forward ${hook('forward').replace('accept', 'drop')}'`,
    'firewall',
    '"policy drop" in chain ip strict forward',
  ],
  ['the MTU is too small', localHost, 'ip link set eth0 mtu 1400', remoteCheck, 'packets of 1500 bytes are dropped'],
])(
  '%s: reports the problem and suggests a command that succeeds',
  async (_description, namespace, command, name, detail) => {
    await nodes.in(namespace, ['sh', '-c', command]);
    const found = (await runDoctor())[name];
    expect(found?.detail).toContain(detail);
    const [fix = ''] = found?.fix?.split(', or ') ?? [];
    expect((await nodes.in(namespace, ['sh', '-c', fix.replace(/^run "(.*)"$/, '$1')])).status).toBe(0);
  },
);

test.each([
  ['only ping is forwarded, as with ufw', 'forward', 'ip protocol tcp drop'],
  ['DNS responses are dropped', 'output', 'udp sport 53 drop'],
])('%s: names the rule and suggests a working fix', async (_description, chain, rule) => {
  await nodes.in(localHost, [
    'nft',
    `add table ip picky; add chain ip picky ${chain} ${hook(chain)}; add rule ip picky ${chain} ${rule}`,
  ]);
  const { firewall } = await runDoctor();
  expect(firewall?.detail).toContain(`"${rule}" in chain ip picky ${chain}`);
  await nodes.in(localHost, ['sh', '-c', firewall?.fix ?? '']);
  expect(await runDoctor()).toEqual({});
});

test('reports that tasks cannot reach a node that their host can reach', async () => {
  await nodes.in(localHost, [
    'nft',
    `add table ip mute; add chain ip mute forward ${hook('forward').replace('accept', 'drop')}`,
  ]);
  const { outbound } = await runDoctor();
  await nodes.in(localHost, ['nft', 'delete table ip mute']);
  expect(outbound?.detail).toContain('but its tasks cannot');
});

test('reports no problems after all fixes are applied', async () => {
  expect(await runDoctor()).toEqual({});
});

test('suggests disabling checksum offload when ping works but TCP does not', async () => {
  // Match the inner packet's protocol field, which follows the UDP, VXLAN and Ethernet headers and 9 bytes of the IP
  // header.
  const rule = 'udp dport 4789 @th,312,8 6 drop';
  await nodes.in(remoteHost, [
    'nft',
    `table inet sums { chain input { type filter hook input priority 0; ${rule}; }; }`,
  ]);
  expect((await runDoctor())[remoteCheck]?.fix).toContain('ethtool -K eth0 tx-checksum-ip-generic off');
  await nodes.in(remoteHost, ['nft', 'delete table inet sums']);
});

test('distinguishes problems on other nodes from local problems', async () => {
  const drop = [`nft 'add chain inet wall input ${hook('input')}'`, 'nft add rule inet wall input udp dport 4789 drop'];
  await nodes.in(remoteHost, ['sh', '-c', ['nft add table inet wall', ...drop].join(';')]);
  await nodes.in(localHost, ['nft', 'flush ruleset; add table ip filter; add chain ip filter ufw-user-input']);
  const found = await runDoctor();
  expect(found[remoteCheck]?.detail).toContain('UDP port 4789 is blocked');
  expect(found[remoteCheck]?.fix).toContain('ufw allow 4789/udp');
  expect(found.rules?.detail).toContain('does not exist');
  expect(found.DNS?.detail).toContain('a query from a task got no response');
});

test('reports no missing nftables features on a kernel that can run the networks', async () => {
  expect(await checkNftFeatures()).toMatchObject({ state: 'ok' });
});
