import { expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { DesiredNetworks, LocalTunnel } from './desired-state.ts';
import { diffPlan } from './diff.ts';
import { textOf } from './items.ts';
import { planNode } from './plan.ts';
import { tunnelAddress, tunnelNamespace } from './wireguard.ts';

const keyOf = (letter: string) => `${letter.repeat(42)}A=`;
const localTunnel = (slot: 0 | 1, isSending = true): LocalTunnel => ({
  slot,
  publicKey: keyOf(slot === 0 ? 'a' : 'b'),
  keyFile: `/run/key${slot}`,
  isSending,
});
const peers = ['x', 'y'].map(
  (letter, index) => ({ slot: 0, publicKey: keyOf(letter), node: `192.0.2.${index + 2}` }) as const,
);

/** Returns the desired state of a node on one encrypted network. */
const desired = (tunnels: readonly LocalTunnel[], others = peers): DesiredNetworks => ({
  ...demoDesiredState(demoNetwork({ mtu: 1350, peers: others })),
  tunnels,
});
const isSandbox = (name: string) => name.startsWith('r-net-');
const textsOf = (networks: DesiredNetworks, namespace = tunnelNamespace('r')) =>
  planNode(networks).get(namespace)?.map(textOf);
/** Returns the commands that change one state into the other. */
const linesBetween = (before: DesiredNetworks, after: DesiredNetworks) =>
  diffPlan(planNode(after), planNode(before), isSandbox).flatMap((stage) =>
    stage.map((batch) => `${batch.namespace ?? 'machine'}: ${batchLines(batch).join('\n')}`),
  );

test('puts the VXLAN socket of an encrypted network in a namespace that has only tunnels', () => {
  expect(textsOf(desired([localTunnel(0)]))).toMatchInlineSnapshot(`
    [
      "link ruche.69a69a69 wireguard mtu 1420 port 4790",
      "address fd69:a69a:69a6:9a69:a69a:69a6:9a69:a69a/128 dev ruche.69a69a69",
      "peer xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxA= dev ruche.69a69a69 fdc7:1c71:c71c:71c7:1c71:c71c:71c7:1c71 at 192.0.2.2:4790",
      "peer yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyA= dev ruche.69a69a69 fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2 at 192.0.2.3:4790",
      "route 6 fd00::/8 dev ruche.69a69a69",
      "table inet ruche_networks {
      set nodes_demo { type ipv6_addr; elements = { fdc7:1c71:c71c:71c7:1c71:c71c:71c7:1c71, fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2 }; }
      chain from_nodes {
        type filter hook input priority filter;
        udp dport 4789 @th,96,24 4097 ip6 saddr @nodes_demo accept
        drop
      }
    }",
    ]
  `);
  expect(
    textsOf(desired([localTunnel(0)]), 'r-net-demo')?.find((text) => text.includes('vxlan')),
  ).toMatchInlineSnapshot(`"link vx0 vxlan mtu 1350 master br0 id 4097 port 4789 local ::"`);
  const all = diffPlan(planNode(desired([localTunnel(0)])), new Map([['', []]]), isSandbox).flat();
  const lines = all.flatMap((batch) => batchLines(batch).map((line) => `${batch.namespace ?? 'machine'}: ${line}`));
  expect(lines.filter((line) => /vxlan|wireguard/.test(line))).toMatchInlineSnapshot(`
    [
      "machine: i=0; while [ -n "$(ss -lnuH 'sport = :4790')" ]; do i=$((i+1)); [ $i -lt 50 ] || { echo 'UDP port 4790, for encrypted networks, is in use' >&2; exit 1; }; sleep 0.01; done; { ip link add ruche.69a69a69 type wireguard 2> /dev/null || setsid wireguard-go ruche.69a69a69; } && key=$(cat /run/key0) && echo "$key" | wg set ruche.69a69a69 private-key /dev/stdin listen-port 4790 && ip link set ruche.69a69a69 netns r-net-tunnels || exit",
      "r-net-tunnels: link add vx0 netns r-net-demo mtu 1350 type vxlan id 4097 dstport 4789 srcport 49152 49407 local :: nolearning proxy",
    ]
  `);
});

test('has no route out of the tunnel namespace without a key, and no such namespace without encrypted networks', () => {
  expect(textsOf(desired([]))?.filter((text) => !text.startsWith('table'))).toEqual([]);
  expect(planNode(demoDesiredState(demoNetwork())).has(tunnelNamespace('r'))).toBe(false);
});

test('updates only the peers that were added or removed', () => {
  expect(
    linesBetween(desired([localTunnel(0)], peers.slice(0, 1)), desired([localTunnel(0)], peers.slice(1))),
  ).toMatchInlineSnapshot(`
    [
      "r-net-tunnels: set ruche.69a69a69 peer xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxA= remove peer yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyA= endpoint 192.0.2.3:4790 allowed-ips fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2/128 persistent-keepalive 3600",
      "r-net-tunnels: delete element inet ruche_networks nodes_demo { fdc7:1c71:c71c:71c7:1c71:c71c:71c7:1c71 }
    add element inet ruche_networks nodes_demo { fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2 }
    add chain inet ruche_networks by_ruche",
    ]
  `);
});

test('receives on both keys and sends on one during a key rotation', () => {
  const rotating = desired([localTunnel(0, false), localTunnel(1)]);
  expect(textsOf(rotating)?.filter((text) => text.startsWith('route'))).toEqual([
    'route 6 fd00::/8 dev ruche.6db6db6d',
  ]);
  expect(textsOf(rotating)?.filter((text) => text.startsWith('peer'))).toHaveLength(4);
  expect(linesBetween(rotating, desired([localTunnel(1)]))).toEqual(['r-net-tunnels: link delete ruche.69a69a69']);
});

test("ignores a peer that claims this node's key", () => {
  const impostor = { slot: 0, publicKey: localTunnel(0).publicKey, node: '192.0.2.9' } as const;
  expect(textsOf(desired([localTunnel(0)], [impostor]))?.filter((text) => text.startsWith('peer'))).toEqual([]);
});

test('derives the tunnel address from the key', () => {
  expect(tunnelAddress('AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=')).toBe('fd00::');
  expect(tunnelAddress('/////////////////////////////////////////wE=')).toBe('fdff:ffff:ffff:ffff:ffff:ffff:ffff:ffff');
});

test('keeps the tunnel MTU at or above the IPv6 minimum', () => {
  const narrow = { ...demoDesiredState(demoNetwork({ mtu: 1150, peers })), tunnels: [localTunnel(0)] };
  expect(textsOf(narrow)?.[0]).toContain('wireguard mtu 1280 ');
});
