// Encodes requests as the messages that iproute2 sends. The constants are from the kernel's headers in include/uapi/linux:
// rtnetlink.h, if_link.h, if_addr.h, neighbour.h and fib_rules.h.
import { FAMILIES, ipAddressBytes } from './addresses.ts';
import type {
  AddressRequest,
  FdbRequest,
  LinkKind,
  LinkRequest,
  NeighborRequest,
  NewLink,
  RouteRequest,
  RuleRequest,
} from './netlink-requests.ts';
import { attribute, int32, type Message } from './netlink-socket.ts';

export const RTM = {
  NEWLINK: 16,
  DELLINK: 17,
  GETLINK: 18,
  SETLINK: 19,
  NEWADDR: 20,
  DELADDR: 21,
  NEWROUTE: 24,
  DELROUTE: 25,
  NEWNEIGH: 28,
  DELNEIGH: 29,
  NEWRULE: 32,
  NEWNSID: 88,
  GETNSID: 90,
} as const;

const NLM_F = { REPLACE: 0x100, EXCL: 0x200, CREATE: 0x400 } as const;
const ACTION_FLAGS = { add: NLM_F.CREATE | NLM_F.EXCL, replace: NLM_F.CREATE | NLM_F.REPLACE, delete: 0 } as const;

export const IFLA = {
  ADDRESS: 1,
  IFNAME: 3,
  MTU: 4,
  LINK: 5,
  MASTER: 10,
  OPERSTATE: 16,
  LINKINFO: 18,
  GROUP: 27,
  NET_NS_FD: 28,
  NUM_TX_QUEUES: 31,
  NUM_RX_QUEUES: 32,
} as const;
const IFLA_INFO = { KIND: 1, DATA: 2 } as const;
const IFLA_VXLAN = { ID: 1, LOCAL: 4, LEARNING: 7, PORT_RANGE: 10, PROXY: 11, PORT: 15, LOCAL6: 17 } as const;
const VETH_INFO_PEER = 1;
const IFLA_MACVLAN_MODE = 1;
const IFLA_IPVLAN_MODE = 1;
const MACVLAN_MODES = new Map(Object.entries({ private: 1, vepa: 2, bridge: 4, passthru: 8, source: 16 }));
const IPVLAN_MODES = new Map(Object.entries({ l2: 0, l3: 1, l3s: 2 }));
const IFF_UP = 1;
/** The size of `struct ifinfomsg`. */
export const LINK_HEADER_BYTES = 16;
/** The longest name of a link. */
const MAX_NAME_BYTES = 15;

const IFA = { ADDRESS: 1, LOCAL: 2 } as const;
const IFA_F_NODAD = 2;

const RTA = { DST: 1, OIF: 4, GATEWAY: 5, PRIORITY: 6, TABLE: 15 } as const;
const RT_SCOPE = { UNIVERSE: 0, LINK: 253, HOST: 254, NOWHERE: 255 } as const;
const RT_TABLE = { main: 254, local: 255 } as const;
const RTPROT_BOOT = 3;
const RTN_UNICAST = 1;
const RTNH_F_ONLINK = 4;

const FRA = { SRC: 2, TABLE: 15 } as const;
const FR_ACT_TO_TBL = 1;

const NDA = { DST: 1, LLADDR: 2 } as const;
const NUD = { REACHABLE: 0x02, NOARP: 0x40, PERMANENT: 0x80 } as const;
const NTF = { SELF: 2, MASTER: 4 } as const;
const AF_BRIDGE = 7;

/** Resolves the names in a request. Both functions throw if the object does not exist. */
export interface Resolver {
  linkIndex(name: string): number;
  /** Returns a descriptor that stays open until the message has been sent. */
  openNamespace(name: string): number;
}

export type MessageRequest = LinkRequest | AddressRequest | RouteRequest | RuleRequest | NeighborRequest | FdbRequest;

/** Returns the message for a request. Throws if a name, an address or a mode in it is invalid. */
export function encodeRequest(request: MessageRequest, resolver: Resolver): Message {
  switch (request.object) {
    case 'link':
      return encodeLinkRequest(request, resolver);
    case 'address':
      return encodeAddress(request, resolver);
    case 'route':
      return encodeRoute(request, resolver);
    case 'rule':
      return encodeRule(request);
    case 'neighbor':
      return encodeNeighbor(request, resolver);
    case 'fdb':
      return encodeFdbEntry(request, resolver);
  }
}

/** Returns the parts of a message that selects a link by its name. */
export function selectLink(name: string): readonly Buffer[] {
  return [linkHeader(false), nameAttribute(name)];
}

function encodeLinkRequest(request: LinkRequest, resolver: Resolver): Message {
  switch (request.action) {
    case 'add': {
      const parts = [...encodeLink(request.link, resolver), ...encodeKind(request.kind, resolver)];
      return { type: RTM.NEWLINK, flags: ACTION_FLAGS.add, parts };
    }
    case 'set':
      return { type: RTM.SETLINK, flags: 0, parts: encodeLink(request.link, resolver) };
    case 'delete':
      return { type: RTM.DELLINK, flags: 0, parts: selectLink(request.name) };
    case 'delete-group':
      return { type: RTM.DELLINK, flags: 0, parts: [linkHeader(false), attribute(IFLA.GROUP, int32(request.group))] };
  }
}

