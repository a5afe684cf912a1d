import { type RuleSet, type TableFamily, tableText } from './rules.ts';

/**
 * One thing that a network namespace holds. What is planned and what is there are lists of these: equal text is the same thing, and of two
 * with the same key the second takes the place of the first.
 */
export type Item = Link | Address | Route | Neighbour | Forwarding | Setting | Rules | Peer;

interface AnyLink {
  readonly kind: 'link';
  readonly name: string;
  readonly mtu: number;
  readonly mac?: string;
  /** The bridge of which it is a port. */
  readonly master?: string;
  /** Never planned: somebody took it out of service. */
  readonly isDown?: true;
}

export interface Bridge extends AnyLink {
  readonly type: 'bridge';
}

export interface Vxlan extends AnyLink {
  readonly type: 'vxlan';
  readonly vxlanId: number;
  readonly port: number;
  /** The node's address in the data path. */
  readonly local: string;
  /** The namespace in which it sends and receives; absent: the machine's. */
  readonly through?: string;
}

/** An end of tunnels. It sends and receives in the machine's namespace what it encrypts in its own. */
export interface Wireguard extends AnyLink {
  readonly type: 'wireguard';
  readonly port: number;
  /** Names the file with its private key. The device's own name tells one key from another. */
  readonly keyFile: string;
}

export interface Veth extends AnyLink {
  readonly type: 'veth';
  /** The end that is made together with this one: of a pair one end names the other. */
  readonly peer?: { readonly namespace: string; readonly name: string };
}

export type Link = Bridge | Vxlan | Veth | Wireguard;

/** With the prefix length of its subnet. */
export interface Address {
  readonly kind: 'address';
  readonly device: string;
  readonly address: string;
}

export interface Route {
  readonly kind: 'route';
  /** In CIDR form, or `default`. */
  readonly to: string;
  readonly family: 4 | 6;
  readonly via?: string;
  readonly device: string;
}

/** Answers who has an address without asking the other nodes. */
export interface Neighbour {
  readonly kind: 'neighbour';
  readonly device: string;
  readonly address: string;
  readonly mac: string;
}

/** The node to which frames for a MAC go. */
export interface Forwarding {
  readonly kind: 'forwarding';
  readonly device: string;
  readonly mac: string;
  readonly node: string;
  /** Never planned: of its two entries only this one is there. That of the bridge names no node. */
  readonly only?: 'device' | 'bridge';
}

/** A switch of the namespace below /proc/sys/net. */
export interface Setting {
  readonly kind: 'setting';
  readonly name: string;
  readonly value: string;
}

/** A table of ours of nft. */
export interface Rules {
  readonly kind: 'rules';
  readonly family: TableFamily;
  /** Never absent in a plan: it is not known what the table holds. */
  readonly rules: RuleSet | undefined;
}

/** Whom a tunnel leads to. */
export interface Peer {
  readonly kind: 'peer';
  readonly device: string;
  readonly publicKey: string;
  /** From it alone packets of this peer are taken. */
  readonly address: string;
  /** Where it is looked for first: a peer that moves is followed. */
  readonly endpoint: string;
}

/** What can be there once. */
export function keyOf(item: Item): string {
  switch (item.kind) {
    case 'link':
      return `link ${item.name}`;
    case 'address':
      return `address ${item.address} dev ${item.device}`;
    case 'route':
      return `route ${item.family} ${item.to}`;
    case 'neighbour':
      return `neighbour ${item.address} dev ${item.device}`;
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

/** Everything that the kernel can be asked about, so not what a link was made together with. */
export function textOf(item: Item): string {
  switch (item.kind) {
    case 'link':
      return `${keyOf(item)} ${linkText(item)}`;
    case 'address':
      return keyOf(item);
    case 'route':
      return `${keyOf(item)}${item.via === undefined ? '' : ` via ${item.via}`} dev ${item.device}`;
    case 'neighbour':
      return `${keyOf(item)} at ${item.mac}`;
    case 'forwarding':
      return `${keyOf(item)} to ${item.node}${item.only === undefined ? '' : ` in the ${item.only} alone`}`;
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

/** The device whose end is the end of the item; none of what belongs to the whole namespace. */
export function deviceOf(item: Item): string | undefined {
  switch (item.kind) {
    case 'link':
      return item.name;
    case 'setting':
    case 'rules':
      return undefined;
    default:
      return item.device;
  }
}
