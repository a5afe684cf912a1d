import { formatAddress, MTUS } from '../../model/index.ts';
import type { Item, Peer } from './items.ts';
import type { KnownNetwork, KnownNetworks, OwnTunnel, TunnelPeer } from './desired-state.ts';
import { LINK_PREFIX } from './names.ts';
import type { NftSet, RuleSet } from './rules.ts';

/** What an encrypted packet has more than one of a task: 70 bytes of VXLAN over IPv6, and 80 of WireGuard over IPv6. */
export const TUNNEL_OVERHEAD = 150;
/** Of VXLAN over IPv6. */
export const VXLAN6_OVERHEAD = 70;

/** All that tunnels lead to. */
const TUNNEL_ADDRESSES = 'fd00::/8';

/**
 * The namespace in which the VXLAN devices of encrypted networks send and receive. Nothing but tunnels leads out of it or into it, so that no
 * rule is needed to keep anything from going in the clear: where a tunnel is missing there is no way at all.
 *
 *   sandbox of a network ── vx0 ┐
 *   sandbox of a network ── vx0 ┴─ the tunnels' namespace ── WireGuard ── the machine ── other nodes
 */
export function tunnelsOf(owner: string): string {
  return `${owner}-net-tunnels`;
}

export function isEncrypted({ peers }: Pick<KnownNetwork, 'peers'>): boolean {
  return peers !== undefined;
}

/** What it holds: this node's ends, and the nodes that share an encrypted network with it. */
export function tunnelItems({ dataPath, networks, tunnels = [] }: KnownNetworks): readonly Item[] {
  const encrypted = networks.filter(isEncrypted);
  // Its addresses are of IPv6, which a narrower device loses.
  const mtu = Math.max(MTUS.least6, ...encrypted.map((network) => network.mtu + VXLAN6_OVERHEAD));
  const own = new Set(tunnels.map(({ publicKey }) => publicKey));
  const peers = new Map(encrypted.flatMap((network) => network.peers ?? []).map((peer) => [peer.publicKey, peer]));
  const others = [...peers.values()].filter(({ publicKey }) => !own.has(publicKey));
  return [
    ...tunnels.flatMap((tunnel): readonly Item[] => {
      const { publicKey, keyFile } = tunnel;
      const name = deviceOf(tunnel);
      const port = portOf(tunnel, dataPath.port);
      return [
        { kind: 'link', type: 'wireguard', name, mtu, port, keyFile },
        { kind: 'address', device: name, address: `${tunnelAddress(publicKey)}/128` },
        ...others.map((peer) => peerItem(name, peer, portOf(peer, dataPath.port))),
      ];
    }),
    ...tunnels
      .filter(({ isSending }) => isSending)
      .map((tunnel): Item => ({ kind: 'route', family: 6, to: TUNNEL_ADDRESSES, device: deviceOf(tunnel) })),
    { kind: 'rules', family: 'inet', rules: admission({ dataPath, networks: encrypted }) },
  ];
}

/**
 * The address behind a key, which everybody can tell from it: its first 15 bytes. So a node with a new key has a new address as well, and is
 * reached by both while the others learn of it.
 */
export function tunnelAddress(publicKey: string): string {
  return formatAddress({ family: 6, value: BigInt(`0xfd${beginning(publicKey, 15)}`) });
}

/** Daemons of one machine have them in one directory, whatever their namespaces. */
function deviceOf({ publicKey }: OwnTunnel): string {
  return `${LINK_PREFIX}${beginning(publicKey, 4)}`;
}

/** Its first bytes, in hex. */
function beginning(publicKey: string, bytes: number): string {
  const text = atob(publicKey).slice(0, bytes);
  return Array.from(text, (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('');
}

function portOf({ slot }: Pick<OwnTunnel, 'slot'>, dataPathPort: number): number {
  return dataPathPort + 1 + slot;
}

function peerItem(device: string, { publicKey, node }: TunnelPeer, port: number): Peer {
  const endpoint = node.includes(':') ? `[${node}]:${port}` : `${node}:${port}`;
  return { kind: 'peer', device, publicKey, address: tunnelAddress(publicKey), endpoint };
}

/** Into each network come packets of the nodes that are in it, and nothing else comes in at all. */
function admission({ dataPath, networks }: Pick<KnownNetworks, 'dataPath' | 'networks'>): RuleSet {
  const sets = networks.map(({ id, peers = [] }): readonly [string, NftSet] => [
    `nodes_${id}`,
    { kind: 'set', type: 'ipv6_addr', elements: peers.map(({ publicKey }) => tunnelAddress(publicKey)) },
  ]);
  // Behind the eight bytes of UDP and four of flags stands the id of the network.
  const rules = networks.map(
    ({ id, vxlanId }) => `udp dport ${dataPath.port} @th,96,24 ${vxlanId} ip6 saddr @nodes_${id} accept`,
  );
  return {
    family: 'inet',
    sets: new Map(sets),
    chains: new Map([['from_nodes', ['type filter hook input priority filter;', ...rules, 'drop']]]),
  };
}
