import { assert, type Instant, messageOf, type RucheError } from '../../base/index.ts';
import { packAssign, unpackAssign } from '../assign.ts';
import { type Change, type Entry, MAX_CHANGES, type Precondition, sizeOf, type Transaction } from '../change.ts';
import { storeError } from '../errors.ts';
import { idOf } from '../tables.ts';
import { packer } from './packer.ts';

// entry: | u8 format version | u32 epoch | f64 store time, ms | u32 transactions | transaction … |     big-endian
// transaction: | u32 length | msgpack [preconditions, changes] |     an `assign` in the form that `packAssign` gives it

const FORMAT_VERSION = 1;
const HEADER_BYTES = 17;
const LENGTH_BYTES = 4;

/** One entry; larger ones delay heartbeats on a 100 Mbit link by more than a tick. The largest secret or config fits. */
export const MAX_ENTRY_BYTES = 1_500_000;

/** Most bytes of an encoded transaction, so that an entry can hold it. */
export const MAX_TRANSACTION_BYTES = MAX_ENTRY_BYTES - HEADER_BYTES - LENGTH_BYTES;

/** What all transactions of an entry share. */
export type EntryHeader = Pick<Entry, 'epoch' | 'storeTime'>;

/**
 * One transaction in its encoded form; entries are made of these, so that each is encoded once and its size is known before it is
 * put with others. `transaction-too-large` beyond `MAX_TRANSACTION_BYTES` or `MAX_CHANGES`.
 */
export function encodeTransaction(transaction: Transaction): Uint8Array {
  const { preconditions, changes } = transaction;
  const size = sizeOf(transaction);
  if (size > MAX_CHANGES) {
    throw storeError('transaction-too-large', { size: `${size} changes`, limit: `${MAX_CHANGES} changes` });
  }
  const packed = changes.map((change) => (change.kind === 'assign' ? packAssign(change) : change));
  const body = packer.pack([preconditions, packed]);
  if (body.length > MAX_TRANSACTION_BYTES) {
    throw storeError('transaction-too-large', {
      size: `${body.length} bytes`,
      limit: `${MAX_TRANSACTION_BYTES} bytes`,
    });
  }
  return Buffer.from(body);
}

/** Bytes that an encoded transaction takes in an entry. */
export function sizeInEntry(transaction: Uint8Array): number {
  return transaction.length + LENGTH_BYTES;
}

/** An entry of encoded transactions. The caller keeps it within `MAX_ENTRY_BYTES`. */
export function joinEntry(header: EntryHeader, transactions: readonly Uint8Array[]): Uint8Array {
  let size = HEADER_BYTES;
  for (const transaction of transactions) size += sizeInEntry(transaction);
  assert(size <= MAX_ENTRY_BYTES, 'an entry keeps its limit', { size });
  const bytes = new Uint8Array(size);
  const fields = new DataView(bytes.buffer);
  fields.setUint8(0, FORMAT_VERSION);
  fields.setUint32(1, header.epoch);
  fields.setFloat64(5, header.storeTime);
  fields.setUint32(13, transactions.length);
  let at = HEADER_BYTES;
  for (const transaction of transactions) {
    fields.setUint32(at, transaction.length);
    bytes.set(transaction, at + LENGTH_BYTES);
    at += sizeInEntry(transaction);
  }
  return bytes;
}

/** The same entry at another store time: a leader puts its own on what other managers propose. */
export function entryAt(bytes: Uint8Array, storeTime: Instant): Uint8Array {
  // No entry: whoever reads it says so.
  if (bytes.length < HEADER_BYTES) return bytes;
  const timed = new Uint8Array(bytes);
  new DataView(timed.buffer).setFloat64(5, storeTime);
  return timed;
}

export function encodeEntry(entry: Entry): Uint8Array {
  return joinEntry(entry, entry.transactions.map(encodeTransaction));
}

/** Reads an entry. Throws `entry-version` or `entry-damaged`: the daemon can't go on then. */
export function decodeEntry(bytes: Uint8Array): Entry {
  const version = bytes[0];
  if (version !== FORMAT_VERSION) throw storeError('entry-version', { version: version ?? 0, known: FORMAT_VERSION });
  if (bytes.length < HEADER_BYTES) throw damaged('its header is cut');
  const fields = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const count = fields.getUint32(13);
  const transactions: Transaction[] = [];
  let at = HEADER_BYTES;
  for (let number = 0; number < count; number++) {
    if (at + LENGTH_BYTES > bytes.length) throw damaged('a transaction is missing');
    const length = fields.getUint32(at);
    const body = bytes.subarray(at + LENGTH_BYTES, at + LENGTH_BYTES + length);
    if (body.length !== length) throw damaged('a transaction is cut');
    transactions.push(decodeTransaction(body));
    at += sizeInEntry(body);
  }
  if (at !== bytes.length) throw damaged('it goes on after its end');
  return { version: 1, epoch: fields.getUint32(1), storeTime: fields.getFloat64(5), transactions };
}

function decodeTransaction(body: Uint8Array): Transaction {
  let value: unknown;
  try {
    value = packer.unpack(body);
  } catch (cause) {
    throw damaged(messageOf(cause), cause);
  }
  if (!Array.isArray(value) || !Array.isArray(value[0]) || !Array.isArray(value[1])) throw damaged('no transaction');
  // Written by `encodeTransaction` and sealed by the log: what its checksum lets through is what was written.
  const changes = value[1].map((change) => unpackAssign(change) ?? (change as Change));
  return { preconditions: value[0] as Precondition[], changes };
}

function damaged(problem: string, cause?: unknown): RucheError {
  return storeError('entry-damaged', { problem, ...(cause === undefined ? {} : { cause }) });
}

/**
 * Cuts a transaction whose changes need not be applied together into such that keep `MAX_CHANGES`. A precondition goes with the
 * change of the object that it names, or with all parts when no change does.
 */
export function splitTransaction({ preconditions, changes }: Transaction, limit = MAX_CHANGES): readonly Transaction[] {
  if (changes.length <= limit) return [{ preconditions, changes }];
  const partOf = new Map<string, number>();
  const parts: { preconditions: Precondition[]; changes: Change[] }[] = [];
  for (const [place, change] of changes.entries()) {
    const part = Math.floor(place / limit);
    parts[part] ??= { preconditions: [], changes: [] };
    parts[part].changes.push(change);
    if (change.kind !== 'assign')
      partOf.set(`${change.table}/${change.kind === 'put' ? idOf(change.object) : change.id}`, part);
  }
  for (const precondition of preconditions) {
    const part = 'id' in precondition ? partOf.get(`${precondition.table}/${precondition.id}`) : undefined;
    for (const [number, one] of parts.entries()) {
      if (part === undefined || part === number) one.preconditions.push(precondition);
    }
  }
  return parts;
}
