import { SIGNATURE, tableName } from '../plan/rules.ts';

/** Constants from linux/netlink.h and linux/netfilter. */
const [NETLINK, RAW, NETFILTER, OPTIONS] = [16, 3, 12, 270];
const SUBSYSTEM = 10;
const [NEW_CHAIN, NEW_GENERATION] = [3, 15].map((message) => (SUBSYSTEM << 8) | message);

/**
 * A command that prints raw nftables netlink messages. `nft monitor` would cover only one namespace. The address
 * selects the nftables multicast group. The socket options are NETLINK_LISTEN_ALL_NSID, NETLINK_NO_ENOBUFS and
 * SO_RCVBUFFORCE. The buffer has 16 MiB, because a large transaction that loses its signature is mistaken for a
 * foreign change.
 */
export const RULES_MONITOR = [
  'socat',
  '-u',
  '-b1048576',
  `SOCKET-RECV:${NETLINK}:${RAW}:${NETFILTER}:x0000x00000000x40000000,${[8, 5].map((option) => `setsockopt-listen=${OPTIONS}:${option}:x01000000`).join(',')},setsockopt-listen=1:33:x00000001`,
  '-',
];

const MANAGED_TABLE = Buffer.from(`${tableName('inet').split(' ')[1]}\0`);
const SIGNATURE_BYTES = Buffer.from(`${SIGNATURE}\0`);
const HEADER_BYTES = 16;

/** The limit on incomplete transactions. A transaction never completes if the kernel dropped its last message. */
const MAX_OPEN_TRANSACTIONS = 1_024;

/**
 * Returns a parser for the monitor's output. It calls `onChanged` when another process's transaction has changed one of
 * Ruche's tables. Each message is aligned to 4 bytes:
 *
 *   | u32 length | u16 type | u16 flags | u32 sequence | u32 port | u8 family … attributes |
 */
export function detectForeignChanges(onChanged: () => void): (chunk: Buffer) => void {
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
