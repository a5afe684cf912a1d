import { deviceOf, type Item, type Link, type Setting, textOf, type Wireguard } from '../plan/items.ts';
import { FAMILIES, type RuleSet, type TableFamily, tableOf } from '../plan/rules.ts';

/**
 * What a shell runs in a namespace to tell what it holds: nine lines, each in JSON but for the values of the switches, and one for each
 * planned tunnel. A switch that the kernel does not have has no value; without a table of ours its line is empty.
 */
export function readingScript(planned: readonly Item[]): string {
  const files = settingsOf(planned).map(({ name }) => `/proc/sys/net/${name}`);
  return [
    // To start a program costs more than what it is asked. Addresses come with all about their links; a batch has one family of routes.
    `printf '%s\\n' address route 'neigh show nud permanent' | ip -j -d -batch -`,
    'ip -j -6 route',
    // Entries of a device that is not planned go with it.
    planned.some((item) => item.kind === 'link' && item.type === 'vxlan') ? 'bridge -j fdb' : 'echo',
    `for f in ${files.join(' ')}; do v=; [ ! -e $f ] || read v < $f; printf '%s ' "\${v:--}"; done; echo`,
    // nft lists one table a run, and most namespaces have one, or none.
    'tables=$(nft list tables 2> /dev/null)',
    ...FAMILIES.map(tableOf).map(
      (table) => `case $tables in *'${table}'*) nft -j list table ${table} 2> /dev/null || echo ;; *) echo ;; esac`,
    ),
    tunnelsScript(planned),
  ].join('\n');
}

/** The part of it that tells of tunnels: for each a line with its port and its peers. */
export function tunnelsScript(planned: readonly Item[]): string {
  return tunnelsOf(planned)
    .map(({ name }) => `echo "$(wg show ${name} listen-port) $(wg show ${name} allowed-ips | tr '\\t\\n' ' ,')"\n`)
    .join('');
}

/** Whether what `tunnelsScript` wrote names the planned ports, and the planned peers and no others. */
export function areTunnelsAsPlanned(text: string, planned: readonly Item[]): boolean {
  const lines = text.split('\n');
  const texts = (peers: readonly Item[]) => peers.map(textOf).sort().join();
  return tunnelsOf(planned).every(({ name, port }, at) => {
    const line = lines[at] ?? '';
    const peers = planned.filter((item) => item.kind === 'peer' && item.device === name);
    return Number.parseInt(line, 10) === port && texts(peersOf(name, line, planned)) === texts(peers);
  });
}

/** As far as we read the lists of `ip` and `bridge`. */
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
}
interface NeighbourLine {
  readonly dst: string;
  readonly dev: string;
  readonly lladdr?: string;
}
interface ForwardingLine {
  readonly mac: string;
  readonly ifname: string;
  readonly dst?: string;
  readonly state?: string;
  /** A kernel that knows VLANs has each entry of a bridge once more with one. */
  readonly vlan?: number;
}

export interface Reading {
  /** What the script wrote. */
  readonly text: string;
  readonly planned: readonly Item[];
  /** Asked without a name for what belongs to no device: it is ours where the whole namespace is. */
  readonly isOurs: (device: string) => boolean;
  /** The rules of which a table is, as nft lists it, where they are known: it lists them in other words than it reads them. */
  readonly rulesOf: (family: TableFamily, listing: string) => RuleSet | undefined;
}

/** The items of a namespace: what the kernel makes by itself is none. Throws on what is no such text. */
export function itemsOf({ text, planned, isOurs, rulesOf }: Reading): readonly Item[] {
  const [devices = '', routes4 = '', neighbours = '', routes6 = '', ...rest] = text.split('\n');
  const [forwarding = '', values = '', ...tables] = rest;
  const links = listed<LinkLine>(devices);
  const settings = settingsOf(planned);
  const tunnels = new Map(tunnelsOf(planned).map(({ name }, at) => [name, tables[FAMILIES.length + at] ?? '']));
  const items: readonly Item[] = [
    ...links.flatMap((line) => linkOf(line, tunnels.get(line.ifname))),
    ...[...tunnels].flatMap(([device, line]) => peersOf(device, line, planned)),
    ...links.flatMap(addressesOf),
    ...listed<RouteLine>(routes4).flatMap((line) => routeOf(line, 4)),
    ...listed<RouteLine>(routes6).flatMap((line) => routeOf(line, 6)),
    ...listed<NeighbourLine>(neighbours).flatMap(neighbourOf),
    ...forwardingsOf(listed<ForwardingLine>(forwarding)),
  ];
  const found = values.trim().split(' ');
  const switches = settings.map((setting, at) => {
    const value = found[at];
    return value === undefined || value === '-' ? setting : { ...setting, value };
  });
  const rules = FAMILIES.flatMap((family, at): readonly Item[] => {
    const listing = tables[at] ?? '';
    return listing === '' ? [] : [{ kind: 'rules', family, rules: rulesOf(family, withoutMeters(listing)) }];
  });
  return [...switches, ...items.filter((item) => isOurs(deviceOf(item) ?? '')), ...rules];
}

