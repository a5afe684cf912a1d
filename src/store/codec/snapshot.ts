import type { Instant, RucheError } from '../../base/index.ts';
import { type Cluster, kindNames, requireReadableState } from '../../model/index.ts';
import type { Rows } from '../contents.ts';
import { storeError } from '../errors.ts';
import { isTableName, perTable, type TableName, type Tables } from '../tables.ts';
import { packer } from './packer.ts';
import { isRetiredTable } from './retired-tables.ts';
import { fromStoredForm, toStoredForm } from './stored-form.ts';

// snapshot: header chunk | slice chunk … | end chunk
// header: | u8 format version | msgpack { index, storeTime } |
// slice: msgpack { table, objects }
// end: msgpack { objects: total count }
// Storage and transport must preserve the chunk boundaries.

const FORMAT_VERSION = 1;

/** The maximum number of objects in a slice. Encoding 256 tasks takes 1 to 2 ms. */
const SLICE_OBJECTS = 256;

/**
 * A slice ends once its estimated size reaches this limit, so it can exceed it by one object of up to 1.5 MB. The WAL
 * accepts chunks of up to 16 MB, and Raft messages are limited to 4 MB.
 */
const SLICE_BYTES = 1_000_000;

/** The maximum encoded size of a number, or of the header of a string or object. */
const VALUE_BYTES = 9;

/** The state at one Raft log index. It references the objects without copying them. */
export interface CapturedState {
  readonly index: number;
  readonly storeTime: Instant;
  readonly tables: { readonly [T in TableName]: ReadonlyArray<Tables[T]> };
}

export interface SnapshotHeader {
  readonly index: number;
  readonly storeTime: Instant;
}

/** Copies the references to all objects, which takes 20 to 30 ms for a million tasks. */
export function captureState(rows: Rows, index: number, storeTime: Instant): CapturedState {
  return { index, storeTime, tables: perTable((table) => rows[table].toArray()) };
}

/** Lazily encodes a snapshot. Each chunk takes a few milliseconds, so the caller should yield between chunks. */
export function* snapshotSlices(state: CapturedState): Generator<Uint8Array> {
  yield headerChunk(state);
  let objects = 0;
  for (const table of kindNames) {
    const rows: readonly Tables[TableName][] = state.tables[table];
    for (let from = 0; from < rows.length;) {
      const slice = sliceFrom(rows, from);
      const packed = slice.map((object) => toStoredForm(table, object));
      yield new Uint8Array(packer.pack({ table, objects: packed }));
      from += slice.length;
      objects += slice.length;
    }
  }
  yield new Uint8Array(packer.pack({ objects }));
}

/** Passes each object of a snapshot to `put`, table by table. Throws `snapshot-version`, `snapshot-corrupt` or `state-too-old`. */
export async function readSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  put: (table: TableName, object: Tables[TableName]) => void,
): Promise<SnapshotHeader> {
  let header: SnapshotHeader | undefined;
  let objects = 0;
  let isComplete = false;
  for await (const chunk of chunks) {
    if (isComplete) throw corruptSnapshot('unexpected data after the end');
    if (header === undefined) {
      header = readHeader(chunk);
      continue;
    }
    const slice = decodeRecord(chunk);
    if (slice.table === undefined) {
      if (slice.objects !== objects)
        throw corruptSnapshot(`found ${objects} objects, expected ${String(slice.objects)}`);
      isComplete = true;
      continue;
    }
    if (!Array.isArray(slice.objects)) throw corruptSnapshot('a slice has an invalid object list');
    objects += slice.objects.length;
    if (isRetiredTable(slice.table)) continue;
    if (!isTableName(slice.table)) throw corruptSnapshot('a slice has an invalid table');
    // The casts are safe because a manager wrote this data and the WAL verifies its integrity.
    // The cluster is the first table, so a state that is too old is refused before its unknown tables are reached.
    if (slice.table === 'cluster')
      for (const { Internal } of slice.objects as Cluster[]) requireReadableState(Internal);
    for (const object of slice.objects) put(slice.table, fromStoredForm(slice.table, object as Tables[TableName]));
  }
  if (header === undefined || !isComplete) throw corruptSnapshot('the end marker is missing');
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

/** Returns an upper bound on the encoded size, at three bytes per character. Keys count, because they can be long. */
function estimatedBytes(value: unknown): number {
  if (typeof value === 'string') return VALUE_BYTES + 3 * value.length;
  if (typeof value !== 'object' || value === null) return VALUE_BYTES;
  let bytes = VALUE_BYTES;
  // This is a hot path, measured by the `store` benchmark with a million tasks. It avoids allocating key lists. Arrays
  // have their own loop, because a shared loop makes V8 recompile repeatedly and takes three times as long.
  if (Array.isArray(value)) {
    for (const item of value) bytes += estimatedBytes(item);
    return bytes;
  }
  for (const name in value) bytes += 3 * name.length + estimatedBytes(value[name as keyof typeof value]);
  return bytes;
}

function headerChunk({ index, storeTime }: CapturedState): Uint8Array {
  const body = packer.pack({ index, storeTime });
  const chunk = new Uint8Array(body.length + 1);
  chunk[0] = FORMAT_VERSION;
  chunk.set(body, 1);
  return chunk;
}

function readHeader(chunk: Uint8Array): SnapshotHeader {
  const version = chunk[0];
  if (version !== FORMAT_VERSION)
    throw storeError('snapshot-version', { version: version ?? 0, supported: FORMAT_VERSION });
  const { index, storeTime } = decodeRecord(chunk.subarray(1));
  if (typeof index !== 'number' || typeof storeTime !== 'number')
    throw corruptSnapshot('the header has no index or store time');
  return { index, storeTime };
}

function decodeRecord(chunk: Uint8Array): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = packer.unpack(chunk);
  } catch (cause) {
    throw corruptSnapshot('a chunk is not valid MessagePack', cause);
  }
  if (typeof value !== 'object' || value === null) throw corruptSnapshot('a chunk is not an object');
  // The value is an object, and the caller validates each field.
  return value as Record<string, unknown>;
}

function corruptSnapshot(problem: string, cause?: unknown): RucheError {
  return storeError('snapshot-corrupt', { problem, ...(cause === undefined ? {} : { cause }) });
}
