/**
 * One change to a network namespace. Requests are plain data, so that pure code can plan them.
 *
 * A namespace is identified by its name in /run/netns, and the host's by the empty name. Addresses and ranges are text.
 */
export type NetlinkRequest =
  | NamespaceRequest
  | LinkRequest
  | AddressRequest
  | RouteRequest
  | RuleRequest
  | NeighborRequest
  | FdbRequest
  | SysctlRequest;

/** Adds or deletes a named namespace. Both are idempotent. */
export interface NamespaceRequest {
  readonly object: 'namespace';
  readonly action: 'add' | 'delete';
  readonly name: string;
  /** Whether `add` also brings the loopback device up. */
  readonly hasLoopback?: boolean;
}

export type LinkRequest =
  | { readonly object: 'link'; readonly action: 'add'; readonly link: NewLink; readonly kind: LinkKind }
  | { readonly object: 'link'; readonly action: 'set'; readonly link: LinkSettings }
  | { readonly object: 'link'; readonly action: 'delete'; readonly name: string }
  | { readonly object: 'link'; readonly action: 'delete-group'; readonly group: number };

/** The attributes of a link. Those that are undefined keep their present or default values. */
export interface LinkSettings {
  readonly name: string;
  readonly mtu?: number | undefined;
  readonly mac?: string | undefined;
  /** The bridge to attach the link to. */
  readonly master?: string | undefined;
  readonly group?: number;
  readonly isUp?: true;
}

export interface NewLink extends LinkSettings {
  /** The namespace of the new link. The default is that of the request. */
  readonly namespace?: string;
}

export type LinkKind =
  | { readonly type: 'bridge' }
  | { readonly type: 'veth'; readonly peer: NewLink }
  /** A VXLAN device that learns no addresses, and answers ARP and NDP requests from its neighbor entries. */
  | {
      readonly type: 'vxlan';
      readonly id: number;
      readonly port: number;
      readonly sourcePorts: readonly [first: number, last: number];
      readonly local: string;
    }
  /** The parent is a device in the namespace of the request. */
  | { readonly type: 'macvlan' | 'ipvlan'; readonly parent: string; readonly mode: string };

type Action = 'add' | 'replace' | 'delete';

export interface AddressRequest {
  readonly object: 'address';
  readonly action: Action;
  readonly device: string;
  /** In CIDR notation. */
  readonly address: string;
  /** Skips the duplicate address detection of IPv6. */
  readonly isUnique?: boolean;
}

export interface RouteRequest {
  readonly object: 'route';
  readonly action: Action;
  readonly family: 4 | 6;
  /** An address, a CIDR range, or `default`. */
  readonly to: string;
  readonly via?: string | undefined;
  /** Accepts a gateway that is not in any subnet of the device. */
  readonly isOnLink?: boolean;
  readonly device: string;
  /** Defaults to the main table. */
  readonly table?: 'local' | number | undefined;
  readonly metric?: number | undefined;
}

/** A policy routing rule that selects a table for packets from one address. */
export interface RuleRequest {
  readonly object: 'rule';
  readonly action: 'add';
  readonly from: string;
  readonly table: number;
}

/** A permanent ARP or NDP entry. */
export type NeighborRequest = { readonly object: 'neighbor'; readonly device: string; readonly address: string } & (
  | { readonly action: 'replace'; readonly mac: string }
  | { readonly action: 'delete' }
);

/** A static entry in the forwarding database (FDB) of a VXLAN device, or of the bridge that it is attached to. */
export interface FdbRequest {
  readonly object: 'fdb';
  readonly action: 'replace' | 'delete';
  readonly device: string;
  readonly mac: string;
  /** The remote address for the device's entry. Without it, the request is for the bridge's entry. */
  readonly destination?: string;
}

/** Sets a sysctl, unless the kernel lacks it. This is no netlink message, but it belongs in the same sequence. */
export interface SysctlRequest {
  readonly object: 'sysctl';
  /** A path relative to /proc/sys/net. */
  readonly name: string;
  readonly value: string;
  /** If defined, the sysctl is changed only if it has this value. */
  readonly ifEqualTo?: string | undefined;
}

/**
 * Returns a request in the syntax of `ip` or `bridge`, which administrators know. Error messages use it, and a test runs
 * it through those programs to check that they have the same effect.
 */
export function describeRequest(request: NetlinkRequest): string {
  switch (request.object) {
    case 'namespace':
      return `netns ${request.action} ${request.name}`;
    case 'link':
      return describeLinkRequest(request);
    case 'address':
      return words(`address ${request.action} ${request.address} dev ${request.device}`, request.isUnique && 'nodad');
    case 'route':
      return describeRoute(request);
    case 'rule':
      return `rule add from ${request.from} table ${request.table}`;
    case 'neighbor':
      return request.action === 'delete'
        ? `neigh delete ${request.address} dev ${request.device}`
        : `neigh replace ${request.address} lladdr ${request.mac} dev ${request.device} nud permanent`;
    case 'fdb':
      return describeFdbEntry(request);
    case 'sysctl':
      return words(`sysctl net/${request.name}=${request.value}`, option('if it is', request.ifEqualTo));
  }
}

function describeLinkRequest(request: LinkRequest): string {
  switch (request.action) {
    case 'add': {
      const { kind, link } = request;
      const parent = 'parent' in kind ? kind.parent : undefined;
      return words('link add', describeLink(link), option('link', parent), `type ${kind.type}`, describeKind(kind));
    }
    case 'set':
      return `link set dev ${describeLink(request.link)}`;
    case 'delete':
      return `link delete ${request.name}`;
    case 'delete-group':
      return `link delete group ${request.group}`;
  }
}

function describeLink({ name, namespace, mtu, mac, master, group, isUp }: NewLink): string {
  return words(
    name,
    // The host's namespace has no name.
    option('netns', namespace || undefined),
    option('mtu', mtu),
    option('address', mac),
    option('master', master),
    option('group', group),
    isUp && 'up',
  );
}

function describeKind(kind: LinkKind): string | undefined {
  switch (kind.type) {
    case 'bridge':
      return undefined;
    case 'veth':
      return `peer name ${describeLink(kind.peer)}`;
    case 'vxlan':
      return `id ${kind.id} dstport ${kind.port} srcport ${kind.sourcePorts.join(' ')} local ${kind.local} nolearning proxy`;
    case 'macvlan':
    case 'ipvlan':
      return `mode ${kind.mode}`;
  }
}

function describeRoute({ action, family, to, via, isOnLink, device, table, metric }: RouteRequest): string {
  // `ip` would treat `default` as the IPv4 default route.
  const target = to === 'default' && family === 6 ? '::/0' : to;
  return words(
    `route ${action} ${target}`,
    option('table', table),
    option('metric', metric),
    option('via', via),
    isOnLink && 'onlink',
    `dev ${device}`,
  );
}

function describeFdbEntry({ action, device, mac, destination }: FdbRequest): string {
  const [owner, state] = destination === undefined ? ['master', 'static'] : [`dst ${destination} self`, 'permanent'];
  return words(`fdb ${action} ${mac} dev ${device} ${owner}`, action === 'replace' && state);
}

function option(name: string, value: string | number | undefined): string | undefined {
  return value === undefined ? undefined : `${name} ${value}`;
}

function words(...parts: ReadonlyArray<string | false | undefined>): string {
  return parts.filter((part) => typeof part === 'string').join(' ');
}