function encodeLink({ name, namespace, mtu, mac, master, group, isUp }: NewLink, resolver: Resolver): Buffer[] {
  const parts = [linkHeader(isUp === true), nameAttribute(name)];
  if (namespace !== undefined) parts.push(attribute(IFLA.NET_NS_FD, int32(resolver.openNamespace(namespace))));
  if (mtu !== undefined) parts.push(attribute(IFLA.MTU, int32(mtu)));
  if (mac !== undefined) parts.push(attribute(IFLA.ADDRESS, macBytes(mac)));
  if (master !== undefined) parts.push(attribute(IFLA.MASTER, int32(resolver.linkIndex(master))));
  if (group !== undefined) parts.push(attribute(IFLA.GROUP, int32(group)));
  return parts;
}

/** Encodes `struct ifinfomsg`. The kernel changes only the flags that are in the mask. */
function linkHeader(isUp: boolean): Buffer {
  const [flagsOffset, maskOffset] = [8, 12];
  const header = Buffer.alloc(LINK_HEADER_BYTES);
  if (isUp) for (const offset of [flagsOffset, maskOffset]) header.writeUInt32LE(IFF_UP, offset);
  return header;
}

function encodeKind(kind: LinkKind, resolver: Resolver): readonly Buffer[] {
  const linkInfo = (...data: readonly Buffer[]) =>
    attribute(IFLA.LINKINFO, attribute(IFLA_INFO.KIND, Buffer.from(kind.type)), attribute(IFLA_INFO.DATA, ...data));
  switch (kind.type) {
    case 'bridge':
      return [linkInfo()];
    case 'veth': {
      // By default, the kernel creates a queue for every possible CPU, and then removes all but one.
      const oneQueue = [attribute(IFLA.NUM_TX_QUEUES, int32(1)), attribute(IFLA.NUM_RX_QUEUES, int32(1))];
      return [...oneQueue, linkInfo(attribute(VETH_INFO_PEER, ...encodeLink(kind.peer, resolver), ...oneQueue))];
    }
    case 'vxlan': {
      const local = ipAddressBytes(kind.local);
      return [
        linkInfo(
          attribute(IFLA_VXLAN.ID, int32(kind.id)),
          attribute(local.length === 4 ? IFLA_VXLAN.LOCAL : IFLA_VXLAN.LOCAL6, local),
          attribute(IFLA_VXLAN.PORT, portBytes(kind.port)),
          attribute(IFLA_VXLAN.PORT_RANGE, ...kind.sourcePorts.map(portBytes)),
          attribute(IFLA_VXLAN.LEARNING, Buffer.of(0)),
          attribute(IFLA_VXLAN.PROXY, Buffer.of(1)),
        ),
      ];
    }
    case 'macvlan':
    case 'ipvlan':
      return [attribute(IFLA.LINK, int32(resolver.linkIndex(kind.parent))), linkInfo(modeAttribute(kind))];
  }
}

function modeAttribute({ type, mode }: { readonly type: 'macvlan' | 'ipvlan'; readonly mode: string }): Buffer {
  const modes = type === 'macvlan' ? MACVLAN_MODES : IPVLAN_MODES;
  const value = modes.get(mode);
  if (value === undefined) throw new Error(`the mode must be one of ${[...modes.keys()].join(', ')}`);
  return type === 'macvlan'
    ? attribute(IFLA_MACVLAN_MODE, int32(value))
    : attribute(IFLA_IPVLAN_MODE, Buffer.of(value, 0));
}

function encodeAddress({ action, address, device, isUnique }: AddressRequest, resolver: Resolver): Message {
  const { bytes, length } = parseRange(address);
  const isLoopback = bytes.length === 4 && bytes[0] === 127;
  const scope = isLoopback ? RT_SCOPE.HOST : RT_SCOPE.UNIVERSE;
  const header = [
    Buffer.of(familyOf(bytes), length, isUnique ? IFA_F_NODAD : 0, scope),
    int32(resolver.linkIndex(device)),
  ];
  return {
    type: action === 'delete' ? RTM.DELADDR : RTM.NEWADDR,
    flags: ACTION_FLAGS[action],
    parts: [...header, attribute(IFA.LOCAL, bytes), attribute(IFA.ADDRESS, bytes)],
  };
}

