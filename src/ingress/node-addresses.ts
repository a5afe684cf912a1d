/**
 * Every container connects to a proxy from the address of its node. A range in an allowlist or among the trusted proxies
 * therefore does not cover the nodes in it. Only an entry for that single address does.
 */
import { isSingleAddress, overlaps, parsePrefix } from '../model/index.ts';
import { SUBSTITUTE_CLIENTS } from '../network/index.ts';
import { parseRanges, type Routing } from './plan.ts';

export const NODE_LIST = 'nodes.list';

/** Lists only the addresses that some range contains, so that most nodes join without a reload of the proxies. */
export function renderNodeList({ settings, backends }: Routing): string {
  const texts = new Set([...settings.TrustedProxies, ...backends.flatMap(({ route }) => route.Allow)]);
  const ranges = [...texts].flatMap((text) => parsePrefix(text) ?? []);
  const addresses = parseRanges([...(settings.NodeAddresses ?? []), ...Object.values(SUBSTITUTE_CLIENTS)]);
  const covered = addresses.filter((text) => {
    const address = parsePrefix(text);
    return address !== undefined && ranges.some((range) => overlaps(range, address));
  });
  return covered.map((address) => `${address}\n`).join('');
}

/**
 * Returns the ACLs that match a sample against some ranges, and a condition that uses them. The condition has two
 * alternatives, so `also` is the place for further terms.
 */
export function matchClients(name: string, sample: string, ranges: readonly string[]) {
  const singles = ranges.filter(isSingleAddress);
  // A line can have only 64 words.
  const acls = [
    ...ranges.map((range) => `acl ${name} ${sample} -m ip ${range}`),
    ...singles.map((range) => `acl ${name}_exactly ${sample} -m ip ${range}`),
  ];
  const alternatives = [`${name} !{ ${sample} -m ip -f ${NODE_LIST} }`];
  if (singles.length > 0) alternatives.push(`${name}_exactly`);
  const condition = (also = '') => alternatives.map((terms) => `${also} ${terms}`.trim()).join(' || ');
  return { acls, condition };
}
