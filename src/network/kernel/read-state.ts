import {
  deviceOf,
  FALLBACK_METRIC,
  type Item,
  keyOf,
  type Link,
  type Route,
  type Sysctl,
  type Wireguard,
} from '../plan/items.ts';
import { FAMILIES, type RuleSet, type TableFamily, tableName } from '../plan/rules.ts';

/**
 * Returns a shell script that prints the state of a namespace. The output has nine lines, plus one for each planned
 * tunnel or one for planned routes in the local table. The lines are JSON, except for sysctl values and tunnels. A
 * missing sysctl is printed as `-`, and a missing nft table as an empty line.
 */
export function readStateScript(planned: readonly Item[]): string {
  // The shell's `read` starts no process, but it gets only the first digit of a sysctl.
  const sysctls = sysctlItems(planned).map(({ name, kernelDefault }) => {
    const read = kernelDefault === undefined ? 'read v < $f' : 'v=$(cat $f)';
    return `f=/proc/sys/net/${name}; v=; [ ! -e $f ] || ${read}; printf '%s ' "\${v:--}"; `;
  });
  return [
    // Starting a process costs more than a query, so queries are batched. The address listing includes link details. A
    // batch can list routes of only one family.
    `printf '%s\\n' address route 'neigh show nud permanent' | ip -j -d -batch -`,
    'ip -j -6 route',
    // Forwarding entries of an unplanned device are deleted with the device, so they need not be read.
    planned.some((item) => item.kind === 'link' && item.type === 'vxlan') ? 'bridge -j fdb' : 'echo',
    // The shell's `read` would get only the first digit, because a numeric sysctl must be read in one call.
    `${sysctls.join('')}echo`,
    // nft lists one table per run, and most namespaces have at most one table.
    'tables=$(nft list tables 2> /dev/null)',
    ...FAMILIES.map(tableName).map(
      (table) => `case $tables in *'${table}'*) nft -j list table ${table} 2> /dev/null || echo ;; *) echo ;; esac`,
    ),
    tunnelsScript(planned),
    ...(hasLocalRoutes(planned) ? ['ip -j -d route show table local type unicast'] : []),
  ].join('\n');
}

function hasLocalRoutes(planned: readonly Item[]): boolean {
  return planned.some((item) => item.kind === 'route' && item.table === 'local');
}

/** Returns a shell script that prints one line per tunnel, with its port and its peers. */
function tunnelsScript(planned: readonly Item[]): string {
  return tunnelLinks(planned)
    .map(({ name }) => `echo "$(wg show ${name} listen-port) $(wg show ${name} allowed-ips | tr '\\t\\n' ' ,')"\n`)
    .join('');
}

/** The fields that Ruche uses from the JSON output of `ip` and `bridge`. */
interface LinkLine {
  readonly ifname: string;
  readonly mtu: number;
  readonly address?: string;
  readonly master?: string;
  readonly flags: readonly string[];
  readonly linkinfo?: {
    readonly info_kind?: string;
    readonly info_data?: {
      readonly id?: number;
      readonly port?: number;
      readonly local?: string;
      readonly local6?: string;
    };
  };
  readonly addr_info: ReadonlyArray<{ readonly local: string; readonly prefixlen: number; readonly scope: string }>;
}
interface RouteLine {
  readonly dst: string;
  readonly gateway?: string;
  readonly dev?: string;
  readonly protocol?: string;
  readonly metric?: number;
}
interface NeighborLine {
  readonly dst: string;
  readonly dev: string;
  readonly lladdr?: string;
}
interface ForwardingLine {
  readonly mac: string;
  readonly ifname: string;
  readonly dst?: string;
  readonly state?: string;
  /** A kernel with VLAN support lists each bridge entry a second time with a VLAN ID. */
  readonly vlan?: number;
}

export interface ParseStateOptions {
  /** The output of the script. */
  readonly text: string;
  readonly planned: readonly Item[];
  /**
   * Whether Ruche manages a device. It is called with an empty name for items without a device, which are managed only
   * if the whole namespace is.
   */
  readonly isManaged: (device: string) => boolean;
  /**
   * Returns the rules that produced an nft listing, if they are known. The listing cannot be compared directly, because
   * nft prints rules differently from how it reads them.
   */
  readonly knownRules: (family: TableFamily, listing: string) => RuleSet | undefined;
}

