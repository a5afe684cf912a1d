import type { Instant, RucheError } from '../../base/index.ts';
import { kindNames } from '../../model/index.ts';
import type { Rows } from '../contents.ts';
import { storeError } from '../errors.ts';
import { isTableName, perTable, type TableName, type Tables } from '../tables.ts';
import { packer } from './packer.ts';

// snapshot: header chunk | slice chunk … | end chunk     chunk boundaries are kept by whoever carries it
// header:   | u8 format version | msgpack { index, storeTime } |
// slice:    msgpack { table, objects }
// end:      msgpack { objects: count of all }

const FORMAT_VERSION = 1;

/** Objects of one slice: encoding 256 tasks takes 1 to 2 ms. */
const SLICE_OBJECTS = 256;

/**
 * Where a slice of large objects ends, in estimated bytes. One object more fits in it, of up to 1.5 MB: a log takes no piece that is larger than
 * 16 MB, and managers send each other none beyond 4 MB.
 */
const SLICE_BYTES = 1_000_000;

/** Of a number, and of what stands before a text or an object. */
const VALUE_BYTES = 9;

/** The state at one log index: references only, no object is copied. */
export interface HeldState {
  readonly index: number;
  readonly storeTime: Instant;
  readonly tables: { readonly [T in TableName]: ReadonlyArray<Tables[T]> };
}

export interface SnapshotHeader {
  readonly index: number;
  readonly storeTime: Instant;
}

/** Copies the references: 20 to 30 ms for a million tasks. */
export function holdState(rows: Rows, index: number, storeTime: Instant): HeldState {
  return { index, storeTime, tables: perTable((table) => rows[table].toArray()) };
}

/**
 * The chunks of a snapshot, each encoded when it is asked for. Each step takes a few ms; the caller lets the event loop turn between
 * two.
 */
export function* snapshotSlices(held: HeldState): Generator<Uint8Array> {
  yield headerChunk(held);
  let objects = 0;
  for (const table of kindNames) {
    const rows: readonly Tables[TableName][] = held.tables[table];
    for (let from = 0; from < rows.length; ) {
      const slice = sliceFrom(rows, from);
      yield new Uint8Array(packer.pack({ table, objects: slice }));
      from += slice.length;
      objects += slice.length;
    }
  }
  yield new Uint8Array(packer.pack({ objects }));
}

/** Reads a snapshot and hands each object to `put`, table by table. Throws `snapshot-version` or `snapshot-damaged`. */
export async function readSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  put: (table: TableName, object: Tables[TableName]) => void,
): Promise<SnapshotHeader> {
  let header: SnapshotHeader | undefined;
  let objects = 0;
  let isWhole = false;
  for await (const chunk of chunks) {
    if (isWhole) throw damaged('it goes on after its end');
    if (header === undefined) {
      header = readHeader(chunk);
      continue;
    }
    const slice = recordOf(chunk);
    if (slice.table === undefined) {
      if (slice.objects !== objects) throw damaged(`it has ${objects} objects of ${String(slice.objects)}`);
      isWhole = true;
      continue;
    }
    if (!isTableName(slice.table) || !Array.isArray(slice.objects)) throw damaged('a slice names no table');
    // Sealed and written by ourselves: what the checksum of the log lets through is what we wrote.
    for (const object of slice.objects) put(slice.table, object as Tables[TableName]);
    objects += slice.objects.length;
  }
  if (header === undefined || !isWhole) throw damaged('its end is missing');
  return header;
}

function sliceFrom(rows: readonly Tables[TableName][], from: number): readonly Tables[TableName][] {
  let bytes = 0;
  let to = from;
  while (to < rows.length && to - from < SLICE_OBJECTS && bytes < SLICE_BYTES) {
    const object = rows[to];
    if (object !== undefined) bytes += estimatedBytes(object);
    to++;
  }
  return rows.slice(from, to);
}

/** At least what it takes encoded: a letter has up to three bytes. Any text may be large, also the name of a label. */
function estimatedBytes(value: unknown): number {
  if (typeof value === 'string') return VALUE_BYTES + 3 * value.length;
  if (typeof value !== 'object' || value === null) return VALUE_BYTES;
  let bytes = VALUE_BYTES;
  // Hot path, bench `store`: a million tasks. No list of the fields is made, and lists are apart: one loop over the places of both
  // takes three times as long, for V8 compiles it again and again.
  if (Array.isArray(value)) {
    for (const item of value) bytes += estimatedBytes(item);
    return bytes;
  }
  for (const name in value) bytes += 3 * name.length + estimatedBytes(value[name as keyof typeof value]);
  return bytes;
}

function headerChunk({ index, storeTime }: HeldState): Uint8Array {
  const body = packer.pack({ index, storeTime });
  const chunk = new Uint8Array(body.length + 1);
  chunk[0] = FORMAT_VERSION;
  chunk.set(body, 1);
  return chunk;
}

function readHeader(chunk: Uint8Array): SnapshotHeader {
  const version = chunk[0];
  if (version !== FORMAT_VERSION)
    throw storeError('snapshot-version', { version: version ?? 0, known: FORMAT_VERSION });
  const { index, storeTime } = recordOf(chunk.subarray(1));
  if (typeof index !== 'number' || typeof storeTime !== 'number') throw damaged('its header names no index');
  return { index, storeTime };
}

function recordOf(chunk: Uint8Array): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = packer.unpack(chunk);
  } catch (cause) {
    throw damaged('a slice cannot be read', cause);
  }
  if (typeof value !== 'object' || value === null) throw damaged('a slice is no record');
  // Checked: an object, whose fields the caller checks one by one.
  return value as Record<string, unknown>;
}

function damaged(problem: string, cause?: unknown): RucheError {
  return storeError('snapshot-damaged', { problem, ...(cause === undefined ? {} : { cause }) });
}
