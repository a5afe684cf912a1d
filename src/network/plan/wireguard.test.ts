import { expect, test } from 'vitest';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import type { KnownNetworks, OwnTunnel } from './desired-state.ts';
import { differences } from './diff.ts';
import { textOf } from './items.ts';
import { planNode } from './plan.ts';
import { tunnelAddress, tunnelsOf } from './wireguard.ts';

const keyOf = (letter: string) => `${letter.repeat(42)}A=`;
const own = (slot: 0 | 1, isSending = true): OwnTunnel => ({
  slot,
  publicKey: keyOf(slot === 0 ? 'a' : 'b'),
  keyFile: `/run/key${slot}`,
  isSending,
});
const peers = ['x', 'y'].map(
  (letter, at) => ({ slot: 0, publicKey: keyOf(letter), node: `192.0.2.${at + 2}` }) as const,
);

/** What a node knows that is in one encrypted network. */
const known = (tunnels: readonly OwnTunnel[], others = peers): KnownNetworks => ({
  ...knownNetworks(demoNetwork({ mtu: 1350, peers: others })),
  tunnels,
});
const isSandbox = (name: string) => name.startsWith('r-net-');
const textsOf = (networks: KnownNetworks, namespace = tunnelsOf('r')) => planNode(networks).get(namespace)?.map(textOf);
/** What is done where one is known, and then the other. */
const linesBetween = (before: KnownNetworks, after: KnownNetworks) =>
  differences(planNode(after), planNode(before), isSandbox).flatMap((stage) =>
    stage.map(({ namespace = 'machine', text }) => `${namespace}: ${text.trimEnd()}`),
  );

test('an encrypted network sends and receives where there is nothing but tunnels', () => {
  expect(textsOf(known([own(0)]))).toMatchInlineSnapshot(`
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
  expect(textsOf(known([own(0)]), 'r-net-demo')?.find((text) => text.includes('vxlan'))).toMatchInlineSnapshot(
    `"link vx0 vxlan mtu 1350 master br0 id 4097 port 4789 local ::"`,
  );
  const all = differences(planNode(known([own(0)])), new Map([['', []]]), isSandbox).flat();
  expect(all.filter(({ text }) => /vxlan|wireguard/.test(text))).toMatchInlineSnapshot(`
    [
      {
        "namespace": "r-net-tunnels",
        "program": "ip",
        "text": "link add vx0 netns r-net-demo mtu 1350 type vxlan id 4097 dstport 4789 srcport 49152 49407 local :: nolearning proxy
    ",
      },
      {
        "program": "sh",
        "text": "i=0; while [ -n "$(ss -lnuH 'sport = :4790')" ]; do i=$((i+1)); [ $i -lt 50 ] || { echo 'UDP port 4790, for encrypted networks, is in use' >&2; exit 1; }; sleep 0.01; done; { ip link add ruche.69a69a69 type wireguard 2> /dev/null || setsid wireguard-go ruche.69a69a69; } && wg set ruche.69a69a69 private-key /run/key0 listen-port 4790 && ip link set ruche.69a69a69 netns r-net-tunnels || exit
    ",
      },
    ]
  `);
});

test('without a key there is no way out of it, and no other way either', () => {
  expect(textsOf(known([]))?.filter((text) => !text.startsWith('table'))).toEqual([]);
  expect(planNode(knownNetworks(demoNetwork())).has(tunnelsOf('r'))).toBe(false);
});

test('of many nodes only those that come or go are work', () => {
  expect(linesBetween(known([own(0)], peers.slice(0, 1)), known([own(0)], peers.slice(1)))).toMatchInlineSnapshot(`
    [
      "r-net-tunnels: wg set ruche.69a69a69 peer xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxA= remove peer yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyA= endpoint 192.0.2.3:4790 allowed-ips fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2/128 persistent-keepalive 3600 || exit",
      "r-net-tunnels: delete element inet ruche_networks nodes_demo { fdc7:1c71:c71c:71c7:1c71:c71c:71c7:1c71 }
    add element inet ruche_networks nodes_demo { fdcb:2cb2:cb2c:b2cb:2cb2:cb2c:b2cb:2cb2 }
    add chain inet ruche_networks by_ruche",
    ]
  `);
});

test('a node that changes its key takes packets by both, and sends by one', () => {
  const between = known([own(0, false), own(1)]);
  expect(textsOf(between)?.filter((text) => text.startsWith('route'))).toEqual(['route 6 fd00::/8 dev ruche.6db6db6d']);
  expect(textsOf(between)?.filter((text) => text.startsWith('peer'))).toHaveLength(4);
  expect(linesBetween(between, known([own(1)]))).toEqual(['r-net-tunnels: link delete ruche.69a69a69']);
});

test('who tells a key of ours as its own is no peer', () => {
  const liar = { slot: 0, publicKey: own(0).publicKey, node: '192.0.2.9' } as const;
  expect(textsOf(known([own(0)], [liar]))?.filter((text) => text.startsWith('peer'))).toEqual([]);
});

test('an address follows from its key', () => {
  expect(tunnelAddress('AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=')).toBe('fd00::');
  expect(tunnelAddress('/////////////////////////////////////////wE=')).toBe('fdff:ffff:ffff:ffff:ffff:ffff:ffff:ffff');
});

test('the tunnel of a narrow network is as wide as its addresses need', () => {
  const narrow = { ...knownNetworks(demoNetwork({ mtu: 1150, peers })), tunnels: [own(0)] };
  expect(textsOf(narrow)?.[0]).toContain('wireguard mtu 1280 ');
});
