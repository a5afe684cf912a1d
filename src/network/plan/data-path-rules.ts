import type { KnownNetworks } from './desired-state.ts';
import { isIpv4, LINK_PREFIX } from './names.ts';

/** The chain for what the machine is to pass on to the port of networks, wherever. */
export const PASSED_TO_DATA_PATH = 'passed_to_data_path';

/** As a Docker Engine names them. */
const DOCKER_BRIDGES = ['"docker0"', '"br-*"'];

/** Above all that the data path and its two tunnels may have, and from which packets of networks leave. */
const OTHER_PORTS = '49408-65535';

type DataPath = Pick<KnownNetworks, 'dataPath' | 'members' | 'hasFirewall'>;

/** What the machine's chains are to hold for the sake of the data path. */
export interface DataPathRules {
  /** For the raw chains at prerouting and at output. */
  readonly arriving: readonly string[];
  readonly leaving: readonly string[];
  readonly chains: ReadonlyArray<readonly [string, readonly string[]]>;
}

/**
 * Who may send packets of networks. A node puts whatever another node sends to their port into the network that it names, so nobody must pass
 * for a node: no stranger, and none of the containers that leave a node under its address. Needs the sets `members4` and `members6`.
 *
 * These packets are kept apart from the machine's connections: a container that asks a node from their port would get those of all networks for
 * its answers. They are noted, in a zone of their own, only for a firewall, which may let in what is `new` alone: that is a twentieth of their cost.
 */
export function dataPathRules({ dataPath, members, hasFirewall }: DataPath): DataPathRules {
  // Without networks of its own the node has no say in whose packets go to that port.
  if (members.length === 0) return { arriving: [], leaving: [], chains: [[PASSED_TO_DATA_PATH, []]] };
  const { address, port } = dataPath;
  const [ip, nodes] = isIpv4(address) ? ['ip', '@members4'] : ['ip6', '@members6'];
  const forged = (whither = '') =>
    DOCKER_BRIDGES.map((bridge) => `iifname ${bridge} ${whither}fib saddr . iif oif missing drop`);
  // Nobody looks for a firewall in the ip6tables of old.
  const isNoted = hasFirewall === true || !isIpv4(address);
  const apart = isNoted ? `ct zone set ${port}` : 'notrack';
  // At no other address of the machine: other nodes keep their containers from this one alone.
  const toThis = `${ip} daddr ${address} `;
  const admitted = address === '' ? [] : [...forged(toThis), `${toThis}${ip} saddr ${nodes} ${apart} accept`];
  // What a bridge passes on within itself comes from no link here.
  const fromContainers = [`"${LINK_PREFIX}*"`, ...DOCKER_BRIDGES].map(
    (link) =>
      `meta l4proto udp iifname ${link} oifname != "${LINK_PREFIX}*" ${ip} saddr != ${nodes} jump from_other_ports`,
  );
  return {
    arriving: ['meta l4proto udp goto datagrams'],
    leaving: isNoted || address === '' ? [] : [`udp dport ${port} ip saddr ${address} notrack accept`],
    chains: [
      ['datagrams', [`udp dport ${port} goto from_nodes`, `udp sport ${port} jump not_forged`]],
      ['from_nodes', [...admitted, 'fib daddr type { local, broadcast, multicast, anycast } drop']],
      // The answer to one who asks under a node's address, from that port, would pass for a packet of networks there.
      ['not_forged', forged()],
      // What others translate or route to the port. Asked for first packets alone, this chain costs the rest nothing.
      [
        'led_to_data_path',
        ['type nat hook input priority 100;', `udp dport ${port} jump from_nodes`, `udp dport ${port} drop`],
      ],
      // What a node answers to one who left under the machine's address from a port of the data path would pass for a packet of networks.
      ['containers_leaving', ['type nat hook postrouting priority srcnat - 1;', ...fromContainers]],
      [
        'from_other_ports',
        [`${ip} daddr ${nodes}`, `udp sport ${port}-${port + 2}`].map(
          (which) => `meta l4proto udp ${which} masquerade to :${OTHER_PORTS}`,
        ),
      ],
      [
        PASSED_TO_DATA_PATH,
        [`${ip} daddr ${nodes} jump passed_to_nodes`, `iifname "${LINK_PREFIX}*" ct state new drop`],
      ],
      [
        'passed_to_nodes',
        [
          // Answers as well: who asked may have chosen that port.
          `iifname "${LINK_PREFIX}*" drop`,
          'jump not_forged',
          // Nodes may be containers on one bridge themselves. Its name does not tell: the machine's own link may have such a one.
          ...DOCKER_BRIDGES.map(
            (bridge) => `iifname ${bridge} ${ip} saddr != ${nodes} fib daddr . iif oif missing drop`,
          ),
        ],
      ],
    ],
  };
}
