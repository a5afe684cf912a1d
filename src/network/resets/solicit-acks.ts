import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { ipAddressBytes, NativeSocket } from '../../os/index.ts';
import { internetChecksum } from '../checksum.ts';
import { isIpv4 } from '../plan/names.ts';
import type { Connection } from './listings.ts';

const [SYN, ACK] = [0x02, 0x10];
const IPPROTO_TCP = 6;
const HEADER_BYTES = 20;
const WINDOW_BYTES = 65_535;
/** Linux responds to one unexpected segment of a connection in 500 ms. */
const REPEAT_MS = 600;
/** Segments for an unreachable neighbor stay in the buffer, and they must not crowd out the others. */
const SEND_BUFFER_BYTES = 16 * 1024 * 1024;
/** The kernel delivers a segment during the call, so the daemon's other work gets a turn after this many. */
const SEGMENTS_PER_TURN = 100;

interface Segment {
  readonly flags: number;
  readonly isCorrupt?: boolean;
}

/**
 * Makes the remote ends of half-open TCP connections send an acknowledgment. The namespace has no socket for them, so its kernel
 * responds with a reset that has the right sequence number. See docs/design/networking.md#connection-resets.
 *
 * @param namespace The path of the network namespace that has the local addresses.
 * @throws The first error, after it has tried all connections.
 */
export async function solicitAcks(namespace: string, connections: readonly Connection[]): Promise<void> {
  const errors: unknown[] = [];
  const onError = (error: unknown) => void errors.push(error);
  const sendToAll = async (segment: Segment) => {
    for (const [source, group] of Map.groupBy(connections, ({ local }) => local.address))
      await sendFrom({ namespace, source }, group, segment, onError).catch(onError);
  };
  // This creates a conntrack entry without translation, so that a load balancer does not forward the response. The
  // receiver must discard the segment, because a reset from it would delete that entry.
  await sendToAll({ flags: ACK, isCorrupt: true });
  // Connection tracking lets a SYN-ACK pass with any sequence number, and the peer must respond (RFC 5961, section 4).
  await sendToAll({ flags: SYN | ACK });
  await delay(REPEAT_MS);
  await sendToAll({ flags: SYN | ACK });
  if (errors.length > 0) throw errors[0];
}

async function sendFrom(
  { namespace, source }: { readonly namespace: string; readonly source: string },
  connections: readonly Connection[],
  segment: Segment,
  onError: (error: unknown) => void,
): Promise<void> {
  const family = isIpv4(source) ? 'ipv4' : 'ipv6';
  using socket = await NativeSocket.open({ family, type: 'raw', protocol: 'tcp', namespace });
  socket.setOption('SO_SNDBUFFORCE', SEND_BUFFER_BYTES);
  socket.bind({ host: source, port: 0 });
  for (const [index, connection] of connections.entries()) {
    if (index % SEGMENTS_PER_TURN === 0) await nextTurn();
    try {
      socket.sendTo({ host: connection.remote.address, port: 0 }, encodeSegment(connection, segment));
    } catch (error) {
      onError(error);
    }
  }
}

/** See RFC 9293, section 3.1. Both sequence numbers are 0. */
function encodeSegment({ local, remote }: Connection, { flags, isCorrupt }: Segment): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(local.port, 0);
  header.writeUInt16BE(remote.port, 2);
  header.writeUInt8((HEADER_BYTES / 4) << 4, 12);
  header.writeUInt8(flags, 13);
  header.writeUInt16BE(WINDOW_BYTES, 14);
  // The sum is the same for the pseudo-headers of IPv4 and IPv6, although their layouts differ.
  const addresses = [local.address, remote.address].map(ipAddressBytes);
  const checksum = internetChecksum(Buffer.concat([...addresses, Buffer.of(0, IPPROTO_TCP, 0, HEADER_BYTES), header]));
  header.writeUInt16BE(isCorrupt ? checksum ^ 1 : checksum, 16);
  return header;
}
