import { formatAddress, parseAddress, parsePrefix, prefixContains } from './address.ts';

/** The unspecified, multicast, broadcast and IPv4-mapped ranges. The kernel refuses or rewrites such destinations. */
const NOT_UNICAST = ['0.0.0.0/8', '224.0.0.0/4', '255.255.255.255/32', '::/128', '::ffff:0:0/96', 'ff00::/8'].map(
  parsePrefix,
);

/**
 * Parses an address that a node reported, and returns it in the form in which the kernel lists it. Returns `undefined`
 * unless it is the IP address of a single host. Only the result may reach `ip`, `bridge`, `nft` or `wg`.
 */
export function unicastAddress(text: string): string | undefined {
  const address = parseAddress(text);
  if (address === undefined || NOT_UNICAST.some((range) => prefixContains(range, address))) return undefined;
  return formatAddress(address);
}
