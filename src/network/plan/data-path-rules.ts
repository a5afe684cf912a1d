import type { KnownNetworks } from './known.ts';
import { isIpv4, LINK_PREFIX } from './names.ts';

/** The chain for what the machine is to pass on to the port of networks, wherever. */
export const PASSED_TO_DATA_PATH = 'passed_to_data_path';

/** As a Docker Engine names them. */
const DOCKER_BRIDGES = ['"docker0"', '"br-*"'];

/**
 * Who may send packets of networks. A node puts whatever another node sends to their port into the network that it names, so nobody must pass
 * for a node: no stranger, and none of the containers that leave a node under its address. Needs the sets `members4` and `members6`.
 */
export function dataPathChains({
  dataPath,
  members,
}: Pick<KnownNetworks, 'dataPath' | 'members'>): ReadonlyArray<readonly [string, readonly string[]]> {
  // Without networks of its own the node has no say in whose packets go to that port.
  if (members.length === 0) return [[PASSED_TO_DATA_PATH, []]];
  const { address, port } = dataPath;
  const [ip, nodes] = isIpv4(address) ? ['ip', '@members4'] : ['ip6', '@members6'];
  const forged = DOCKER_BRIDGES.map((bridge) => `iifname ${bridge} fib saddr . iif oif missing drop`);
  const leaves = DOCKER_BRIDGES.map((bridge) => `oifname != ${bridge}`).join(' ');
  return [
    ['data_path', ['type filter hook input priority filter - 1;', `udp dport ${port} goto from_nodes`]],
    // At no other address of the machine: other nodes keep their containers from this one alone.
    [
      'from_nodes',
      [...forged, ...(address === '' ? [] : [`${ip} daddr ${address} ${ip} saddr ${nodes} accept`]), 'drop'],
    ],
    [PASSED_TO_DATA_PATH, [`${ip} daddr ${nodes} jump passed_to_nodes`, `iifname "${LINK_PREFIX}*" ct state new drop`]],
    [
      'passed_to_nodes',
      [
        // Answers as well: who asked may have chosen that port.
        `iifname "${LINK_PREFIX}*" drop`,
        ...forged,
        // Nodes may be containers themselves.
        ...DOCKER_BRIDGES.map((bridge) => `iifname ${bridge} ${leaves} ${ip} saddr != ${nodes} drop`),
      ],
    ],
  ];
}
