// The fixed-size form of the task and node records that make up almost all endpoint traffic. A record is split into a
// header, which has the fields that its peers usually share, and a row with the fields that identify it.
//
// task row: | ID | node ID | address | u24 slot | u8 flags | container ID |
// node row: | ID | address | data path address |

import { type EndpointRecord, isId, type NodeInNetwork, type TaskInNetwork } from '../../model/index.ts';

/** An ID has 25 base-36 digits. Four integers of 4 bytes hold 6 digits each, and one byte holds the last digit. */
const ID_BYTES = 17;
const ID_RADIX = 36;
const DIGITS_PER_WORD = 6;
const ID_WORDS = 4;
const WORD_BYTES = 4;
/** An IPv4 address, without and with its prefix length. */
const IP_BYTES = 4;
const CIDR_BYTES = 5;
const SLOT_BYTES = 3;
const CONTAINER_BYTES = 6;

const IS_SERVING = 1;
const HAS_CONTAINER = 2;

export const ROW_BYTES = {
  task: 2 * ID_BYTES + CIDR_BYTES + SLOT_BYTES + 1 + CONTAINER_BYTES,
  node: ID_BYTES + CIDR_BYTES + IP_BYTES,
} as const;

/** The digest of a record depends on the order of its fields, so only a record that starts with these can be rebuilt. */
const TASK_FIELDS = 'Kind,Network,ID,NodeID,ServiceID,Addresses,Interface,Slot,IsServing';
const NODE_FIELDS = 'Kind,Network,ID,Addresses,DataPathAddr';

export interface SplitRecord {
  readonly kind: keyof typeof ROW_BYTES;
  readonly header: readonly unknown[];
  readonly row: Buffer;
}

/** Splits a record. Returns `undefined` if `joinRecord` could not rebuild it exactly, such as one with an IPv6 address. */
export function splitRecord(record: EndpointRecord): SplitRecord | undefined {
  if (record.Kind === 'task') return splitTask(record);
  return record.Kind === 'node' ? splitNode(record) : undefined;
}

/** Rebuilds a record from a row of `ROW_BYTES[kind]` bytes. The caller must validate the result. */
export function joinRecord({ kind, header, row }: SplitRecord): unknown {
  let offset = 0;
  const take = (length: number) => {
    offset += length;
    return row.subarray(offset - length, offset);
  };
  const ID = unpackId(take(ID_BYTES));
  if (kind === 'node') {
    const [Network, others] = header;
    const Addresses = [unpackAddress(take(CIDR_BYTES))];
    return { Kind: kind, Network, ID, Addresses, DataPathAddr: unpackAddress(take(IP_BYTES)), ...Object(others) };
  }
  const [Network, ServiceID, Interface, others] = header;
  const NodeID = unpackId(take(ID_BYTES));
  const Addresses = [unpackAddress(take(CIDR_BYTES))];
  const Slot = take(SLOT_BYTES).readUIntBE(0, SLOT_BYTES);
  const flags = take(1).readUInt8();
  const IsServing = (flags & IS_SERVING) !== 0;
  const container = (flags & HAS_CONTAINER) !== 0 && { Container: take(CONTAINER_BYTES).toString('hex') };
  const required = { Kind: kind, Network, ID, NodeID, ServiceID, Addresses, Interface, Slot, IsServing };
  return { ...required, ...container, ...Object(others) };
}

function splitTask(record: TaskInNetwork): SplitRecord | undefined {
  const { Kind, Network, ID, NodeID, ServiceID, Addresses, Interface, Slot, IsServing, Container, ...others } = record;
  const fields = Container === undefined ? TASK_FIELDS : `${TASK_FIELDS},Container`;
  const address = packOnlyAddress(Addresses);
  const hasUsualIds = isId(ID) && isId(NodeID) && (Container === undefined || /^[0-9a-f]{12}$/.test(Container));
  const hasUsualSlot = Slot < 2 ** (8 * SLOT_BYTES);
  if (address === undefined || !hasUsualIds || !hasUsualSlot || !startsWithFields(record, fields)) return undefined;
  const row = Buffer.alloc(ROW_BYTES.task);
  let offset = writeId(row, NodeID, writeId(row, ID, 0));
  offset += address.copy(row, offset);
  offset = row.writeUIntBE(Slot, offset, SLOT_BYTES);
  offset = row.writeUInt8((IsServing ? IS_SERVING : 0) | (Container === undefined ? 0 : HAS_CONTAINER), offset);
  row.write(Container ?? '', offset, 'hex');
  return { kind: Kind, header: [Network, ServiceID, Interface, others], row };
}

function splitNode(record: NodeInNetwork): SplitRecord | undefined {
  const { Kind, Network, ID, Addresses, DataPathAddr, ...others } = record;
  const address = packOnlyAddress(Addresses);
  const dataPath = packAddress(DataPathAddr, IP_BYTES);
  if (address === undefined || dataPath === undefined || !isId(ID) || !startsWithFields(record, NODE_FIELDS))
    return undefined;
  const row = Buffer.alloc(ROW_BYTES.node);
  const offset = writeId(row, ID, 0);
  dataPath.copy(row, offset + address.copy(row, offset));
  return { kind: Kind, header: [Network, others], row };
}

function startsWithFields(record: EndpointRecord, fields: string): boolean {
  return `${Object.keys(record).join()},`.startsWith(`${fields},`);
}

/** Writes an ID, and returns the offset after it. */
function writeId(row: Buffer, id: string, start: number): number {
  let offset = start;
  for (let word = 0; word < ID_WORDS; word++) {
    const digits = id.slice(word * DIGITS_PER_WORD, (word + 1) * DIGITS_PER_WORD);
    offset = row.writeUInt32BE(Number.parseInt(digits, ID_RADIX), offset);
  }
  return row.writeUInt8(Number.parseInt(id.slice(-1), ID_RADIX), offset);
}

function unpackId(bytes: Buffer): string {
  const parts: string[] = [];
  for (let word = 0; word < ID_WORDS; word++) {
    const digits = bytes.readUInt32BE(word * WORD_BYTES).toString(ID_RADIX);
    parts.push(digits.padStart(DIGITS_PER_WORD, '0'));
  }
  parts.push(bytes.readUInt8(ID_BYTES - 1).toString(ID_RADIX));
  return parts.join('');
}

function packOnlyAddress([address, ...others]: readonly string[]): Buffer | undefined {
  return address === undefined || others.length > 0 ? undefined : packAddress(address, CIDR_BYTES);
}

/** Packs an IPv4 address into one byte for each of its numbers. Returns `undefined` for any other text. */
function packAddress(text: string, length: number): Buffer | undefined {
  const bytes = Buffer.from(text.split(/[./]/).map(Number));
  return bytes.length === length && unpackAddress(bytes) === text ? bytes : undefined;
}

function unpackAddress(bytes: Buffer): string {
  const address = bytes.subarray(0, IP_BYTES).join('.');
  return bytes.length === CIDR_BYTES ? `${address}/${bytes[IP_BYTES]}` : address;
}
