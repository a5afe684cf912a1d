import type { RucheError } from '../../base/index.ts';
import { engineError } from '../errors.ts';
import type { ContainerLogBatch, ContainerLogRecord } from '../interface/container.ts';

/**
 * The output of a container without a TTY is multiplexed into frames, one per line or partial line:
 *
 * `| u8 stream | 0 0 0 | u32 big-endian length | payload |`
 *
 * With `timestamps`, each payload starts with an RFC 3339 time with nanoseconds and a space. With a TTY, the output is
 * not framed. Each line then starts with a timestamp, as does each further chunk of a line that exceeds the engine's
 * buffer. With `details`, the line's attributes and another space follow each timestamp.
 */
const HEADER_BYTES = 8;

/** The engine splits lines at 16 KiB. Log drivers that use larger chunks also stay far below this limit. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;

/** The size of the engine's copy buffer. Every chunk of a long line except the last has this length. */
const CHUNK_BYTES = 16 * 1024;

const NEWLINE = 0x0a;
const SPACE = 0x20;

/** The maximum length of a timestamp prefix, with nanoseconds and a time zone offset. */
const MAX_TIMESTAMP_BYTES = 36;

/** Parses a multiplexed log stream that was requested with timestamps. */
export async function* framedRecords(
  address: string,
  chunks: AsyncIterable<Uint8Array>,
  hasDetails = false,
): AsyncGenerator<ContainerLogBatch> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    buffered = buffered.length === 0 ? Buffer.from(chunk) : Buffer.concat([buffered, chunk]);
    const batch: ContainerLogRecord[] = [];
    let offset = 0;
    try {
      while (buffered.length - offset >= HEADER_BYTES) {
        const streamType = buffered[offset];
        const length = buffered.readUInt32BE(offset + 4);
        if (streamType === undefined || streamType > 3 || length > MAX_FRAME_BYTES)
          throw malformed(address, 'invalid frame header');
        const end = offset + HEADER_BYTES + length;
        if (end > buffered.length) break;
        const bytes = buffered.subarray(offset + HEADER_BYTES, end);
        offset = end;
        if (streamType === 3) throw engineError('engine-returned-unavailable', { text: bytes.toString('utf8').trim() });
        batch.push(parseRecord(address, streamType === 2 ? 'stderr' : 'stdout', bytes, hasDetails));
      }
    } finally {
      // The records before an error frame are delivered first.
      if (batch.length > 0) yield batch;
    }
    buffered = buffered.subarray(offset);
  }
  if (buffered.length > 0) throw malformed(address, 'the stream ends in the middle of a frame');
}

/** Parses the log stream of a container with a TTY that was requested with timestamps. All records are stdout. */
export async function* terminalRecords(
  address: string,
  chunks: AsyncIterable<Uint8Array>,
  hasDetails = false,
): AsyncGenerator<ContainerLogBatch> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    buffered = Buffer.concat([buffered, chunk]);
    const batch: ContainerLogRecord[] = [];
    for (let end = recordEnd(buffered, false, hasDetails); end > 0; end = recordEnd(buffered, false, hasDetails)) {
      batch.push(parseRecord(address, 'stdout', buffered.subarray(0, end), hasDetails));
      buffered = buffered.subarray(end);
    }
    if (batch.length > 0) yield batch;
  }
  while (buffered.length > 0) {
    const end = recordEnd(buffered, true, hasDetails);
    yield [parseRecord(address, 'stdout', buffered.subarray(0, end), hasDetails)];
    buffered = buffered.subarray(end);
  }
}

/** Returns the end offset of the first record, or 0 if more data is needed. */
function recordEnd(bytes: Buffer, isEof: boolean, hasDetails: boolean): number {
  const afterTimestamp = bytes.indexOf(SPACE) + 1;
  const start = hasDetails ? bytes.indexOf(SPACE, afterTimestamp) + 1 : afterTimestamp;
  if (start === 0) return isEof ? bytes.length : 0;
  const newline = bytes.indexOf(NEWLINE, start);
  const lineEnd = newline < 0 ? bytes.length : newline + 1;
  const chunkEnd = start + CHUNK_BYTES;
  if (lineEnd > chunkEnd && timestampLength(bytes.subarray(chunkEnd)) > 0) return chunkEnd;
  const isCertain = newline >= 0 && (lineEnd <= chunkEnd || bytes.length >= chunkEnd + MAX_TIMESTAMP_BYTES);
  return isEof || isCertain ? lineEnd : 0;
}

function parseRecord(
  address: string,
  stream: ContainerLogRecord['stream'],
  bytes: Buffer,
  hasDetails: boolean,
): ContainerLogRecord {
  const end = timestampLength(bytes);
  if (end === 0) throw malformed(address, 'a line has no timestamp');
  const at = bytes.toString('latin1', 0, end);
  if (!hasDetails) return { stream, at, bytes: bytes.subarray(end + 1) };
  const detailsEnd = bytes.indexOf(SPACE, end + 1);
  if (detailsEnd < 0) throw malformed(address, 'a line has no attributes');
  const attributes = bytes.toString('latin1', end + 1, detailsEnd);
  return { stream, at, bytes: bytes.subarray(detailsEnd + 1), ...(attributes !== '' && { attributes }) };
}

const timestampPattern =
  /^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]+)?(?:Z|[+-][0-9]{2}:[0-9]{2}) /;

/** Returns the length of the leading timestamp, or 0 if there is none. */
function timestampLength(bytes: Buffer): number {
  const match = timestampPattern.exec(bytes.toString('latin1', 0, MAX_TIMESTAMP_BYTES));
  return match === null ? 0 : match[0].length - 1;
}

function malformed(address: string, reason: string): RucheError {
  return engineError('engine-response-malformed', { address, what: 'GET /containers/{id}/logs', reason });
}
