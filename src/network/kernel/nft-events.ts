import { SIGNATURE, tableOf } from '../plan/rules.ts';

/** Of linux/netlink.h and linux/netfilter: what goes on in nftables, in all namespaces that the machine has a number for. */
const [NETLINK, RAW, NETFILTER, OPTIONS] = [16, 3, 12, 270];
const SUBSYSTEM = 10;
const [NEW_CHAIN, NEW_GENERATION] = [3, 15].map((message) => (SUBSYSTEM << 8) | message);

/**
 * Writes the kernel's messages as they are; `nft monitor` would hear of one namespace alone. The address names the group of nftables, the
 * options are all namespaces, and no end when it is told more than it can read.
 */
export const RULES_MONITOR = [
  'socat',
  '-u',
  '-b1048576',
  `SOCKET-RECV:${NETLINK}:${RAW}:${NETFILTER}:x0000x00000000x40000000,${[8, 5].map((option) => `setsockopt-listen=${OPTIONS}:${option}:x01000000`).join(',')}`,
  '-',
];

const OUR_TABLE = Buffer.from(`${tableOf('inet').split(' ')[1]}\0`);
const OUR_SIGNATURE = Buffer.from(`${SIGNATURE}\0`);
const HEADER_BYTES = 16;

/** Transactions whose end has not come; where the kernel dropped messages it never does. */
const MAX_OPEN = 1_024;

/**
 * Takes what the monitor writes and calls back when another's transaction changed anything in a table of ours.
 *
 *     message: | u32 length | u16 type | u16 flags | u32 sequence | u32 port | u8 family … attributes |   aligned to 4 bytes
 */
export function changesByOthers(onChanged: () => void): (chunk: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);
  /** Whether each is signed, by the port of its sender: those of several namespaces come mixed. */
  const open = new Map<number, boolean>();
  const take = (message: Buffer): void => {
    const [type, port] = [message.readUInt16LE(4), message.readUInt32LE(12)];
    if (type === NEW_GENERATION) {
      if (open.get(port) === false) onChanged();
      open.delete(port);
    } else if (open.get(port) !== true && message.includes(OUR_TABLE)) {
      if (open.size >= MAX_OPEN) open.clear();
      open.set(port, type === NEW_CHAIN && message.includes(OUR_SIGNATURE));
    }
  };
  return (chunk) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= HEADER_BYTES) {
      const length = (rest.readUInt32LE(0) + 3) & ~3;
      if (rest.length < length) return;
      take(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
  };
}
