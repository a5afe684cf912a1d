import { FrameParser, frameStreams, type RucheError } from '../../base/index.ts';
import { engineError } from '../errors.ts';
import type { ContainerLogBatch, ContainerLogOptions, ContainerLogRecord } from '../interface/container.ts';
import { unixSeconds } from './streams.ts';

/*
 * The output of a container without a TTY is multiplexed into frames, one per line or partial line.
 *
 * With `timestamps`, each payload starts with an RFC 3339 time with nanoseconds and a space. With a TTY, the output is
 * not framed. Each line then starts with a timestamp, as does each further chunk of a line that exceeds the engine's
 * buffer. With `details`, the line's attributes and another space follow each timestamp.
 */

/** The engine splits lines at 16 KiB. Log drivers that use larger chunks also stay far below this limit. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;

/** The size of the engine's copy buffer. Every chunk of a long line except the last has this length. */
const CHUNK_BYTES = 16 * 1024;

const NEWLINE = 0x0a;
const SPACE = 0x20;

/** The maximum length of a timestamp prefix, with nanoseconds and a time zone offset. */
const MAX_TIMESTAMP_BYTES = 36;

/** Returns the query of a log request whose response the functions below can parse. */
export function logQuery(options: ContainerLogOptions): Readonly<Record<string, string>> {
  return {
    timestamps: '1',
    ...(options.stdout && { stdout: '1' }),
    ...(options.stderr && { stderr: '1' }),
    ...(options.follow && { follow: '1' }),
    ...(options.since !== undefined && { since: unixSeconds(options.since) }),
    ...(options.until !== undefined && { until: unixSeconds(options.until) }),
    ...(options.tail !== undefined && { tail: String(options.tail) }),
  };
}

/** Parses a multiplexed log stream that was requested with timestamps. */
export async function* framedRecords(
  address: string,
  chunks: AsyncIterable<Uint8Array>,
  hasDetails = false,
): AsyncGenerator<ContainerLogBatch> {
  const parser = new FrameParser(({ stream, length }) => {
    if (stream > frameStreams.systemError || length > MAX_FRAME_BYTES) throw malformed(address, 'invalid frame header');
  });
  for await (const chunk of chunks) {
    const batch: ContainerLogRecord[] = [];
    try {
      for (const { stream, payload } of parser.push(Buffer.from(chunk))) {
        const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
        if (stream === frameStreams.systemError)
          throw engineError('engine-returned-unavailable', { text: bytes.toString('utf8').trim() });
        batch.push(parseRecord(address, stream === frameStreams.stderr ? 'stderr' : 'stdout', bytes, hasDetails));
      }
    } finally {
      // The records before an error frame are delivered first.
      if (batch.length > 0) yield batch;
    }
  }
  if (!parser.isAtBoundary) throw malformed(address, 'the stream ends in the middle of a frame');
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
