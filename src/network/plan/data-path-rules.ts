import type { DesiredNetworks } from './desired-state.ts';
import { isIpv4, LINK_PREFIX } from './names.ts';

/** The chain for forwarded packets whose destination is the data path port. */
export const DATA_PATH_FORWARD_CHAIN = 'data_path_forward';

/** The names that Docker Engine gives its bridges. */
const DOCKER_BRIDGES = ['"docker0"', '"docker_gwbridge"', '"br-*"'];

/** A port range above the data path port, the two WireGuard ports, and the VXLAN source ports. */
const MASQUERADE_PORTS = '49408-65535';

type DataPath = Pick<DesiredNetworks, 'dataPath' | 'members' | 'hasFirewall'>;

/** The host rules that protect the data path. */
export interface DataPathRules {
  /** The rules for the raw prerouting chain and the raw output chain. */
  readonly prerouting: readonly string[];
  readonly output: readonly string[];
  readonly chains: ReadonlyArray<readonly [string, readonly string[]]>;
}

/**
 * Returns the rules that restrict who may send VXLAN packets. A node injects any such packet from another node into the
 * network that it names. Neither outside hosts nor containers masqueraded behind a node's address may therefore pass
 * for a node. The rules need the sets `members4` and `members6`.
 *
 * VXLAN packets bypass the host's connection tracking. Otherwise, a container that sent from the data path port would
 * receive the traffic of all networks as replies. If the host has a firewall, which may accept only `new` packets, they
 * are tracked in a separate zone. That adds about 5% to their cost.
 */
export function dataPathRules({ dataPath, members, hasFirewall }: DataPath): DataPathRules {
  // A node without overlay networks does not restrict the data path port.
  if (members.length === 0) return { prerouting: [], output: [], chains: [[DATA_PATH_FORWARD_CHAIN, []]] };
  const { address, port } = dataPath;
  const [ip, nodes] = isIpv4(address) ? ['ip', '@members4'] : ['ip6', '@members6'];
  const dropSpoofed = (destinationMatch = '') =>
    DOCKER_BRIDGES.map((bridge) => `iifname ${bridge} ${destinationMatch}fib saddr . iif oif missing drop`);
  // Assume a firewall on IPv6, because ip6tables-legacy is not checked.
  const isTracked = hasFirewall === true || !isIpv4(address);
  const tracking = isTracked ? `ct zone set ${port}` : 'notrack';
  // Accept only at the data path address, because other nodes block their containers from that address only.
  const toDataPathAddress = `${ip} daddr ${address} `;
  const admitted =
    address === ''
      ? []
      : [...dropSpoofed(toDataPathAddress), `${toDataPathAddress}${ip} saddr ${nodes} ${tracking} accept`];
  // Packets that are bridged within one bridge have no input interface here.
  const fromContainers = [`"${LINK_PREFIX}*"`, ...DOCKER_BRIDGES].map(
    (link) =>
      `meta l4proto udp iifname ${link} oifname != "${LINK_PREFIX}*" ${ip} saddr != ${nodes} jump remap_source_port`,
  );
  return {
    prerouting: ['meta l4proto udp goto udp_prerouting'],
    output: isTracked || address === '' ? [] : [`udp dport ${port} ip saddr ${address} notrack accept`],
    chains: [
      ['udp_prerouting', [`udp dport ${port} goto from_nodes`, `udp sport ${port} jump drop_spoofed`]],
      ['from_nodes', [...admitted, 'fib daddr type { local, broadcast, multicast, anycast } drop']],
      // The reply to a packet with a spoofed node address and this source port would look like VXLAN traffic on that
      // node.
      ['drop_spoofed', dropSpoofed()],
      // Handles packets that other rules translate or route to the port. A NAT chain sees only first packets, so other
      // traffic is unaffected.
      [
        'data_path_input',
        ['type nat hook input priority 100;', `udp dport ${port} jump from_nodes`, `udp dport ${port} drop`],
      ],
      // If a masqueraded container used a data path port as its source, a node's reply would look like VXLAN traffic.
      ['container_egress', ['type nat hook postrouting priority srcnat - 1;', ...fromContainers]],
      [
        'remap_source_port',
        [`${ip} daddr ${nodes}`, `udp sport ${port}-${port + 2}`].map(
          (match) => `meta l4proto udp ${match} masquerade to :${MASQUERADE_PORTS}`,
        ),
      ],
      [
        DATA_PATH_FORWARD_CHAIN,
        [`${ip} daddr ${nodes} jump forward_to_nodes`, `iifname "${LINK_PREFIX}*" ct state new drop`],
      ],
      [
        'forward_to_nodes',
        [
          // Drop replies too, because the client may have chosen that source port.
          `iifname "${LINK_PREFIX}*" drop`,
          'jump drop_spoofed',
          // Nodes may themselves be containers on one bridge. The bridge's name proves nothing, because the host's
          // uplink may have a similar name.
          ...DOCKER_BRIDGES.map(
            (bridge) => `iifname ${bridge} ${ip} saddr != ${nodes} fib daddr . iif oif missing drop`,
          ),
        ],
      ],
    ],
  };
}
