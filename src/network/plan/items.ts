import { type RuleSet, type TableFamily, tableText } from './rules.ts';

/**
 * An object in a network namespace. Both the plan and the actual state are lists of items. Items with the same text
 * (`textOf`) are equal, and an item replaces another with the same key (`keyOf`).
 */
export type Item = Link | Address | Route | Neighbor | Forwarding | Sysctl | Rules | Peer;

interface BaseLink {
  readonly kind: 'link';
  readonly name: string;
  readonly mtu: number;
  readonly mac?: string;
  /** The bridge that the link is attached to. */
  readonly master?: string;
  /** Appears only in the actual state, when another process has brought the link down. */
  readonly isDown?: true;
}

export interface Bridge extends BaseLink {
  readonly type: 'bridge';
}

export interface Vxlan extends BaseLink {
  readonly type: 'vxlan';
  readonly vxlanId: number;
  readonly port: number;
  /** The node's data path address. */
  readonly local: string;
  /** The namespace of the device's UDP socket. Defaults to the host namespace. */
  readonly socketNamespace?: string;
}

/** A WireGuard device. It encrypts traffic from its own namespace, and its UDP socket is in the host namespace. */
export interface Wireguard extends BaseLink {
  readonly type: 'wireguard';
  readonly port: number;
  /** The path of the private key. A key change is detected through the device name, which is derived from the key. */
  readonly keyFile: string;
}

export interface Veth extends BaseLink {
  readonly type: 'veth';
  /** The other end of the pair. Only one of the two ends sets this field. */
  readonly peer?: { readonly namespace: string; readonly name: string };
}

export type Link = Bridge | Vxlan | Veth | Wireguard;

/** An address in CIDR notation. */
export interface Address {
  readonly kind: 'address';
  readonly device: string;
  readonly address: string;
}

export interface Route {
  readonly kind: 'route';
  /** A CIDR range, or `default`. */
  readonly to: string;
  readonly family: 4 | 6;
  readonly via?: string;
  readonly device: string;
  /** Defaults to the main table. The kernel searches the local table before it applies any policy routing rule. */
  readonly table?: 'local';
  /** Set if another route to the same destination, which is not part of the plan, takes precedence. */
  readonly isFallback?: true;
  /** Set if the route is created together with its link and is not repaired, because the task may change it. */
  readonly isInitial?: true;
}

/** The metric of a fallback route. The kernel's defaults are 0 for IPv4 and 1,024 for IPv6, and lower ones win. */
export const FALLBACK_METRIC = 2_048;

/** Describes the fields that distinguish a route from others with the same destination. */
function routeQualifiers({ table, isFallback }: Route): string {
  return `${table === undefined ? '' : ` table ${table}`}${isFallback ? ` metric ${FALLBACK_METRIC}` : ''}`;
}

/** A static neighbor entry, which answers ARP and NDP requests without contacting other nodes. */
export interface Neighbor {
  readonly kind: 'neighbor';
  readonly device: string;
  readonly address: string;
  readonly mac: string;
}

/** An FDB entry that sends frames for a MAC address to a node. */
export interface Forwarding {
  readonly kind: 'forwarding';
  readonly device: string;
  readonly mac: string;
  readonly node: string;
  /** Appears only in the actual state, when only this one of the two entries exists. The bridge's entry has no node. */
  readonly only?: 'device' | 'bridge';
}

/** A sysctl. The name is a path relative to /proc/sys/net. */
export interface Sysctl {
  readonly kind: 'setting';
  readonly name: string;
  readonly value: string;
  /** If set, only this value is replaced. Any other value was chosen by an administrator or a service, and is kept. */
  readonly kernelDefault?: string;
}

/** One of Ruche's nft tables. */
export interface Rules {
  readonly kind: 'rules';
  readonly family: TableFamily;
  /** Undefined only in the actual state, when the table's contents are unknown. */
  readonly rules: RuleSet | undefined;
}

export interface Peer {
  readonly kind: 'peer';
  readonly device: string;
  readonly publicKey: string;
  /** The only source address that is allowed from this peer. */
  readonly address: string;
  /** The initial endpoint. WireGuard updates it if the peer roams. */
  readonly endpoint: string;
}

/** Returns the key that identifies an item within its namespace. */
export function keyOf(item: Item): string {
  switch (item.kind) {
    case 'link':
      return `link ${item.name}`;
    case 'address':
      return `address ${item.address} dev ${item.device}`;
    case 'route':
      return `route ${item.family} ${item.to}${routeQualifiers(item)}`;
    case 'neighbor':
      return `neighbor ${item.address} dev ${item.device}`;
    case 'forwarding':
      return `forwarding ${item.mac} dev ${item.device}`;
    case 'setting':
      return `setting ${item.name}`;
    case 'rules':
      return `rules ${item.family}`;
    case 'peer':
      return `peer ${item.publicKey} dev ${item.device}`;
  }
}

/** Returns a comparable description of an item. It omits a link's veth peer, which cannot be read from the kernel. */
export function textOf(item: Item): string {
  switch (item.kind) {
    case 'link':
      return `${keyOf(item)} ${linkText(item)}`;
    case 'address':
      return keyOf(item);
    case 'route':
      return `${keyOf(item)}${item.via === undefined ? '' : ` via ${item.via}`} dev ${item.device}`;
    case 'neighbor':
      return `${keyOf(item)} at ${item.mac}`;
    case 'forwarding':
      return `${keyOf(item)} to ${item.node}${item.only === undefined ? '' : ` in the ${item.only} only`}`;
    case 'setting':
      return `${keyOf(item)} = ${item.value}`;
    case 'peer':
      return `${keyOf(item)} ${item.address} at ${item.endpoint}`;
    case 'rules':
      return item.rules === undefined ? `unknown ${keyOf(item)}` : tableText(item.rules);
  }
}

function linkText(link: Link): string {
  const { type, mtu, mac, master, isDown } = link;
  const parts = [type, `mtu ${mtu}`];
  if (mac !== undefined) parts.push(`mac ${mac}`);
  if (master !== undefined) parts.push(`master ${master}`);
  if (link.type === 'vxlan') parts.push(`id ${link.vxlanId} port ${link.port} local ${link.local}`);
  if (link.type === 'wireguard') parts.push(`port ${link.port}`);
  if (isDown === true) parts.push('down');
  return parts.join(' ');
}

/** Returns the device whose removal also removes the item, or `undefined` if the item belongs to the namespace. */
export function deviceOf(item: Item): string | undefined {
  switch (item.kind) {
    case 'link':
      return item.name;
    case 'setting':
      return /^ipv[46]\/conf\/(?!all\/|default\/)([^/]+)\//.exec(item.name)?.[1];
    case 'rules':
      return undefined;
    default:
      return item.device;
  }
}
