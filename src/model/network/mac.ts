import { parseAddress } from './address.ts';

/**
 * The MAC of whoever has these addresses: every node computes it, and none has to ask. Of the last 32 bits of the first IPv4 address, else of
 * the first one, behind the prefix that Docker uses.
 */
export function macOf(addresses: readonly string[]): string {
  const parsed = addresses.flatMap((address) => parseAddress(address.split('/', 1)[0] ?? '') ?? []);
  const first = parsed.find(({ family }) => family === 4) ?? parsed[0];
  const last = Number((first?.value ?? 0n) & 0xffff_ffffn);
  const bytes = [24, 16, 8, 0].map((shift) => ((last >>> shift) & 0xff).toString(16).padStart(2, '0'));
  return `02:42:${bytes.join(':')}`;
}
