/**
 * A minimal DNS codec (RFC 1035). It parses a single question without name compression, and copies that question into
 * the response.
 *
 *   message   | u16 id | u16 flags | u16 questions | u16 answers | u16 authorities | u16 additionals | question | records |
 *   question  | name | u16 type | u16 class |
 *   record    | name | u16 type | u16 class | u32 TTL | u16 length | data |
 *   name      | u8 length | label | … | 0 |, or a pointer: u16 0xc000 + offset in the message
 */
const HEADER_BYTES = 12;
const MAX_LABEL_BYTES = 63;
const MAX_NAME_BYTES = 255;

export const types = { A: 1, PTR: 12, AAAA: 28, SRV: 33 } as const;
const OPT = 41;
const CLASS_IN = 1;

/** DNS response codes (RCODE). */
export const codes = {
  noError: 0,
  formatError: 1,
  serverFailure: 2,
  nxDomain: 3,
  notImplemented: 4,
  refused: 5,
} as const;

/** The UDP payload limit for clients without EDNS, and the limit for all clients, which avoids IP fragmentation. */
const DEFAULT_UDP_BYTES = 512;
const MAX_UDP_BYTES = 1_232;
export const MAX_TCP_BYTES = 0xffff;

/** The TTL is short because tasks are replaced frequently. */
const TTL_SECONDS = 1;

export interface Query {
  /** The lowercase name in wire format, without the terminating zero. See `wireName`. */
  readonly name: string;
  readonly type: number;
  /** Whether the class is IN. The other classes are obsolete. */
  readonly isInternet: boolean;
  /** The offset at which the question section ends. */
  readonly end: number;
  /** Whether the query uses EDNS. If so, the response has an OPT record too. */
  readonly hasEdns: boolean;
  /** The largest UDP response that the client accepts. */
  readonly maxBytes: number;
}

export interface Answer {
  readonly code: number;
  readonly records: readonly ResourceRecord[];
  /** The first record must stay first, so the records are not rotated. */
  readonly isOrdered?: boolean;
}

export interface ResourceRecord {
  readonly type: number;
  readonly data: Uint8Array;
}

/** Parses a query. Returns `undefined` if the message is malformed or unsupported. */
export function readQuery(message: Buffer): Query | undefined {
  // Only a standard query with exactly one question is supported.
  if (message.length < HEADER_BYTES + 5 || ((message[2] ?? 0) & 0xf8) !== 0 || message.readUInt16BE(4) !== 1)
    return undefined;
  let offset = HEADER_BYTES;
  for (let length = message[offset] ?? 0; length !== 0; length = message[offset] ?? 0) {
    offset += length + 1;
    if (length > MAX_LABEL_BYTES || offset - HEADER_BYTES >= MAX_NAME_BYTES || offset >= message.length)
      return undefined;
  }
  const end = offset + 5;
  if (end > message.length) return undefined;
  // An OPT record is expected directly after the question. It has the root name, the OPT type, and the client's UDP
  // payload size.
  const hasEdns = message.length >= end + 11 && message[end] === 0 && message.readUInt16BE(end + 1) === OPT;
  return {
    name: message.toString('latin1', HEADER_BYTES, offset).toLowerCase(),
    type: message.readUInt16BE(offset + 1),
    isInternet: message.readUInt16BE(offset + 3) === CLASS_IN,
    end,
    hasEdns,
    maxBytes: hasEdns
      ? Math.min(MAX_UDP_BYTES, Math.max(DEFAULT_UDP_BYTES, message.readUInt16BE(end + 3)))
      : DEFAULT_UDP_BYTES,
  };
}

export interface ResponseOptions {
  readonly maxBytes: number;
  /** A counter that selects the first record. Clients use the first address, so rotation spreads the load. */
  readonly rotation: number;
}

/**
 * Encodes a response. Records that do not fit are omitted and the TC flag is set, so that the client retries over TCP.
 * This is a hot path (see the `dns` benchmark).
 */
