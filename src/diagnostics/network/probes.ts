import { randomInt } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { internetChecksum } from '../../network/index.ts';
import { errorCode, NativeSocket, type SocketOptions, SystemCallError } from '../../os/index.ts';

/** A peer in the same data center replies within 1 ms, and one on another continent within 300 ms. */
const TIMEOUT_MS = 1_000;
/** One missing reply proves nothing, because a packet can be lost. */
const MAX_ATTEMPTS = 3;
/** Only the headers of a reply matter. */
const REPLY_BYTES = 128;
const IP_PMTUDISC_DO = 2;
const [DISCARD_PORT, DNS_PORT] = [9, 53];

const ECHO = {
  ipv4: { protocol: 'icmp', ipHeaderBytes: 20, requestType: 8, replyType: 0 },
  ipv6: { protocol: 'icmpv6', ipHeaderBytes: 40, requestType: 128, replyType: 129 },
} as const;

export interface ProbeTarget {
  /** The network namespace to probe from. Defaults to the namespace of this process. */
  readonly namespace?: string;
  readonly address: string;
}

/** Reports whether a host replies to an ICMP echo request of the given IP packet size, with fragmentation disabled. */
export async function respondsToPing(target: ProbeTarget, bytes = 64): Promise<boolean> {
  // A manager can be known by its name.
  const host = await lookup(target.address, { order: 'ipv4first' });
  const family = host.family === 6 ? 'ipv6' : 'ipv4';
  const { protocol, ipHeaderBytes, requestType, replyType } = ECHO[family];
  const request = echoRequest(requestType, bytes - ipHeaderBytes);
  return await succeeds(target, { family, type: 'raw', protocol }, MAX_ATTEMPTS, async (socket) => {
    if (family === 'ipv4') socket.setOption('IP_MTU_DISCOVER', IP_PMTUDISC_DO);
    else socket.setOption('IPV6_DONTFRAG', 1);
    socket.sendTo({ host: host.address, port: 0 }, request);
    // The socket receives all ICMP messages of the namespace. Only those of IPv4 come with their IP header.
    const packet = Buffer.alloc(REPLY_BYTES);
    for (;;) {
      const length = await socket.read(packet);
      const message = packet.subarray(family === 'ipv4' ? (packet.readUInt8(0) & 0xf) * 4 : 0, length);
      if (message[0] === replyType && message.subarray(4, 8).equals(request.subarray(4, 8))) return;
    }
  });
}

/** Reports whether a DNS server responds to a query. */
export function respondsToDns(target: ProbeTarget): Promise<boolean> {
  return succeeds(target, { family: 'ipv4', type: 'datagram' }, MAX_ATTEMPTS, async (socket) => {
    await socket.connect({ host: target.address, port: DNS_PORT });
    await socket.write([rootNsQuery()]);
    await socket.read(Buffer.alloc(REPLY_BYTES));
  });
}

/** Reports whether a host responds to a TCP SYN. A reset counts as a response. */
export function respondsToTcp(target: ProbeTarget): Promise<boolean> {
  return succeeds(target, { family: 'ipv4', type: 'stream' }, 1, (socket) =>
    socket.connect({ host: target.address, port: DISCARD_PORT }).catch((error: unknown) => {
      if (errorCode(error) !== 'ECONNREFUSED') throw error;
    }),
  );
}

/** Reports whether an exchange on a new socket completes in time, in any of the attempts. */
async function succeeds(
  target: ProbeTarget,
  options: SocketOptions,
  attempts: number,
  exchange: (socket: NativeSocket) => Promise<void>,
): Promise<boolean> {
  const namespace = target.namespace === undefined ? undefined : `/run/netns/${target.namespace}`;
  for (let attempt = 0; attempt < attempts; attempt++) {
    try {
      using socket = await NativeSocket.open({ ...options, namespace });
      socket.closeAfter(TIMEOUT_MS);
      await exchange(socket);
      return true;
    } catch (error) {
      // The kernel refuses a packet that is too large, has no route or is dropped by the local firewall.
      if (!(error instanceof SystemCallError)) throw error;
    }
  }
  return false;
}

/** Builds an echo request with a random identifier and sequence number. For IPv6, the kernel replaces the checksum. */
function echoRequest(type: number, bytes: number): Buffer {
  const message = Buffer.alloc(bytes);
  message.writeUInt8(type);
  message.writeUInt32BE(randomInt(2 ** 32), 4);
  message.writeUInt16BE(internetChecksum(message), 2);
  return message;
}

/** Builds a DNS query for the NS records of the root zone. Any DNS server responds to it, if only with an error. */
function rootNsQuery(): Buffer {
  return Buffer.from([0x72, 0x75, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1]);
}