function encodeRoute(route: RouteRequest, resolver: Resolver): Message {
  const { action, to, via, isOnLink, device, table = 'main', metric } = route;
  const anyAddress = route.family === 4 ? '0.0.0.0/0' : '::/0';
  const { bytes, length } = parseRange(to === 'default' ? anyAddress : to);
  // A deletion matches a route of any protocol and type.
  const [protocol, type] = action === 'delete' ? [0, 0] : [RTPROT_BOOT, RTN_UNICAST];
  const parts = [
    // `struct rtmsg`. Its table field has only 8 bits, so an attribute holds the table.
    Buffer.of(familyOf(bytes), length, 0, 0, 0, protocol, routeScope(route), type),
    int32(isOnLink ? RTNH_F_ONLINK : 0),
    attribute(RTA.DST, bytes),
    attribute(RTA.OIF, int32(resolver.linkIndex(device))),
    attribute(RTA.TABLE, int32(typeof table === 'number' ? table : RT_TABLE[table])),
  ];
  if (via !== undefined) parts.push(attribute(RTA.GATEWAY, gatewayBytes(via, bytes)));
  if (metric !== undefined) parts.push(attribute(RTA.PRIORITY, int32(metric)));
  return { type: action === 'delete' ? RTM.DELROUTE : RTM.NEWROUTE, flags: ACTION_FLAGS[action], parts };
}

/** The kernel would silently use the first four bytes of an IPv6 gateway for an IPv4 route. */
function gatewayBytes(via: string, destination: Buffer): Buffer {
  const bytes = ipAddressBytes(via);
  if (bytes.length !== destination.length) throw new Error('the gateway is of another address family');
  return bytes;
}

function routeScope({ action, family, via }: RouteRequest): number {
  if (family === 6) return RT_SCOPE.UNIVERSE;
  // In a deletion, this matches every scope.
  if (action === 'delete') return RT_SCOPE.NOWHERE;
  return via === undefined ? RT_SCOPE.LINK : RT_SCOPE.UNIVERSE;
}

function encodeRule({ from, table }: RuleRequest): Message {
  const { bytes, length } = parseRange(from);
  // `struct fib_rule_hdr`, and its flags
  const header = [Buffer.of(familyOf(bytes), 0, length, 0, 0, 0, 0, FR_ACT_TO_TBL), int32(0)];
  return {
    type: RTM.NEWRULE,
    flags: ACTION_FLAGS.add,
    parts: [...header, attribute(FRA.SRC, bytes), attribute(FRA.TABLE, int32(table))],
  };
}

function encodeNeighbor(request: NeighborRequest, resolver: Resolver): Message {
  const address = ipAddressBytes(request.address);
  const header = neighborHeader(familyOf(address), resolver.linkIndex(request.device), NUD.PERMANENT, 0);
  const parts = [header, attribute(NDA.DST, address)];
  if (request.action === 'delete') return { type: RTM.DELNEIGH, flags: 0, parts };
  parts.push(attribute(NDA.LLADDR, macBytes(request.mac)));
  return { type: RTM.NEWNEIGH, flags: ACTION_FLAGS.replace, parts };
}

function encodeFdbEntry({ action, device, mac, destination }: FdbRequest, resolver: Resolver): Message {
  // To a bridge, a permanent entry is one of its own addresses. One that it forwards must be static instead.
  const [owner, state] = destination === undefined ? [NTF.MASTER, NUD.REACHABLE] : [NTF.SELF, NUD.PERMANENT];
  const header = neighborHeader(AF_BRIDGE, resolver.linkIndex(device), state | NUD.NOARP, owner);
  const parts = [header, attribute(NDA.LLADDR, macBytes(mac))];
  if (destination !== undefined) parts.push(attribute(NDA.DST, ipAddressBytes(destination)));
  return { type: action === 'delete' ? RTM.DELNEIGH : RTM.NEWNEIGH, flags: ACTION_FLAGS[action], parts };
}

/** Encodes `struct ndmsg`. */
function neighborHeader(family: number, linkIndex: number, state: number, flags: number): Buffer {
  const header = Buffer.alloc(12);
  header.writeUInt8(family, 0);
  header.writeInt32LE(linkIndex, 4);
  header.writeUInt16LE(state, 8);
  header.writeUInt8(flags, 10);
  return header;
}

/** Parses a range in CIDR notation, or a single address. */
function parseRange(text: string): { readonly bytes: Buffer; readonly length: number } {
  const [, address = '', suffix] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bytes = ipAddressBytes(address);
  const bits = bytes.length * 8;
  const length = Number(suffix ?? bits);
  if (length > bits) throw new Error(`${text} has an invalid prefix length`);
  return { bytes, length };
}

function familyOf(address: Buffer): number {
  return address.length === 4 ? FAMILIES.ipv4 : FAMILIES.ipv6;
}

function nameAttribute(name: string): Buffer {
  // The kernel would end the name at a zero byte, and so select another link.
  const isValid = name !== '' && !name.includes('\0') && Buffer.byteLength(name) <= MAX_NAME_BYTES;
  if (!isValid) throw new Error(`"${name}" is not a valid device name`);
  return attribute(IFLA.IFNAME, Buffer.from(`${name}\0`));
}

function macBytes(text: string): Buffer {
  if (!/^[\da-f]{2}(:[\da-f]{2}){5}$/i.test(text)) throw new Error(`${text} is not a MAC address`);
  return Buffer.from(text.replaceAll(':', ''), 'hex');
}

function portBytes(port: number): Buffer {
  const encoded = Buffer.allocUnsafe(2);
  encoded.writeUInt16BE(port);
  return encoded;
}
