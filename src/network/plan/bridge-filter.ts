import { macOf, parseAddress } from '../../model/index.ts';
import type { KnownNetwork, LocalTask } from './desired-state.ts';
import { bare, isIpv4, PORT_PREFIX, portOf } from './names.ts';
import { busy, type RuleSet } from './rules.ts';
import { NAME_SERVER } from './uplink.ts';

/**
 * What a sandbox's bridge takes from its tasks: nothing under an address or MAC that is not the task's own, whatever it is allowed to do in its
 * own namespace. In the network of published ports tasks have no business with each other either, but answer the nodes.
 */
export function frameRules({ tasks, remote, published }: KnownNetwork): RuleSet {
  const isApart = published !== undefined;
  const nodes = remote.filter(({ gateway }) => gateway === undefined).flatMap(({ addresses }) => addresses);
  return {
    family: 'bridge',
    sets: new Map([
      [
        'tasks',
        busy({
          kind: 'map',
          type: 'ifname : verdict',
          elements: tasks.map(({ id }) => `"${portOf(id)}" : goto ${chainOf(id)}`),
        }),
      ],
      ...(isApart
        ? [['nodes', { kind: 'set', type: 'ipv4_addr', elements: nodes.filter(isIpv4).map(bare) }] as const]
        : []),
    ]),
    chains: new Map([
      [
        'from_tasks',
        [
          'type filter hook prerouting priority -300;',
          'iifname "vx0" accept',
          'iifname vmap @tasks',
          // A port of which nothing is known yet.
          `iifname "${PORT_PREFIX}*" drop`,
        ],
      ],
      ...(isApart ? [['between_ports', toNodesAlone] as const] : []),
      ...tasks.map((task) => [chainOf(task.id), ownAlone(task)] as const),
    ]),
  };
}

const toNodesAlone = [
  'type filter hook forward priority 0; policy drop;',
  'oifname "vx0" ip daddr @nodes accept',
  // The device to the other nodes itself answers who has an address.
  'ether type arp accept',
];

function chainOf(task: string): string {
  return `from_${task}`;
}

/** A tenth of what a processor answers, and half of what may wait at once: a task that floods the node's name server leaves the others their part. */
export const QUESTIONS = 'limit rate over 5000/second burst 250 packets';

function ownAlone({ addresses }: LocalTask): readonly string[] {
  const mac = macOf(addresses);
  const own4 = addresses.filter(isIpv4).map(bare).join(', ');
  const own6 = addresses.filter((address) => !isIpv4(address)).map(bare);
  return [
    `ether saddr != ${mac} drop`,
    // Nearly all frames end here.
    ...(own4 === '' ? [] : [`ip saddr { ${own4} } ip daddr != ${NAME_SERVER} accept`]),
    `ip daddr ${NAME_SERVER} ${QUESTIONS} drop`,
    ...(own4 === '' ? [] : [`ip saddr { ${own4} } accept`, `arp saddr ip { ${own4} } accept`]),
    ...(own6.length === 0 ? [] : ownAlone6([linkLocalOf(mac), ...own6])),
    'drop',
  ];
}

/** Neighbours are told by a message's content who has an address, and by that of a router where everything else is. */
function ownAlone6(own: readonly string[]): readonly string[] {
  const targets = own.map((address) => `0x${(parseAddress(address)?.value ?? 0n).toString(16)}`).join(', ');
  return [
    'icmpv6 type { nd-router-advert, nd-redirect } drop',
    `icmpv6 type nd-neighbor-advert @th,64,128 != { ${targets} } drop`,
    `ip6 saddr { ${own.join(', ')} } accept`,
  ];
}

/** The address that the kernel gives to every device, made of its MAC. */
function linkLocalOf(mac: string): string {
  const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0] = mac.split(':').map((byte) => Number.parseInt(byte, 16));
  const groups = [((a ^ 2) << 8) | b, (c << 8) | 0xff, 0xfe00 | d, (e << 8) | f];
  return `fe80::${groups.map((group) => group.toString(16)).join(':')}`;
}
