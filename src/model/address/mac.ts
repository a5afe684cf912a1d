import { parseAddress } from './address.ts';

/**
 * Derives an endpoint's MAC address from its IP addresses, so that every node can compute it without ARP. The MAC is
 * Docker's `02:42` prefix followed by the first IPv4 address, or by the last 32 bits of the first address if none is
 * IPv4.
 */
export function deriveMac(addresses: readonly string[]): string {
  const parsed = addresses.flatMap((address) => parseAddress(address.split('/', 1)[0] ?? '') ?? []);
  const first = parsed.find(({ family }) => family === 4) ?? parsed[0];
  const last = Number((first?.value ?? 0n) & 0xffff_ffffn);
  const bytes = [24, 16, 8, 0].map((shift) => ((last >>> shift) & 0xff).toString(16).padStart(2, '0'));
  return `02:42:${bytes.join(':')}`;
}
