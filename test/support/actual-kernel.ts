import { readdir } from 'node:fs/promises';
import { succeed } from './command.ts';

/**
 * Returns the network state of a host's kernel as sorted lines of the form `NAMESPACE KIND …`. It uses only system
 * tools and no daemon code. The host's own namespace is labeled `host`, and the others by their name without the
 * owner prefix.
 */
export async function dumpKernelState(hostNamespace: string, owner: string): Promise<readonly string[]> {
  const ownedNamespaces = (await readdir('/run/netns')).filter((name) => name.startsWith(`${owner}-`));
  const lines: string[] = [];
  for (const namespace of [hostNamespace, ...ownedNamespaces]) {
    const text = await succeed('nsenter', [`--net=/run/netns/${namespace}`, 'sh', '-c', SCRIPT]);
    const name = namespace === hostNamespace ? 'host' : namespace.slice(owner.length + 1);
    lines.push(...['namespace', ...parseOutput(text)].map((line) => `${name} ${line}`));
  }
  return lines.sort();
}

const SYSCTLS = ['ip_forward', 'conf/*/rp_filter', 'conf/*/route_localnet', 'conf/*/send_redirects'];
/** Prints six lines of JSON followed by plain text lines. It fails if the namespace has been deleted. */
const SCRIPT = [
  `printf '%s\\n' address 'route show table all' 'neigh show nud permanent' rule | ip -j -d -batch -`,
  'bridge -j fdb',
  'nft -j list ruleset',
  `cd /proc/sys/net; grep -H . ${SYSCTLS.map((name) => `ipv4/${name}`).join(' ')} ipv6/conf/all/forwarding | sed 's/^/switch /'`,
  `for link in $(ip -o link | grep link/none | cut -d: -f2); do wg show $link endpoints | cut -f2 | sed 's/^/peer /'; done`,
].join('\n');

interface Link {
  readonly ifindex: number;
  readonly ifname: string;
  readonly mtu: number;
  readonly master?: string;
  readonly flags: readonly string[];
  readonly addr_info: ReadonlyArray<{ readonly local: string; readonly prefixlen: number; readonly scope: string }>;
}
type Entry = Readonly<Partial<Record<string, string>>>;
interface NftSet {
  readonly family: string;
  readonly name: string;
  readonly timeout?: number;
  readonly elem?: readonly unknown[];
}
interface NftObject {
  readonly table?: Entry;
  readonly chain?: Entry;
  readonly set?: NftSet;
  readonly map?: NftSet;
  readonly rule?: { readonly family: string; readonly chain: string; readonly expr: unknown };
}

function parseOutput(text: string): readonly string[] {
  const [links = '', routes = '', neighbors = '', rules = '', forwarding = '', nft = '', ...rest] = text.split('\n');
  const entries = (line: string) => JSON.parse(line) as readonly Entry[];
  return [
    ...(JSON.parse(links) as readonly Link[]).flatMap(linkLines),
    ...entries(routes)
      .filter(({ protocol }) => protocol !== 'kernel')
      .map(({ dst, gateway = 'nobody', dev, table }) => `route ${dst} via ${gateway} dev ${dev} table ${table}`),
    ...entries(neighbors).map(({ dst, dev, lladdr }) => `neighbor ${dev} ${dst} ${lladdr}`),
    ...entries(rules).map((rule) => `policy ${JSON.stringify(rule)}`),
    ...entries(forwarding).flatMap(({ ifname, mac, dst, state }) => {
      if (dst !== undefined) return `forwarding ${mac} to ${dst}`;
      return state === 'static' ? `forwarding ${mac} behind ${ifname}` : [];
    }),
    ...nftLines((JSON.parse(nft) as { readonly nftables: readonly NftObject[] }).nftables),
    ...rest,
  ];
}

function linkLines({ ifindex, ifname, mtu, master, flags, addr_info }: Link): readonly string[] {
  if (ifname === 'lo') return [];
  return [
    `link ${ifname}${master === undefined ? '' : ` in ${master}`}${flags.includes('UP') ? '' : ' down'}`,
    // The interface index reveals whether a device was recreated.
    `device ${ifname} number ${ifindex} mtu ${mtu}`,
    ...addr_info.flatMap(({ local, prefixlen, scope }) =>
      scope === 'link' ? [] : `address ${ifname} ${local}/${prefixlen}`,
    ),
  ];
}

function nftLines(objects: readonly NftObject[]): readonly string[] {
  const rules = Map.groupBy(
    objects.flatMap(({ rule }) => rule ?? []),
    ({ family, chain }) => `${family} ${chain}`,
  );
  return [
    ...objects.flatMap(({ table }) =>
      table === undefined
        ? []
        : [`table ${table.family} ${table.name}`, `handle ${table.family} ${table.name} ${table.handle}`],
    ),
    ...objects.flatMap(({ chain }) => (chain === undefined ? [] : `chain ${chain.family} ${chain.name}`)),
    // Skip sets with a timeout, because traffic populates them.
    ...objects
      .flatMap(({ set, map }) => set ?? map ?? [])
      .filter(({ timeout }) => timeout === undefined)
      .flatMap(({ family, name, elem = [] }) =>
        elem.map((element) => `element ${family} ${name} ${leafValues(element).join(' ')}`),
      ),
    ...[...rules].flatMap(([chain, all]) =>
      all.map(({ expr }, index) => `rule ${chain} ${index} ${JSON.stringify(expr)}`),
    ),
    ...[...rules].flatMap(([chain, all]) => {
      const choices = all.flatMap(({ expr }) => /"dnat".*"numgen"(.*)/.exec(JSON.stringify(expr))?.[1] ?? []).join();
      return [...choices.matchAll(/\[\d+,"([^"]+)"\]/g)].map(([, address]) => `backend ${chain} ${address}`);
    }),
  ];
}

function leafValues(json: unknown): readonly unknown[] {
  return typeof json === 'object' && json !== null ? Object.values(json).flatMap(leafValues) : [json];
}
