// Applies the records of a hostile node to real kernels. Nodes must not rely on the managers' checks.
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { EndpointRecord, NetworkId, NodeId, NodeInNetwork, ServiceId } from '../../../src/model/index.ts';
import { buildDesiredState } from '../../../src/network/plan/build-desired-state.ts';
import { succeed } from '../../support/command.ts';
import { HOSTS, nodeAddress, PlannedNodes } from '../../support/planned-nodes.ts';

const directory = await mkdtemp(join(tmpdir(), 'ruche-records-'));
const marker = join(directory, 'marker');
const keyFile = (host: number) => join(directory, `key${host}`);
const publicKeys = new Map<number, string>();
const publicKey = (host: number) => publicKeys.get(host) ?? '';

/** The hostile node exists only in the records. */
const HOSTILE = 9;
const nodeId = (host: number) => `node${host}` as NodeId;

function networkRecords(number: number, isEncrypted: boolean, hostile: Partial<NodeInNetwork>): EndpointRecord[] {
  const Network = `${number}xxxxxxxxxxxxxxxxxxxxxxxx` as NetworkId;
  const address = (last: number) => [`10.79.${number}.${last}/24`];
  const settings = { VxlanID: 4097 + number, DataPathPort: 4789, Subnets: address(0), Internal: false, Ingress: false };
  const members = [...HOSTS, HOSTILE].flatMap((host): EndpointRecord[] => {
    const TunnelKeys = [{ Slot: 0, PublicKey: publicKey(host) } as const];
    const node = { ID: nodeId(host), Addresses: address(host), DataPathAddr: nodeAddress(host), TunnelKeys };
    const task = { ID: nodes.task(host), NodeID: nodeId(host), ServiceID: 'web' as ServiceId, Slot: host };
    return [
      { Kind: 'node', Network, ...node, ...(host === HOSTILE && hostile) },
      { Kind: 'task', Network, ...task, Addresses: address(100 + host), Interface: number, IsServing: true },
    ];
  });
  return [
    { Kind: 'network', Network, Name: Network, ...settings, ...(isEncrypted && { Encrypted: true }) },
    ...members,
  ];
}

function desiredState(host: number, hostile: Partial<NodeInNetwork> = {}) {
  const records = [...networkRecords(0, false, hostile), ...networkRecords(1, true, hostile)];
  const tunnels = [{ slot: 0, publicKey: publicKey(host), keyFile: keyFile(host), isSending: true } as const];
  const allocations = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };
  return buildDesiredState(records, { owner: nodes.owner(host), nodeId: nodeId(host), tunnels }, allocations);
}

const nodes: PlannedNodes = new PlannedNodes((host) => desiredState(host));

beforeAll(async () => {
  for (const host of [...HOSTS, HOSTILE]) {
    const secret = await succeed('wg', ['genkey']);
    await writeFile(keyFile(host), secret, { mode: 0o600 });
    publicKeys.set(host, (await succeed('wg', ['pubkey'], { input: secret })).trim());
  }
  await nodes.start();
});
afterAll(async () => {
  await nodes.dispose();
  await rm(directory, { recursive: true, force: true });
});

async function expectHarmless(hostile: Partial<NodeInNetwork>): Promise<void> {
  // The kernel state is read again, so this fails if the plan can never match it.
  expect(await nodes.resync(1, desiredState(1, hostile))).toEqual([]);
  expect(existsSync(marker)).toBe(false);
  expect(await nodes.pings(1, '10.79.0.102')).toBe(true);
  expect(await nodes.pings(1, '10.79.1.102')).toBe(true);
}

test.each([
  ['a command substitution', `$(touch ${marker})`],
  ['a second command for ip', `192.0.2.9 self\nnetns exec ${nodes.hostNamespace(1)} touch ${marker}`],
  ['a second command for nft', '192.0.2.9 }\nflush ruleset\n#'],
  ['a multicast address', '224.0.0.1'],
  ['the unspecified address', '0.0.0.0'],
  ['an address of the other family', '2001:DB8:0::9'],
  ['an IPv4-mapped address', '::ffff:192.0.2.9'],
  ["this node's own address", nodeAddress(1)],
])('keeps working if another node reports %s as its address', async (_, address) => {
  await expectHarmless({ DataPathAddr: address });
  await expectHarmless({ PrivateAddr: address });
});

test('keeps working if another node reports an MTU of zero', () => expectHarmless({ DataPathMTU: 0 }));

test.each([1, 3])('keeps working if another node imitates the tunnel key of host %i', (host) =>
  expectHarmless({ TunnelKeys: [{ Slot: 0, PublicKey: `${publicKey(host).slice(0, 20)}${'b'.repeat(22)}A=` }] }),
);
