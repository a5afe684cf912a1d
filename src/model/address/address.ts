import ipaddr from 'ipaddr.js';

export type Family = 4 | 6;

/** An IP address in numeric form. */
export interface IpAddress {
  readonly family: Family;
  readonly value: bigint;
}

/** A CIDR prefix. `base` is its first address and `length` is the prefix length in bits. */
export interface Prefix {
  readonly family: Family;
  readonly base: bigint;
  readonly length: number;
}

const BITS: Readonly<Record<Family, number>> = { 4: 32, 6: 128 };

// ipaddr.js also accepts octal, hexadecimal and short IPv4 forms, and zones. Go rejects them, and so do these patterns.
const OCTET = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)';
const IPV4 = new RegExp(`^(?:${OCTET}\\.){3}${OCTET}$`);
const IPV4_CIDR = new RegExp(`^(?:${OCTET}\\.){3}${OCTET}/(?:3[0-2]|[12]?\\d)$`);
const IPV6_CHARACTERS = /^[0-9a-f:]{2,41}$/i;
const CIDR = /^([^/]+)\/(0|[1-9]\d{0,2})$/;

/** Parses an IP address as strictly as Go's `net.ParseIP`. Returns `undefined` if it is invalid. */
export function parseAddress(text: string): IpAddress | undefined {
  if (IPV4.test(text)) {
    const value = ipaddr.IPv4.parse(text).octets.reduce((sum, octet) => sum * 256 + octet, 0);
    return { family: 4, value: BigInt(value) };
  }
  // An embedded IPv4 address is parsed separately, because ipaddr.js would read `::1.2.3.4` as `::ffff:1.2.3.4`.
  const tailAt = text.lastIndexOf(':') + 1;
  const embedded = IPV4.test(text.slice(tailAt)) ? parseAddress(text.slice(tailAt)) : undefined;
  const hex = embedded === undefined ? text : `${text.slice(0, tailAt)}0:0`;
  if (!IPV6_CHARACTERS.test(hex) || !ipaddr.IPv6.isValid(hex)) return undefined;
  const value = ipaddr.IPv6.parse(hex).parts.reduce((sum, part) => (sum << 16n) | BigInt(part), 0n);
  return { family: 6, value: value | (embedded?.value ?? 0n) };
}

/**
 * Parses CIDR notation as Go's `net.ParseCIDR` does, and clears the host bits. Returns `undefined` if it is invalid.
 */
export function parsePrefix(text: string): Prefix | undefined {
  const [, host = '', length] = CIDR.exec(text) ?? [];
  const address = parseAddress(host);
  return address && prefixOf(address, Number(length));
}

/** Whether `parsePrefix` accepts the text. It is much faster for IPv4, because agents validate every address. */
export function isCidr(text: string): boolean {
  return IPV4_CIDR.test(text) || parsePrefix(text) !== undefined;
}

/** Returns the prefix of this length that contains the address, or `undefined` if the length is too large. */
export function prefixOf({ family, value }: IpAddress, length: number): Prefix | undefined {
  if (length > BITS[family]) return undefined;
  const hostBits = BigInt(BITS[family] - length);
  return { family, base: (value >> hostBits) << hostBits, length };
}

/** Whether the address is in the prefix. False if either is `undefined`. */
export function prefixContains(prefix: Prefix | undefined, address: IpAddress | undefined): boolean {
  return (
    prefix !== undefined && address?.family === prefix.family && prefixOf(address, prefix.length)?.base === prefix.base
  );
}

/** Returns the number of addresses in a prefix. */
export function prefixSize({ family, length }: Prefix): bigint {
  return 1n << BigInt(BITS[family] - length);
}

/** Whether two prefixes have an address in common. */
export function overlaps(a: Prefix, b: Prefix): boolean {
  return a.family === b.family && a.base < b.base + prefixSize(b) && b.base < a.base + prefixSize(a);
}

export function formatPrefix({ family, base, length }: Prefix): string {
  return `${formatAddress({ family, value: base })}/${length}`;
}

/** Formats IPv4 in dotted decimal and IPv6 as RFC 5952 recommends. */
export function formatAddress({ family, value }: IpAddress): string {
  if (family === 4) return formatIpv4(Number(value));
  const parts = Array.from({ length: 8 }, (_, index) => Number((value >> BigInt(112 - 16 * index)) & 0xffffn));
  return new ipaddr.IPv6(parts).toRFC5952String();
}

/** Avoids ipaddr.js, because the allocator calls this for every address that it assigns. */
export function formatIpv4(value: number): string {
  return `${value >>> 24}.${(value >>> 16) & 255}.${(value >>> 8) & 255}.${value & 255}`;
}

/** Returns the rate limit key of a remote address: the IPv4 address, or the IPv6 /64, which one host controls. */
export function rateLimitKey(address: string): string {
  const parsed = parseAddress(address.replace(/%.*$/, ''));
  if (parsed === undefined) return address;
  // A dual-stack socket reports IPv4 peers in ::ffff:0:0/96.
  const isIpv4 = parsed.family === 4 || parsed.value >> 32n === 0xffffn;
  return isIpv4 ? formatIpv4(Number(parsed.value & 0xffff_ffffn)) : (parsed.value >> 64n).toString(16);
}

/** Whether an address is a loopback address, which is only reachable within one network namespace. */
export function isLoopbackAddress(address: string): boolean {
  return /^(127\.|::1$)/.test(address);
}

/**
 * Whether any of a container's DNS servers is on one of the container's own networks. Such a server is unreachable from
 * the host, so the container must query all of its servers directly. `subnets` may be subnets or the container's
 * addresses in CIDR notation.
 */
export function hasNameServerInSubnets(nameServers: readonly string[], subnets: readonly string[]): boolean {
  return nameServers.some((server) =>
    subnets.some((subnet) => prefixContains(parsePrefix(subnet), parseAddress(server))),
  );
}

/**
 * Returns the configured DNS servers to which the node forwards a container's queries. Loopback servers are excluded,
 * because only the container can reach them. The same applies to a server in one of the container's `subnets`, and the
 * container then queries all of its servers itself, in their order. Returns `undefined` if none are configured, in
 * which case the host's servers are used.
 *
 * @param ownsRoutes Whether the container has NET_ADMIN. It then queries its servers itself, through its VPN if it has one.
 */
export function upstreamNameServers(
  nameServers: readonly string[],
  subnets: readonly string[],
  ownsRoutes = false,
): readonly string[] | undefined {
  if (hasNameServerInSubnets(nameServers, subnets) || (ownsRoutes && nameServers.length > 0)) return [];
  return nameServers.length === 0 ? undefined : nameServers.filter((address) => !isLoopbackAddress(address));
}

/** Whether an address works only in the host's network namespace: loopback, or one with a zone, as in `fe80::1%eth0`. */
export function isHostLocalAddress(address: string): boolean {
  return isLoopbackAddress(address) || address.includes('%');
}
