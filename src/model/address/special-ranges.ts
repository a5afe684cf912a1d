import { formatPrefix, overlaps, type Prefix, parsePrefix } from './address.ts';

/** Special-purpose address ranges (RFC 6890), in which the kernel would not let containers be reached. */
const specialRanges = (
  [
    ['0.0.0.0/8', 'is reserved for unspecified addresses'],
    ['127.0.0.0/8', 'is the loopback range'],
    ['169.254.0.0/16', 'is the link-local range'],
    ['224.0.0.0/4', 'is the multicast range'],
    ['240.0.0.0/4', 'is reserved'],
    ['::/127', 'contains the unspecified and loopback addresses'],
    ['fe80::/10', 'is the link-local range'],
    ['ff00::/8', 'is the multicast range'],
  ] as const
).flatMap(([block, purpose]) => {
  const prefix = parsePrefix(block);
  return prefix === undefined ? [] : [{ prefix, purpose }];
});

/** Returns why a network cannot use a prefix, phrased to follow the prefix, or `undefined` if it can. */
export function specialRangeConflict(prefix: Prefix): string | undefined {
  const found = specialRanges.find((range) => overlaps(range.prefix, prefix));
  return found && `overlaps ${formatPrefix(found.prefix)}, which ${found.purpose}`;
}
