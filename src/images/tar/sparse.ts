// Reads the sparse files of pax archives, which GNU tar writes with --sparse and bsdtar writes by default.
// See "Storing Sparse Files" in the manual of GNU tar.
import { LineBuffer } from '../../base/index.ts';
import { invalidArchive } from '../errors.ts';
import type { ByteReader } from './byte-reader.ts';
import { BLOCK_BYTES } from './header.ts';

/** The list of regions is kept in memory. A database that punches a hole into each page of 16 KiB reaches this at 16 GB in one file. */
const MAX_REGIONS = 1_000_000;
const ZEROS = Buffer.alloc(256 * 1024);

/** A part of a sparse file that the archive stores. Everything between the regions is zero. */
export interface Region {
  readonly offset: number;
  readonly sizeBytes: number;
}

export interface SparseFile {
  /** The size including the holes. */
  readonly sizeBytes: number;
  /** In ascending order and without overlaps. */
  readonly regions: readonly Region[];
  /** How much of the entry's body the list of regions occupied. */
  readonly mapBytes: number;
}

/**
 * Reads the layout of a file in the sparse formats 0.1 and 1.0. In the latter, the layout is at the start of the body, so this consumes it.
 *
 * @param bodyBytes The size of the entry's body in the archive.
 * @returns `undefined` if the pax records describe neither format.
 * @throws {RucheError} `image-archive-invalid` if the layout does not match the sizes.
 */
export async function readSparseFile(
  bytes: ByteReader,
  name: string,
  records: ReadonlyMap<string, string>,
  bodyBytes: number,
): Promise<SparseFile | undefined> {
  const hasMapInBody = records.get('GNU.sparse.major') === '1' && records.get('GNU.sparse.minor') === '0';
  const recordedMap = records.get('GNU.sparse.map');
  if (!hasMapInBody && recordedMap === undefined) return undefined;
  const { numbers, mapBytes } = hasMapInBody
    ? await readMap(bytes, name, bodyBytes)
    : { numbers: recordedMap?.split(',').map(parseNumber) ?? [], mapBytes: 0 };
  const sizeBytes = parseNumber(records.get('GNU.sparse.realsize') ?? records.get('GNU.sparse.size'));
  const regions: Region[] = [];
  let end = 0;
  for (let at = 0; at < numbers.length; at += 2) {
    const [offset, length] = [numbers[at], numbers[at + 1]];
    if (offset === undefined || length === undefined || offset < end) throw invalidMap();
    end = offset + length;
    regions.push({ offset, sizeBytes: length });
  }
  const storedBytes = regions.reduce((sum, region) => sum + region.sizeBytes, mapBytes);
  if (end > sizeBytes || storedBytes !== bodyBytes) throw invalidMap();
  return { sizeBytes, regions, mapBytes };
}

/** Yields the whole content of a sparse file. `readStored` yields the next bytes of the entry's body. */
export async function* fillHoles(
  { sizeBytes, regions }: SparseFile,
  readStored: (sizeBytes: number) => AsyncIterable<Buffer>,
): AsyncGenerator<Buffer> {
  let position = 0;
  for (const region of [...regions, { offset: sizeBytes, sizeBytes: 0 }]) {
    for (; position < region.offset; position += ZEROS.length) yield ZEROS.subarray(0, region.offset - position);
    yield* readStored(region.sizeBytes);
    position = region.offset + region.sizeBytes;
  }
}

/** Reads whole blocks with one number on each line: the number of regions, and then the offset and size of each. */
async function readMap(
  bytes: ByteReader,
  name: string,
  bodyBytes: number,
): Promise<{ numbers: number[]; mapBytes: number }> {
  const numbers: number[] = [];
  let regionCount: number | undefined;
  const buffer = new LineBuffer();
  for (let mapBytes = BLOCK_BYTES; mapBytes <= bodyBytes; mapBytes += BLOCK_BYTES) {
    const block = await bytes.read(BLOCK_BYTES);
    if (block.length < BLOCK_BYTES) throw invalidArchive('unexpected EOF');
    for (const line of buffer.push(block.toString('latin1'))) {
      if (regionCount === undefined) regionCount = parseNumber(line);
      else numbers.push(parseNumber(line));
      if (regionCount > MAX_REGIONS) throw tooManyRegions(name);
      if (numbers.length === 2 * regionCount) return { numbers, mapBytes };
    }
    if (buffer.partial.length > BLOCK_BYTES) break;
  }
  throw invalidMap();
}

function parseNumber(text: string | undefined): number {
  if (text === undefined || !/^\d{1,15}$/.test(text)) throw invalidMap();
  return Number(text);
}

const invalidMap = () => invalidArchive('a sparse file has an invalid list of regions');

const tooManyRegions = (name: string) =>
  invalidArchive(
    `the sparse file ${JSON.stringify(name)} has more than ${MAX_REGIONS} holes; replace it with a copy from "cp --sparse=never"`,
  );
