import { LINK_PREFIX } from './names.ts';
import { hostAddressFor, NAME_SERVER } from './uplink.ts';

type Chains = ReadonlyArray<readonly [string, readonly string[]]>;

/** The conntrack mark bit for a connection whose replies would leave through the wrong link. */
const PINNED_MARK = '0x8000000';
export const IS_PINNED = `ct mark & ${PINNED_MARK} != 0`;

/** The further bit for a connection that the HTTP proxy has opened from the address of its client. */
const PROXIED_MARK = '0x10000000';
const PINNED_AND_PROXIED = '0x18000000';

/** The IPv4 dummy address (RFC 7600). No network uses it, so it follows the host's default route. */
const DUMMY_ADDRESS = '192.0.0.8';

const TCP_IP_HEADER_BYTES = 40;

/** These priorities enclose the route lookup, so that no other firewall sees the substitute address. */
const BEFORE_ROUTING = 2_000;
const AFTER_ROUTING = -2_000;

/**
 * Returns the host's chains for outside clients whose addresses are in the subnet of a cluster network. The host has a
 * route into that network only if none of its own routes overlaps it, so these clients are behind the default route.
 *
 * The same chains deliver the replies to a connection that the HTTP proxy has opened from its client's address. They route those as if
 * they were addressed to the host, which would otherwise forward them to the client.
 *
 * @param proxyLink The link to the ingress network, if the cluster has HTTP proxies.
 */
export function hostReplyChains(proxyLink?: string): Chains {
  const match = `fib saddr oifname "${LINK_PREFIX}*" iifname != "${LINK_PREFIX}*" iifname != "lo" fib daddr type local`;
  if (proxyLink === undefined) return replyChains(`meta nfproto ipv4 ${match}`, DUMMY_ADDRESS);
  const isProxied = `meta nfproto ipv4 meta l4proto tcp oifname "${proxyLink}" fib saddr type != local`;
  const pin = `${isProxied} ct mark set ct mark | ${PINNED_AND_PROXIED}`;
  return [
    ...replyChains(`meta nfproto ipv4 ${match}`, DUMMY_ADDRESS, [`ct mark & ${PROXIED_MARK} != 0 goto to_proxy`]),
    ['pin_proxied', ['type nat hook output priority -150;', pin]],
    ['to_proxy', [`ct direction reply ip daddr set ${hostAddressFor(true)}`]],
  ];
}

/** The link through which a task receives the connections to its published ports. */
export interface PublishedLink {
  readonly device: string;
  readonly mtu: number;
  /** The MAC address of the sandbox, which sends these connections. */
  readonly gatewayMac: string;
}

/**
 * Returns a task's chains for clients that it would reply to through another link, such as that of a second network or a
 * VPN. The task's route to the DNS server leads back to the node.
 */
export function taskReplyChains({ device, mtu, gatewayMac }: PublishedLink): Chains {
  const match = `meta nfproto ipv4 iifname "${device}" ether saddr ${gatewayMac} fib saddr . iif oif missing`;
  return [
    // The socket sizes its segments for the other link, whose MTU may be larger.
    ...replyChains(match, NAME_SERVER, [`tcp flags syn tcp option maxseg size set ${mtu - TCP_IP_HEADER_BYTES}`]),
    // Most UDP servers take their source address from the route to the client, so they must see a different client.
    ['pinned_udp', ['type nat hook input priority 100;', `${IS_PINNED} meta l4proto udp snat ip to ${NAME_SERVER}`]],
  ];
}

/**
 * Returns the chains that route the matching connections as if their client had the address `substitute`. They replace
 * the client's address just before each route lookup and restore it just afterward. Requests are treated like replies,
 * so that they pass the reverse path filter.
 */
function replyChains(match: string, substitute: string, extraRules: readonly string[] = []): Chains {
  const hook = (type: string, name: string, priority: number, rule: string) =>
    [`pinned_${name}`, [`type ${type} hook ${name} priority ${priority};`, rule]] as const;
  const setClient = (address: string) => [
    `ct direction original ip saddr set ${address}`,
    `ct direction reply ip daddr set ${address}`,
  ];
  return [
    // A NAT chain sees only the first packet of each connection. This one runs before any translation.
    ['pin_connections', ['type nat hook prerouting priority -150;', `${match} ct mark set ct mark | ${PINNED_MARK}`]],
    hook('filter', 'prerouting', BEFORE_ROUTING, `${IS_PINNED} goto replace_client`),
    hook('route', 'output', BEFORE_ROUTING, `${IS_PINNED} goto replace_client`),
    ...['input', 'forward', 'postrouting'].map((name) =>
      hook('filter', name, AFTER_ROUTING, `${IS_PINNED} goto restore_client`),
    ),
    ['replace_client', [...extraRules, ...setClient(substitute)]],
    ['restore_client', setClient('ct original ip saddr')],
  ];
}
