/**
 * Checks MessagePack before msgpackr decodes it. That library has extensions of its own that cannot be turned off, and some take
 * quadratic time. It also allocates an array before it has seen the elements. See https://github.com/msgpack/msgpack/blob/master/spec.md.
 */

/** What follows the first byte of a value. */
interface Format {
  /** The length, if the first byte determines it. */
  readonly length: number;
  /** Otherwise, the size of the field that has the length. */
  readonly lengthBytes: number;
  /** How many nested values each unit of the length stands for. If this is 0, the length counts bytes. */
  readonly valuesPerUnit: number;
}

const BYTES = 0;
const ARRAY = 1;
const MAP = 2;
const FIXED_EXTENSION = 0xd4;
/** The sizes of the floats and the integers from 0xca to 0xd3. */
const NUMBER_BYTES = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8];

const fixed = (length: number, valuesPerUnit = BYTES): Format => ({ length, lengthBytes: 0, valuesPerUnit });
const sized = (lengthBytes: number, valuesPerUnit = BYTES): Format => ({ length: 0, lengthBytes, valuesPerUnit });

/** Returns `undefined` for an extension, and for the reserved byte 0xc1. */
function formatOf(first: number): Format | undefined {
  if (first <= 0x7f || first >= 0xe0 || [0xc0, 0xc2, 0xc3].includes(first)) return fixed(0);
  if (first <= 0x8f) return fixed(first - 0x80, MAP);
  if (first <= 0x9f) return fixed(first - 0x90, ARRAY);
  if (first <= 0xbf) return fixed(first - 0xa0);
  if (first >= 0xc4 && first <= 0xc6) return sized(2 ** (first - 0xc4));
  if (first >= 0xca && first <= 0xd3) return fixed(NUMBER_BYTES[first - 0xca] ?? 0);
  if (first >= 0xd9 && first <= 0xdb) return sized(2 ** (first - 0xd9));
  if (first === 0xdc || first === 0xdd) return sized(2 * (first - 0xdb), ARRAY);
  if (first === 0xde || first === 0xdf) return sized(2 * (first - 0xdd), MAP);
  return undefined;
}

const FORMATS = Array.from({ length: 256 }, (_, first) => formatOf(first));
/** msgpackr encodes `undefined` as the extension 0, with one byte of data. */
const UNDEFINED = fixed(2);

/**
 * Throws unless the bytes start with a complete value that has no extension, apart from `undefined`.
 *
 * @param maxValues Limits the entries of all arrays and maps together. One byte can become an object of 50 bytes or more.
 */
export function checkPlainMessagePack(bytes: Uint8Array, maxValues: number): void {
  let offset = 0;
  let values = 0;
  for (let pendingValues = 1; pendingValues > 0; pendingValues--) {
    const first = bytes[offset++];
    if (first === undefined) throw new Error('it is incomplete');
    const format = first === FIXED_EXTENSION && bytes[offset] === 0 ? UNDEFINED : FORMATS[first];
    if (format === undefined) throw new Error('it has an extension');

    let { length } = format;
    for (const end = offset + format.lengthBytes; offset < end; offset++) length = length * 256 + (bytes[offset] ?? 0);
    if (format.valuesPerUnit === BYTES) offset += length;
    else values += length;
    if (values > maxValues) throw new Error(`it has more than ${maxValues} values`);
    pendingValues += length * format.valuesPerUnit;
  }
  if (offset > bytes.length) throw new Error('it is incomplete');
}
