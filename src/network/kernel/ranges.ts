import { formatPrefix, type NodeRange, type Prefix, parseAddress, parsePrefix } from '../../model/index.ts';

import { LINK_PREFIX } from '../plan/names.ts';

/** Ranges of one node; more are not told. Kept by width, so that what is left out is the narrowest. */
export const MAX_RANGES = 128;

/** Routes at least so wide stand for "everywhere else", as the default route does, also where VPNs cut it in two or four. */
const WIDEST_LENGTH = 3;

/** Of every machine, and of none of the networks that a cluster would choose. */
const ignored = ['127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/4', '::1/128', 'fe80::/10', 'ff00::/8'].flatMap(
  (text) => parsePrefix(text) ?? [],
);

/** What a machine says of its network, as it is read there. */
export interface MachineNetwork {
  /** Addresses of interfaces. */
  readonly addresses: ReadonlyArray<{ readonly name: string; readonly address: string }>;
  /** `/proc/net/route` */
  readonly routes4: string;
  /** `/proc/net/ipv6_route` */
  readonly routes6: string;
}

/** The addresses that a machine has and the ranges that it reaches by routes of its own, widest first. */
export function rangesOf({ addresses, routes4, routes6 }: MachineNetwork): readonly NodeRange[] {
  const ranges = new Map<string, NodeRange & { readonly length: number }>();
  const add = (prefix: Prefix | undefined, Kind: NodeRange['Kind'], Interface: string) => {
    if (prefix === undefined || prefix.length < WIDEST_LENGTH || isOwn(Interface) || isIgnored(prefix)) return;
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

function lines(text: string): readonly string[] {
  return text.split('\n').filter((line) => line !== '');
}

/** Loopback, and what is there for the networks themselves. */
function isOwn(link: string): boolean {
  return link === 'lo' || link.startsWith(LINK_PREFIX);
}

function isIgnored({ family, base, length }: Prefix): boolean {
  return ignored.some((one) => {
    const hostBits = BigInt((family === 4 ? 32 : 128) - one.length);
    return one.family === family && length >= one.length && base >> hostBits === one.base >> hostBits;
  });
}

/** Eight hex digits, the first byte of the address last. */
function prefix4(destination: string, mask: string): Prefix | undefined {
  if (!/^[0-9A-F]{8}$/i.test(destination) || !/^[0-9A-F]{8}$/i.test(mask)) return undefined;
  const length = swapped(mask).toString(2).replaceAll('0', '').length;
  return { family: 4, base: BigInt(swapped(destination)), length };
}

function swapped(hex: string): number {
  return Number.parseInt(hex.match(/../g)?.reverse().join('') ?? '', 16);
}

function prefix6(destination: string, length: string): Prefix | undefined {
  if (!/^[0-9a-f]{32}$/i.test(destination) || !/^[0-9a-f]{2}$/i.test(length)) return undefined;
  return { family: 6, base: BigInt(`0x${destination}`), length: Number.parseInt(length, 16) };
}
