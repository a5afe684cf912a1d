import { formatAddress, MTU_LIMITS, tunnelKeyPrefix } from '../../model/index.ts';
import type { DesiredNetwork, DesiredNetworks, LocalTunnel, TunnelPeer } from './desired-state.ts';
import type { Item, Peer } from './items.ts';
import { LINK_PREFIX } from './names.ts';
import type { NftSet, RuleSet } from './rules.ts';

/** The overhead per encrypted packet: 70 bytes for VXLAN over IPv6 and 80 bytes for WireGuard over IPv6. */
export const TUNNEL_OVERHEAD = 150;
/** The overhead per packet of VXLAN over IPv6, in bytes. */
export const VXLAN6_OVERHEAD = 70;

/** The range that contains all tunnel addresses. */
const TUNNEL_ADDRESSES = 'fd00::/8';

/**
 * Returns the name of the namespace that holds the VXLAN sockets of encrypted networks. Its only links are WireGuard
 * devices, so traffic cannot leave unencrypted. If a tunnel is missing, there is no route at all.
 *
 *   network sandbox ── vx0 ┐
 *   network sandbox ── vx0 ┴─ tunnel namespace ── WireGuard ── host ── other nodes
 */
export function tunnelNamespace(owner: string): string {
  return `${owner}-net-tunnels`;
}

export function isEncrypted({ peers }: Pick<DesiredNetwork, 'peers'>): boolean {
  return peers !== undefined;
}

/** Returns this node's WireGuard devices, with a peer for each node that shares an encrypted network with it. */
export function tunnelItems({ dataPath, networks, tunnels = [] }: DesiredNetworks): readonly Item[] {
  const encrypted = networks.filter(isEncrypted);
  // The kernel removes IPv6 addresses from a device whose MTU is below the IPv6 minimum.
  const mtu = Math.max(MTU_LIMITS.minIpv6, ...encrypted.map((network) => network.mtu + VXLAN6_OVERHEAD));
  // WireGuard assigns an address to one peer only, so a plan with two peers for one address could never be applied.
  const localKeys = new Set(tunnels.map(({ publicKey }) => tunnelKeyPrefix(publicKey)));
  const allPeers = encrypted.flatMap((network) => network.peers ?? []);
  const peers = new Map(allPeers.map((peer) => [tunnelKeyPrefix(peer.publicKey), peer]));
  const others = [...peers.values()].filter(({ publicKey }) => !localKeys.has(tunnelKeyPrefix(publicKey)));
  return [
    ...tunnels.flatMap((tunnel): readonly Item[] => {
      const { publicKey, keyFile } = tunnel;
      const name = tunnelDeviceName(tunnel);
      const port = tunnelPort(tunnel, dataPath.port);
      return [
        { kind: 'link', type: 'wireguard', name, mtu, port, keyFile },
        { kind: 'address', device: name, address: `${tunnelAddress(publicKey)}/128` },
        ...others.map((peer) => peerItem(name, peer, tunnelPort(peer, dataPath.port))),
      ];
    }),
    ...tunnels
      .filter(({ isSending }) => isSending)
      .map((tunnel): Item => ({ kind: 'route', family: 6, to: TUNNEL_ADDRESSES, device: tunnelDeviceName(tunnel) })),
    { kind: 'rules', family: 'inet', rules: admissionRules({ dataPath, networks: encrypted }) },
  ];
}

/**
 * Derives a tunnel address from the first 15 bytes of a public key. A node therefore gets a new address with each key,
 * and is reachable at both addresses during a key rotation.
 */
export function tunnelAddress(publicKey: string): string {
  return formatAddress({ family: 6, value: BigInt(`0xfd${keyPrefixHex(publicKey, 15)}`) });
}

/** The name is derived from the key, because wireguard-go keeps all of a host's control sockets in one directory. */
function tunnelDeviceName({ publicKey }: LocalTunnel): string {
  return `${LINK_PREFIX}${keyPrefixHex(publicKey, 4)}`;
}

/** Returns the first bytes of a key in hexadecimal. */
function keyPrefixHex(publicKey: string, bytes: number): string {
  const text = atob(publicKey).slice(0, bytes);
  return Array.from(text, (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('');
}

function tunnelPort({ slot }: Pick<LocalTunnel, 'slot'>, dataPathPort: number): number {
  return dataPathPort + 1 + slot;
}

function peerItem(device: string, { publicKey, node }: TunnelPeer, port: number): Peer {
  const endpoint = node.includes(':') ? `[${node}]:${port}` : `${node}:${port}`;
  return { kind: 'peer', device, publicKey, address: tunnelAddress(publicKey), endpoint };
}

/** Returns rules that accept a network's VXLAN packets only from its nodes, and drop everything else. */
function admissionRules({ dataPath, networks }: Pick<DesiredNetworks, 'dataPath' | 'networks'>): RuleSet {
  const sets = networks.map(({ id, peers = [] }): readonly [string, NftSet] => [
    `nodes_${id}`,
    { kind: 'set', type: 'ipv6_addr', elements: peers.map(({ publicKey }) => tunnelAddress(publicKey)) },
  ]);
  // The VXLAN ID follows the 8-byte UDP header and 4 bytes of flags.
  const rules = networks.map(
    ({ id, vxlanId }) => `udp dport ${dataPath.port} @th,96,24 ${vxlanId} ip6 saddr @nodes_${id} accept`,
  );
  return {
    family: 'inet',
    sets: new Map(sets),
    chains: new Map([['from_nodes', ['type filter hook input priority filter;', ...rules, 'drop']]]),
  };
}
