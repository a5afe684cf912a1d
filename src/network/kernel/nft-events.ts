import { addAbortListener } from 'node:events';
import { type Cancel, messageOf } from '../../base/index.ts';
import { NativeSocket } from '../../os/index.ts';
import { SIGNATURE, tableName } from '../plan/rules.ts';
import type { FollowHandlers } from './follow.ts';

/** Constants from linux/netlink.h and linux/netfilter. */
const NFTABLES_GROUP = 0x40;
const SUBSYSTEM = 10;
const [NEW_CHAIN, NEW_GENERATION] = [3, 15].map((message) => (SUBSYSTEM << 8) | message);

/** A large transaction that loses its signature is mistaken for a foreign change, so the kernel may queue this much. */
const QUEUE_BYTES = 16 * 1024 * 1024;
/** The kernel puts at most 8 KiB of notifications into one packet. */
const PACKET_BYTES = 65_536;

/**
 * Passes on the raw nftables messages of all namespaces that have an ID on the host. `nft monitor` would cover only one.
 *
 * @param namespace The path of the host's namespace, if it is not that of this process.
 */
export function followRules({ data, end }: FollowHandlers, namespace?: string): Cancel {
  const canceled = new AbortController();
  const follow = async () => {
    using socket = await NativeSocket.open({ family: 'netlink', type: 'raw', protocol: 'netfilter', namespace });
    using _ = addAbortListener(canceled.signal, () => socket.close());
    socket.setOption('NETLINK_LISTEN_ALL_NSID', 1);
    socket.setOption('NETLINK_NO_ENOBUFS', 1);
    socket.setOption('SO_RCVBUFFORCE', QUEUE_BYTES);
    socket.bind({ groups: NFTABLES_GROUP });
    const packet = Buffer.allocUnsafe(PACKET_BYTES);
    for (;;) data(Buffer.from(packet.subarray(0, await socket.read(packet))));
  };
  follow().catch((error: unknown) => {
    if (!canceled.signal.aborted) end(messageOf(error));
  });
  return () => canceled.abort();
}

const MANAGED_TABLE = Buffer.from(`${tableName('inet').split(' ')[1]}\0`);
const SIGNATURE_BYTES = Buffer.from(`${SIGNATURE}\0`);
const HEADER_BYTES = 16;

/** The limit on incomplete transactions. A transaction never completes if the kernel dropped its last message. */
const MAX_OPEN_TRANSACTIONS = 1_024;

/**
 * Returns a parser for the monitor's output. It calls `onChanged` when another process's transaction has changed one of
 * Ruche's tables, and `onCommit` for every transaction. Each message is aligned to 4 bytes:
 *
 *   | u32 length | u16 type | u16 flags | u32 sequence | u32 port | u8 family … attributes |
 */
export function detectForeignChanges(onChanged: () => void, onCommit: () => void): (chunk: Buffer) => void {
  let buffered: Buffer = Buffer.alloc(0);
  /**
   * Whether each open transaction has Ruche's signature, by the sender's netlink port. Transactions from different
   * namespaces are interleaved.
   */
  const open = new Map<number, boolean>();
  const handleMessage = (message: Buffer): void => {
    const [type, port] = [message.readUInt16LE(4), message.readUInt32LE(12)];
    if (type === NEW_GENERATION) {
      if (open.get(port) === false) onChanged();
      open.delete(port);
      onCommit();
    } else if (open.get(port) !== true && message.includes(MANAGED_TABLE)) {
      if (open.size >= MAX_OPEN_TRANSACTIONS) open.clear();
      open.set(port, type === NEW_CHAIN && message.includes(SIGNATURE_BYTES));
    }
  };
  return (chunk) => {
    buffered = Buffer.concat([buffered, chunk]);
    while (buffered.length >= HEADER_BYTES) {
      const length = (buffered.readUInt32LE(0) + 3) & ~3;
      if (buffered.length < length) return;
      handleMessage(buffered.subarray(0, length));
      buffered = buffered.subarray(length);
    }
  };
}