/** Parses a namespace's state, omitting objects that the kernel creates itself. Throws on malformed output. */
export function parseState({ text, planned, isManaged, knownRules }: ParseStateOptions): readonly Item[] {
  const [devices = '', routes4 = '', neighbors = '', routes6 = '', ...rest] = text.split('\n');
  const [forwarding = '', values = '', ...tables] = rest;
  const links = parseJsonList<LinkLine>(devices);
  const settings = sysctlItems(planned);
  const tunnels = new Map(tunnelLinks(planned).map(({ name }, index) => [name, tables[FAMILIES.length + index] ?? '']));
  const localRoutes = hasLocalRoutes(planned) ? (tables[FAMILIES.length + tunnels.size] ?? '') : '';
  const items: readonly Item[] = [
    ...links.flatMap((line) => parseLink(line, tunnels.get(line.ifname))),
    ...[...tunnels].flatMap(([device, line]) => parsePeers(device, line, planned)),
    ...links.flatMap(parseAddresses),
    ...parseJsonList<RouteLine>(routes4).flatMap((line) => parseRoute(line, 4)),
    ...parseJsonList<RouteLine>(routes6).flatMap((line) => parseRoute(line, 6)),
    ...parseJsonList<RouteLine>(localRoutes)
      .flatMap((line) => parseRoute(line, 4))
      .map((route): Route => ({ ...route, table: 'local' })),
    ...parseJsonList<NeighborLine>(neighbors).flatMap(parseNeighbor),
    ...parseForwardings(parseJsonList<ForwardingLine>(forwarding)),
  ];
  const found = values.trim().split(' ');
  const sysctls = settings.map((setting, index) => {
    const value = found[index];
    const isChosen = setting.kernelDefault !== undefined && value !== setting.kernelDefault;
    return value === undefined || value === '-' || isChosen ? setting : { ...setting, value };
  });
  const rules = FAMILIES.flatMap((family, index): readonly Item[] => {
    const listing = tables[index] ?? '';
    return listing === '' ? [] : [{ kind: 'rules', family, rules: knownRules(family, withoutMeters(listing)) }];
  });
  return [...sysctls, ...withInitialRoutes(items, planned).filter((item) => isManaged(deviceOf(item) ?? '')), ...rules];
}

/** Reports the initial routes as planned if their link is configured, whatever the task has done with them since. */
function withInitialRoutes(found: readonly Item[], planned: readonly Item[]): readonly Item[] {
  const isConfigured = (device: string) =>
    found.some((item) => item.kind === 'link' && item.name === device && !item.isDown) &&
    found.some((item) => item.kind === 'address' && item.device === device);
  const initial = planned.filter((item) => item.kind === 'route' && item.isInitial && isConfigured(item.device));
  if (initial.length === 0) return found;
  const keys = new Set(initial.map(keyOf));
  return [...found.filter((item) => !keys.has(keyOf(item))), ...initial];
}

/** Removes the elements of sets with timeouts. Traffic fills those sets, so their contents are not rule changes. */
function withoutMeters(listing: string): string {
  if (!listing.includes('"timeout"')) return listing;
  return JSON.stringify(JSON.parse(listing), (key, value) =>
    key === 'set' && value.timeout !== undefined ? { ...value, elem: undefined, count: undefined } : value,
  );
}

export function sysctlItems(planned: readonly Item[]): readonly Sysctl[] {
  return planned.filter((item) => item.kind === 'setting');
}

function tunnelLinks(planned: readonly Item[]): readonly Wireguard[] {
  return planned.filter((item) => item.kind === 'link').filter((link) => link.type === 'wireguard');
}

