import { formatPrefix, overlaps, type Prefix, parsePrefix } from './address.ts';

/** Blocks whose addresses mean something else to every kernel, so that nothing could be sent to them (RFC 6890). */
const special = (
  [
    ['0.0.0.0/8', 'stands for no address'],
    ['127.0.0.0/8', 'is every machine’s own loopback'],
    ['169.254.0.0/16', 'is for single links, as those of a node to its networks'],
    ['224.0.0.0/4', 'is for multicast'],
    ['240.0.0.0/4', 'is reserved'],
    ['::/127', 'stands for no address and the loopback'],
    ['fe80::/10', 'is for single links'],
    ['ff00::/8', 'is for multicast'],
  ] as const
).flatMap(([block, meaning]) => {
  const prefix = parsePrefix(block);
  return prefix === undefined ? [] : [{ prefix, meaning }];
});

/** Why no network can have these addresses, as the end of a sentence about them; `undefined` when it can. */
export function specialMeaning(prefix: Prefix): string | undefined {
  const found = special.find((one) => overlaps(one.prefix, prefix));
  return found && `overlaps ${formatPrefix(found.prefix)}, which ${found.meaning}`;
}
