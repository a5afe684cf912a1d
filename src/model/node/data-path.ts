import { parseAddress, parsePrefix, prefixContains } from '../address/address.ts';
import { unicastAddress } from '../address/unicast.ts';
import type { Node } from './node.ts';

/**
 * The smallest data path MTU that a node can report, in bytes. Every IPv4 host handles packets of this size (RFC 791). A
 * network uses the smallest MTU of its nodes, so one node could otherwise stop the traffic between all others.
 */
export const MIN_DATA_PATH_MTU = 576;

/** Returns the address at which other nodes send overlay traffic to a node, or `undefined` if it has no usable one. */
export function dataPathAddressOf({ Description, Status }: Node): string | undefined {
  return unicastAddress(Description?.Internal?.DataPath?.Address ?? Status.Addr ?? '');
}

/** Returns the part of a WireGuard public key from which its tunnel address is derived: 15 bytes, in base64. */
export function tunnelKeyPrefix(publicKey: string): string {
  return publicKey.slice(0, 20);
}

/** The private, shared (RFC 6598), loopback, link-local and benchmarking ranges. */
const NOT_PUBLIC = [
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '198.18.0.0/15',
  '::1/128',
  'fc00::/7',
  'fe80::/10',
].map(parsePrefix);

/** Whether traffic to an address may cross the internet. */
export function isPublicAddress(text: string): boolean {
  const address = parseAddress(text);
  return address !== undefined && !NOT_PUBLIC.some((range) => prefixContains(range, address));
}