/** @param tunnel The link's line from `tunnelsScript`, if it has one. */
function parseLink(
  { ifname: name, mtu, address: mac, master, flags, linkinfo }: LinkLine,
  tunnel: string | undefined,
): readonly Link[] {
  const state = flags.includes('UP') ? {} : ({ isDown: true } as const);
  const common = { kind: 'link', name, mtu, ...(master !== undefined && { master }), ...state } as const;
  const { id: vxlanId = 0, port = 0, local, local6 = '::' } = linkinfo?.info_data ?? {};
  switch (linkinfo?.info_kind) {
    case 'bridge':
      return [{ ...common, type: 'bridge', ...(mac !== undefined && { mac }) }];
    case 'vxlan':
      return [{ ...common, type: 'vxlan', vxlanId, port, local: local ?? local6 }];
    case 'veth':
      // The MAC address of a bridge port is irrelevant, because frames are addressed to the endpoint behind it.
      return [{ ...common, type: 'veth', ...(mac !== undefined && master === undefined && { mac }) }];
    // wireguard-go, the userspace implementation, uses a tun device.
    case 'wireguard':
    case 'tun':
      return [{ ...common, type: 'wireguard', port: Number.parseInt(tunnel ?? '', 10), keyFile: '' }];
    default:
      return [];
  }
}

/** Parses a tunnel's peers. The planned endpoints are used, because WireGuard updates them when peers roam. */
function parsePeers(device: string, line: string, planned: readonly Item[]): readonly Item[] {
  const endpoints = new Map(
    planned.flatMap((item) =>
      item.kind === 'peer' && item.device === device ? [[item.publicKey, item.endpoint]] : [],
    ),
  );
  return line
    .slice(line.indexOf(' ') + 1)
    .split(',')
    .filter((peer) => peer !== '')
    .map((peer) => {
      const [publicKey = '', allowed = ''] = peer.split(' ');
      const address = allowed.replace(/\/128$/, '');
      return { kind: 'peer', device, publicKey, address, endpoint: endpoints.get(publicKey) ?? '' };
    });
}

function parseAddresses({ ifname: device, addr_info }: LinkLine): readonly Item[] {
  return addr_info
    .filter(({ scope }) => scope !== 'link')
    .map(({ local, prefixlen }) => ({ kind: 'address', device, address: `${local}/${prefixlen}` }));
}

function parseRoute({ dst, gateway: via, dev: device, protocol, metric }: RouteLine, family: 4 | 6): readonly Route[] {
  if (protocol === 'kernel' || device === undefined) return [];
  const route: Route = { kind: 'route', family, to: dst, ...(via !== undefined && { via }), device };
  return [metric === FALLBACK_METRIC ? { ...route, isFallback: true } : route];
}

function parseNeighbor({ dst: address, dev: device, lladdr: mac }: NeighborLine): readonly Item[] {
  return mac === undefined ? [] : [{ kind: 'neighbor', device, address, mac }];
}

/**
 * Each forwarding item has an entry on the device and one on the bridge. Either may be missing, because the bridge's
 * entries are deleted with the bridge.
 */
function parseForwardings(lines: readonly ForwardingLine[]): readonly Item[] {
  const entryKey = ({ mac, ifname }: ForwardingLine) => `${mac} ${ifname}`;
  const deviceEntries = lines.filter(({ dst }) => dst !== undefined);
  const bridgeEntries = lines.filter(
    ({ dst, state, vlan }) => dst === undefined && vlan === undefined && state === 'static',
  );
  const [inDevices, inBridge] = [new Set(deviceEntries.map(entryKey)), new Set(bridgeEntries.map(entryKey))];
  const item = ({ mac, ifname: device, dst: node = '' }: ForwardingLine) =>
    ({ kind: 'forwarding', device, mac, node }) as const;
  return [
    ...deviceEntries.map(
      (line): Item => (inBridge.has(entryKey(line)) ? item(line) : { ...item(line), only: 'device' }),
    ),
    ...bridgeEntries
      .filter((line) => !inDevices.has(entryKey(line)))
      .map((line): Item => ({ ...item(line), only: 'bridge' })),
  ];
}

/**
 * Parses a JSON list from `ip` or `bridge`, which may print nothing for an empty list. These tools do not escape
 * control characters in device names, and a container can choose such a name. The characters are replaced with spaces,
 * which no real name contains.
 */
export function parseJsonList<T>(text: string): readonly T[] {
  // The output of system tools is trusted.
  return text === '' ? [] : (JSON.parse(text.replace(/\p{Cc}/gu, ' ')) as readonly T[]);
}