/** Sets whose elements expire are filled by packets: what they hold is no change of the rules. */
function withoutMeters(listing: string): string {
  if (!listing.includes('"timeout"')) return listing;
  return JSON.stringify(JSON.parse(listing), (key, value) =>
    key === 'set' && value.timeout !== undefined ? { ...value, elem: undefined, count: undefined } : value,
  );
}

/** The switches among these. */
export function settingsOf(planned: readonly Item[]): readonly Setting[] {
  return planned.filter((item) => item.kind === 'setting');
}

/** The ends of tunnels among these. */
export function tunnelsOf(planned: readonly Item[]): readonly Wireguard[] {
  return planned.filter((item) => item.kind === 'link').filter((link) => link.type === 'wireguard');
}

/** `tunnel`: what WireGuard says of it, where it was asked. */
function linkOf(
  { ifname: name, mtu, address: mac, master, flags, linkinfo }: LinkLine,
  tunnel: string | undefined,
): readonly Link[] {
  const state = flags.includes('UP') ? {} : ({ isDown: true } as const);
  const any = { kind: 'link', name, mtu, ...(master !== undefined && { master }), ...state } as const;
  const { id: vxlanId = 0, port = 0, local, local6 = '::' } = linkinfo?.info_data ?? {};
  switch (linkinfo?.info_kind) {
    case 'bridge':
      return [{ ...any, type: 'bridge', ...(mac !== undefined && { mac }) }];
    case 'vxlan':
      return [{ ...any, type: 'vxlan', vxlanId, port, local: local ?? local6 }];
    case 'veth':
      // A port's own MAC is nobody's business: frames are for those behind it.
      return [{ ...any, type: 'veth', ...(mac !== undefined && master === undefined && { mac }) }];
    // The second is that of a process which does the kernel's work.
    case 'wireguard':
    case 'tun':
      return [{ ...any, type: 'wireguard', port: Number.parseInt(tunnel ?? '', 10), keyFile: '' }];
    default:
      return [];
  }
}

/** WireGuard follows a peer to wherever it moves, so where it is now says nothing. */
function peersOf(device: string, line: string, planned: readonly Item[]): readonly Item[] {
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

function addressesOf({ ifname: device, addr_info }: LinkLine): readonly Item[] {
  return addr_info
    .filter(({ scope }) => scope !== 'link')
    .map(({ local, prefixlen }) => ({ kind: 'address', device, address: `${local}/${prefixlen}` }));
}

function routeOf({ dst, gateway: via, dev: device, protocol }: RouteLine, family: 4 | 6): readonly Item[] {
  if (protocol === 'kernel' || device === undefined) return [];
  return [{ kind: 'route', family, to: dst, ...(via !== undefined && { via }), device }];
}

function neighbourOf({ dst: address, dev: device, lladdr: mac }: NeighbourLine): readonly Item[] {
  return mac === undefined ? [] : [{ kind: 'neighbour', device, address, mac }];
}

/** Each has two entries, of which one may be missing: the bridge's go with the bridge, and can't be made before it. */
function forwardingsOf(lines: readonly ForwardingLine[]): readonly Item[] {
  const keyOf = ({ mac, ifname }: ForwardingLine) => `${mac} ${ifname}`;
  const ofDevices = lines.filter(({ dst }) => dst !== undefined);
  const ofBridge = lines.filter(
    ({ dst, state, vlan }) => dst === undefined && vlan === undefined && state === 'static',
  );
  const [inDevices, inBridge] = [new Set(ofDevices.map(keyOf)), new Set(ofBridge.map(keyOf))];
  const item = ({ mac, ifname: device, dst: node = '' }: ForwardingLine) =>
    ({ kind: 'forwarding', device, mac, node }) as const;
  return [
    ...ofDevices.map((line): Item => (inBridge.has(keyOf(line)) ? item(line) : { ...item(line), only: 'device' })),
    ...ofBridge.filter((line) => !inDevices.has(keyOf(line))).map((line): Item => ({ ...item(line), only: 'bridge' })),
  ];
}

/**
 * What `ip` or `bridge` lists in JSON; it writes nothing where there is nothing. In names of devices it leaves control characters as they are,
 * which JSON forbids, and a container may call its devices so: here they are spaces, which no name has.
 */
export function listed<T>(text: string): readonly T[] {
  // What a program of the operating system says of itself, as its version here writes it.
  return text === '' ? [] : (JSON.parse(text.replace(/\p{Cc}/gu, ' ')) as readonly T[]);
}