export function writeResponse(
  message: Buffer,
  { end, hasEdns }: Query,
  { code, records, isOrdered }: Answer,
  { maxBytes, rotation }: ResponseOptions,
): Buffer {
  const first = records.length === 0 || isOrdered ? 0 : rotation % records.length;
  let size = end + (hasEdns ? 11 : 0);
  let count = 0;
  for (; count < records.length; count++) {
    const { data } = records[(first + count) % records.length] as ResourceRecord; // The index is in range.
    if (size + 12 + data.length > maxBytes) break;
    size += 12 + data.length;
  }
  // A slab of the shared pool would outlive the young generation, and netd rarely has a full collection to free it.
  const response = Buffer.allocUnsafeSlow(size);
  message.copy(response, 0, 0, end);
  // Set QR and AA, set TC if truncated, and copy RD from the query.
  response[2] = 0x84 | (count < records.length ? 0x02 : 0) | ((message[2] ?? 0) & 0x01);
  response[3] = 0x80 | code;
  response.writeUInt16BE(count, 6);
  response.writeUInt16BE(0, 8);
  response.writeUInt16BE(hasEdns ? 1 : 0, 10);
  let offset = end;
  for (let index = 0; index < count; index++) {
    const { type, data } = records[(first + index) % records.length] as ResourceRecord; // The index is in range.
    response.writeUInt16BE(0xc000 | HEADER_BYTES, offset);
    response.writeUInt16BE(type, offset + 2);
    response.writeUInt16BE(CLASS_IN, offset + 4);
    response.writeUInt32BE(TTL_SECONDS, offset + 6);
    response.writeUInt16BE(data.length, offset + 10);
    response.set(data, offset + 12);
    offset += 12 + data.length;
  }
  if (hasEdns) {
    response.fill(0, offset);
    response.writeUInt16BE(OPT, offset + 1);
    response.writeUInt16BE(MAX_UDP_BYTES, offset + 3);
  }
  return response;
}

/**
 * Encodes the error response to an invalid query. Returns `undefined` if the message is itself a response, because two
 * servers could otherwise loop forever.
 */
export function writeErrorResponse(message: Buffer): Buffer | undefined {
  const [, , flags = 0] = message;
  if (message.length < HEADER_BYTES || (flags & 0x80) !== 0) return undefined;
  const response = Buffer.alloc(HEADER_BYTES);
  message.copy(response, 0, 0, 2);
  response[2] = 0x80 | flags;
  response[3] = (flags & 0x78) === 0 ? codes.formatError : codes.notImplemented;
  return response;
}

/** Converts a name to its lookup key: lowercase wire format (length-prefixed labels) without the final zero. */
export function wireName(name: string): string {
  return encodeLabels(name.toLowerCase());
}

function encodeLabels(name: string): string {
  return name
    .split('.')
    .map((label) => String.fromCharCode(label.length) + label)
    .join('');
}

/** Splits a name in wire format into its labels. */
export function labelsOf(wire: string): readonly string[] {
  const labels: string[] = [];
  for (let offset = 0; offset < wire.length; offset += wire.charCodeAt(offset) + 1)
    labels.push(wire.slice(offset + 1, offset + 1 + wire.charCodeAt(offset)));
  return labels;
}

/** Encodes a name as record data, and preserves its case as Docker does. */
export function nameData(name: string): Buffer {
  return Buffer.from(`${encodeLabels(name)}\0`, 'latin1');
}

// Adds the TCP framing: | u16 length | message |

export function framed(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(message.length + 2);
  frame.writeUInt16BE(message.length);
  frame.set(message, 2);
  return frame;
}

/** Yields the messages of a TCP connection. At most one incomplete message is buffered. */
export async function* readMessages(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of stream) {
    buffered = buffered.length === 0 ? chunk : Buffer.concat([buffered, chunk]);
    while (buffered.length >= 2 && buffered.length >= buffered.readUInt16BE() + 2) {
      const end = buffered.readUInt16BE() + 2;
      yield buffered.subarray(2, end);
      buffered = buffered.subarray(end);
    }
  }
}
