import { type ChildProcess, spawn } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { examineRuleKinds, type Finding } from '../../../src/diagnostics/index.ts';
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
    backends: HOSTS.map((other) => taskAddresses(subnets, other)),
    balance: 'random',
    keepsClient: true,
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
let names: ChildProcess;

beforeAll(async () => {
  await nodes.begin();
  await nodes.serve();
  // Answers whatever it is asked.
  const listener = 'UDP4-RECVFROM:10053,bind=169.254.255.53,fork';
  const args = [`--net=/run/netns/${nodes.machine(1)}`, 'socat', listener, 'EXEC:cat'];
  names = spawn('nsenter', args, { stdio: 'ignore' });
});
afterAll(async () => {
  names?.kill('SIGKILL');
  await nodes.end();
});

/** What the doctor finds amiss on host 1, by name. */
async function amiss(): Promise<Readonly<Record<string, Finding>>> {
  const { status, stdout, stderr } = await nodes.onMachine(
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

const [near, far] = [nodes.machine(1), nodes.machine(2)];
const other = `node ${nodeAddress(2)}`;
const hook = (name: string) => `{ type filter hook ${name} priority 0; policy accept; }`;

test.each([
  ['forwarding is off', near, 'sysctl -wq net.ipv4.ip_forward=0', 'forwarding', 'passes no packets on'],
  [
    'a rule drops packets of other nodes',
    near,
    `nft add table inet wall; nft 'add chain inet wall input ${hook('input')}'; nft add rule inet wall input udp dport 4789 drop`,
    'firewall',
    'udp dport 4789 drop (inet wall input)',
  ],
  [
    'what no rule allows is not forwarded',
    near,
    `nft add table ip strict; nft 'add chain ip strict forward ${hook('forward').replace('accept', 'drop')}'`,
    'firewall',
    'policy drop (ip strict forward)',
  ],
  ['packets are too large', near, 'ip link set eth0 mtu 1400', other, 'packets of 1500 bytes do not arrive'],
])('%s: it says so, and what it says mends it', async (_what, namespace, command, name, detail) => {
  await nodes.in(namespace, ['sh', '-c', command]);
  const found = (await amiss())[name];
  expect(found?.detail).toContain(detail);
  const [mend = ''] = found?.mend?.split(', or ') ?? [];
  expect((await nodes.in(namespace, ['sh', '-c', mend])).status).toBe(0);
});

test.each([
  ['echoes alone are forwarded, as ufw lets them', 'forward', 'ip protocol tcp drop'],
  ['answers of the name server may not leave', 'output', 'udp sport 53 drop'],
])('%s: it names the rule, and what it says mends it', async (_what, chain, rule) => {
  await nodes.in(near, [
    'nft',
    `add table ip picky; add chain ip picky ${chain} ${hook(chain)}; add rule ip picky ${chain} ${rule}`,
  ]);
  const { firewall } = await amiss();
  expect(firewall?.detail).toContain(`${rule} (ip picky ${chain})`);
  await nodes.in(near, ['sh', '-c', firewall?.mend ?? '']);
  expect(await amiss()).toEqual({});
});

test('finds nothing where all is well, or was mended', async () => {
  expect(await amiss()).toEqual({});
});

test('where echoes pass and TCP does not, it names the offload that does that', async () => {
  // The protocol of the packet within: behind UDP, VXLAN, Ethernet and nine bytes of IP.
  const rule = 'udp dport 4789 @th,312,8 6 drop';
  await nodes.in(far, ['nft', `table inet sums { chain input { type filter hook input priority 0; ${rule}; }; }`]);
  expect((await amiss())[other]?.mend).toContain('ethtool -K eth0 tx-checksum-ip-generic off');
  await nodes.in(far, ['nft', 'delete table inet sums']);
});

test('tells what is amiss elsewhere from what is amiss here', async () => {
  const drop = [`nft 'add chain inet wall input ${hook('input')}'`, 'nft add rule inet wall input udp dport 4789 drop'];
  await nodes.in(far, ['sh', '-c', ['nft add table inet wall', ...drop].join(';')]);
  await nodes.in(near, ['nft', 'flush ruleset; add table ip filter; add chain ip filter ufw-user-input']);
  const found = await amiss();
  expect(found[other]?.detail).toContain('UDP port 4789 is blocked on the way');
  expect(found[other]?.mend).toContain('ufw allow 4789/udp');
  expect(found.rules?.detail).toContain('there is no table');
  expect(found.names?.detail).toContain('a question of a task is not answered');
});

test('a kernel that holds networks is found to lack nothing', async () => {
  expect(await examineRuleKinds()).toMatchObject({ state: 'ok' });
});
