import { formatPrefix, type NodeRange, type Prefix, parseAddress, parsePrefix } from '../../model/index.ts';

import { isIpv4, LINK_PREFIX, subnetContains } from '../plan/names.ts';

/** The maximum number of ranges that a node reports. The narrowest ranges are dropped first. */
export const MAX_RANGES = 128;

/** Routes with a shorter prefix count as default routes, which VPNs split into two or four parts. */
const MIN_PREFIX_LENGTH = 3;

/** Ranges that every host has and that a cluster would never choose for a network. */
const ignored = ['127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/4', '::1/128', 'fe80::/10', 'ff00::/8'].flatMap(
  (text) => parsePrefix(text) ?? [],
);

/** The raw network configuration of a host. */
export interface HostNetwork {
  /** The addresses of the host's interfaces. */
  readonly addresses: ReadonlyArray<{ readonly name: string; readonly address: string }>;
  /** `/proc/net/route` */
  readonly routes4: string;
  /** `/proc/net/ipv6_route` */
  readonly routes6: string;
}

/** Returns a host's addresses and the ranges that it has specific routes to, widest first. */
export function parseRanges({ addresses, routes4, routes6 }: HostNetwork): readonly NodeRange[] {
  const ranges = new Map<string, NodeRange & { readonly length: number }>();
  const add = (prefix: Prefix | undefined, Kind: NodeRange['Kind'], Interface: string) => {
    if (
      prefix === undefined ||
      prefix.length < MIN_PREFIX_LENGTH ||
      isLoopbackOrManaged(Interface) ||
      isIgnored(prefix)
    )
      return;
    const text = formatPrefix(prefix);
    if (!ranges.has(text)) ranges.set(text, { Prefix: text, Kind, Interface, length: prefix.length });
  };
  for (const line of lines(routes4).slice(1)) {
    const [name = '', destination = '', , , , , , mask = ''] = line.split(/\s+/);
    add(prefix4(destination, mask), 'route', name);
  }
  for (const line of lines(routes6)) {
    const fields = line.trim().split(/\s+/);
    add(prefix6(fields[0] ?? '', fields[1] ?? ''), 'route', fields.at(-1) ?? '');
  }
  for (const { name, address } of addresses) {
    const parsed = parseAddress(address);
    if (parsed !== undefined)
      add({ family: parsed.family, base: parsed.value, length: parsed.family === 4 ? 32 : 128 }, 'address', name);
  }
  return [...ranges.values()]
    .sort((a, b) => a.length - b.length || (a.Prefix < b.Prefix ? -1 : 1))
    .slice(0, MAX_RANGES)
    .map(({ length: _, ...range }) => range);
}

/**
 * Returns the address that NAT maps to an advertised IPv4 address: the first address of the interface that leads there.
 * Returns `undefined` if the host has the advertised address itself, or has no route to it.
 */
export function findPrivateAddress(advertised: string, { addresses, routes4 }: HostNetwork): string | undefined {
  if (advertised.startsWith('127.') || addresses.some(({ address }) => address === advertised)) return undefined;
  const routes = lines(routes4).flatMap((line) => {
    const [name = '', destination = '', , , , , metric, mask = ''] = line.split(/\s+/);
    const prefix = prefix4(destination, mask);
    const isMatch =
      prefix !== undefined && !isLoopbackOrManaged(name) && subnetContains(formatPrefix(prefix), advertised);
    return isMatch ? { name, length: prefix.length, metric: Number(metric) } : [];
  });
  const [best] = routes.sort((a, b) => b.length - a.length || a.metric - b.metric);
  return addresses.find(({ name, address }) => name === best?.name && isIpv4(address))?.address;
}

/**
 * Returns the links through which container traffic leaves the host: those with an IPv4 default route, and the one with
 * the data path address. Names that are unsafe to pass to a shell are omitted.
 */
export function findExternalLinks(dataPathAddress: string, { addresses, routes4 }: HostNetwork): readonly string[] {
  const withDefaultRoute = lines(routes4).flatMap((line) => {
    const [name = '', destination = '', , , , , , mask = ''] = line.split(/\s+/);
    const prefix = prefix4(destination, mask);
    return prefix !== undefined && prefix.length < MIN_PREFIX_LENGTH ? name : [];
  });
  // An address can have a label, such as `eth0:1`.
  const withAddress = addresses.flatMap(({ name, address }) =>
    address === dataPathAddress ? name.replace(/:.*/, '') : [],
  );
  return [...new Set([...withDefaultRoute, ...withAddress])].filter(isHostLink).sort();
}

/** Whether a link belongs to the host instead of Ruche, is not loopback, and has a name that is safe in nft and a shell. */
export function isHostLink(name: string): boolean {
  return !isLoopbackOrManaged(name) && /^[\w.@-]+$/.test(name);
}

function lines(text: string): readonly string[] {
  return text.split('\n').filter((line) => line !== '');
}

function isLoopbackOrManaged(link: string): boolean {
  return link === 'lo' || link.startsWith(LINK_PREFIX);
}

function isIgnored({ family, base, length }: Prefix): boolean {
  return ignored.some((range) => {
    const hostBits = BigInt((family === 4 ? 32 : 128) - range.length);
    return range.family === family && length >= range.length && base >> hostBits === range.base >> hostBits;
  });
}

/** Parses an IPv4 prefix from little-endian hexadecimal fields. */
function prefix4(destination: string, mask: string): Prefix | undefined {
  if (!/^[0-9A-F]{8}$/i.test(destination) || !/^[0-9A-F]{8}$/i.test(mask)) return undefined;
  const length = parseLittleEndianHex(mask).toString(2).replaceAll('0', '').length;
  return { family: 4, base: BigInt(parseLittleEndianHex(destination)), length };
}

function parseLittleEndianHex(hex: string): number {
  return Number.parseInt(hex.match(/../g)?.reverse().join('') ?? '', 16);
}

function prefix6(destination: string, length: string): Prefix | undefined {
  if (!/^[0-9a-f]{32}$/i.test(destination) || !/^[0-9a-f]{2}$/i.test(length)) return undefined;
  return { family: 6, base: BigInt(`0x${destination}`), length: Number.parseInt(length, 16) };
}
