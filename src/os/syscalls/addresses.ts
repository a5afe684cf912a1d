// The layouts of `struct sockaddr`. Both supported architectures are little-endian.
import { isIPv4, isIPv6 } from 'node:net';

export const FAMILIES = { unix: 1, ipv4: 2, ipv6: 10, netlink: 16 } as const;

export type SocketAddress =
  /** The host is an IP address without a zone. */
  | { readonly host: string; readonly port: number }
  | { readonly path: string }
  /** A bit mask of netlink's multicast groups. */
  | { readonly groups: number };

export function encodeAddress(address: SocketAddress): Buffer {
  if ('path' in address) return Buffer.concat([startAddress('unix', 2), Buffer.from(`${address.path}\0`)]);
  if ('groups' in address) {
    const encoded = startAddress('netlink', 12);
    encoded.writeUInt32LE(address.groups, 8);
    return encoded;
  }
  const host = ipAddressBytes(address.host);
  const [encoded, hostOffset] = host.length === 4 ? [startAddress('ipv4', 16), 4] : [startAddress('ipv6', 28), 8];
  encoded.writeUInt16BE(address.port, 2);
  host.copy(encoded, hostOffset);
  return encoded;
}

function startAddress(family: keyof typeof FAMILIES, sizeBytes: number): Buffer {
  const encoded = Buffer.alloc(sizeBytes);
  encoded.writeUInt16LE(FAMILIES[family]);
  return encoded;
}

/** Returns the 4 or 16 bytes of an IP address in network order. Throws if the text is anything else. */
export function ipAddressBytes(text: string): Buffer {
  if (isIPv4(text)) return Buffer.from(text.split('.').map(Number));
  if (!isIPv6(text) || text.includes('%')) throw new Error(`${text} is not an IP address`);
  const groupBytes = (group: string) =>
    isIPv4(group) ? ipAddressBytes(group) : Buffer.from(group.padStart(4, '0'), 'hex');
  const [head, tail] = text.split('::').map((part) => Buffer.concat(part.split(':').map(groupBytes)));
  const bytes = Buffer.alloc(16);
  head?.copy(bytes);
  tail?.copy(bytes, bytes.length - tail.length);
  return bytes;
}
