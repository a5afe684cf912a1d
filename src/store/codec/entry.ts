import { assert, formatBytes, type Instant, messageOf, type RucheError } from '../../base/index.ts';
import { packAssign, unpackAssign } from '../assign.ts';
import {
  type Entry,
  type LoggedChange,
  type LoggedTransaction,
  MAX_CHANGES,
  type Precondition,
  sizeOf,
} from '../change.ts';
import { storeError } from '../errors.ts';
import { packer } from './packer.ts';
import { packPreconditions, unpackPreconditions } from './port-ranges.ts';
import { isRetiredTable } from './retired-tables.ts';
import { fromStoredForm, toStoredForm } from './stored-form.ts';

// entry: | u8 format version | u32 epoch | f64 store time in ms | u32 transaction count | transaction … |
// transaction: | u32 length | msgpack [preconditions, changes] |
// The fields are big-endian. An `assign` change is stored in the form that `packAssign` returns, and
// an object in that of `toStoredForm`.

const FORMAT_VERSION = 1;
const HEADER_BYTES = 17;
const LENGTH_BYTES = 4;

/**
 * The size limit of an entry, which fits the largest secret or config. A larger entry would delay heartbeats by more
 * than a tick on a 100 Mbit/s link.
 */
export const MAX_ENTRY_BYTES = 1_500_000;

/** The largest encoded transaction that fits in an entry. */
export const MAX_TRANSACTION_BYTES = MAX_ENTRY_BYTES - HEADER_BYTES - LENGTH_BYTES;

/** The fields that all transactions of an entry share. */
export type EntryHeader = Pick<Entry, 'epoch' | 'storeTime'>;

/**
 * Encodes one transaction. Transactions are encoded separately, so that their sizes are known before they are batched
 * into an entry.
 *
 * @throws `transaction-too-large` above `MAX_TRANSACTION_BYTES` or `MAX_CHANGES`.
 */
export function encodeTransaction(transaction: LoggedTransaction): Uint8Array {
  const { preconditions, changes } = transaction;
  const size = sizeOf(transaction);
  if (size > MAX_CHANGES) {
    throw storeError('transaction-too-large', { size: `${size} changes`, limit: `${MAX_CHANGES} changes` });
  }
  const packed = changes.map((change) => {
    if (change.kind === 'assign') return packAssign(change);
    return change.kind === 'put' ? { ...change, object: toStoredForm(change.table, change.object) } : change;
  });
  const body = packer.pack([packPreconditions(preconditions), packed]);
  if (body.length > MAX_TRANSACTION_BYTES) {
    throw storeError('transaction-too-large', {
      size: `${formatBytes(body.length)}`,
      limit: `${formatBytes(MAX_TRANSACTION_BYTES)}`,
    });
  }
  return Buffer.from(body);
}

/** Returns the bytes that an encoded transaction occupies in an entry. */
export function sizeInEntry(transaction: Uint8Array): number {
  return transaction.length + LENGTH_BYTES;
}

/** Builds an entry from encoded transactions. The caller must keep it within `MAX_ENTRY_BYTES`. */
export function joinEntry(header: EntryHeader, transactions: readonly Uint8Array[]): Uint8Array {
  let size = HEADER_BYTES;
  for (const transaction of transactions) size += sizeInEntry(transaction);
  assert(size <= MAX_ENTRY_BYTES, 'the entry exceeds the size limit', { size });
  const bytes = new Uint8Array(size);
  const fields = new DataView(bytes.buffer);
  fields.setUint8(0, FORMAT_VERSION);
  fields.setUint32(1, header.epoch);
  fields.setFloat64(5, header.storeTime);
  fields.setUint32(13, transactions.length);
  let offset = HEADER_BYTES;
  for (const transaction of transactions) {
    fields.setUint32(offset, transaction.length);
    bytes.set(transaction, offset + LENGTH_BYTES);
    offset += sizeInEntry(transaction);
  }
  return bytes;
}

/** Returns a copy of the entry with another store time, which the leader sets on forwarded proposals. */
export function withStoreTime(bytes: Uint8Array, storeTime: Instant): Uint8Array {
  // The entry is invalid, which the decoder will report.
  if (bytes.length < HEADER_BYTES) return bytes;
  const copy = new Uint8Array(bytes);
  new DataView(copy.buffer).setFloat64(5, storeTime);
  return copy;
}

export function encodeEntry(entry: Entry): Uint8Array {
  return joinEntry(
    entry,
    entry.transactions.map((transaction) => encodeTransaction(transaction)),
  );
}

/** Decodes an entry. Throws `entry-version` or `entry-corrupt`, both of which are fatal for the daemon. */
export function decodeEntry(bytes: Uint8Array): Entry {
  const version = bytes[0];
  if (version !== FORMAT_VERSION)
    throw storeError('entry-version', { version: version ?? 0, supported: FORMAT_VERSION });
  if (bytes.length < HEADER_BYTES) throw corruptEntry('the header is truncated');
  const fields = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const count = fields.getUint32(13);
  const transactions: LoggedTransaction[] = [];
  let offset = HEADER_BYTES;
  for (let number = 0; number < count; number++) {
    if (offset + LENGTH_BYTES > bytes.length) throw corruptEntry('a transaction is missing');
    const length = fields.getUint32(offset);
    const body = bytes.subarray(offset + LENGTH_BYTES, offset + LENGTH_BYTES + length);
    if (body.length !== length) throw corruptEntry('a transaction is truncated');
    transactions.push(decodeTransaction(body));
    offset += sizeInEntry(body);
  }
  if (offset !== bytes.length) throw corruptEntry('unexpected data after the end');
  return { version: 1, epoch: fields.getUint32(1), storeTime: fields.getFloat64(5), transactions };
}

function decodeTransaction(body: Uint8Array): LoggedTransaction {
  let value: unknown;
  try {
    value = packer.unpack(body);
  } catch (cause) {
    throw corruptEntry(messageOf(cause), cause);
  }
  if (!Array.isArray(value) || !Array.isArray(value[0]) || !Array.isArray(value[1]))
    throw corruptEntry('a transaction is malformed');
  // The casts are safe because `encodeTransaction` wrote this data and the WAL verifies its integrity.
  const preconditions = value[0].filter(isCurrent) as Precondition[];
  const changes = value[1].filter(isCurrent).map((change) => unpackAssign(change) ?? (change as LoggedChange));
  try {
    return { preconditions: unpackPreconditions(preconditions), changes: changes.map(withDecodedObject) };
  } catch (cause) {
    throw corruptEntry(messageOf(cause), cause);
  }
}

/** `checkEntry` has not run yet, so a precondition or a change may be null. */
function isCurrent(item: { readonly table?: unknown } | null): boolean {
  return !isRetiredTable(item?.table);
}

function withDecodedObject(change: LoggedChange): LoggedChange {
  // `checkEntry` has not run yet, so the change may be null.
  if (change?.kind !== 'put') return change;
  const object = fromStoredForm(change.table, change.object);
  return object === change.object ? change : ({ ...change, object } as LoggedChange); // The object keeps its type.
}

function corruptEntry(problem: string, cause?: unknown): RucheError {
  return storeError('entry-corrupt', { problem, ...(cause === undefined ? {} : { cause }) });
}
