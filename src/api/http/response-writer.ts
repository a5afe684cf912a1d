import type { ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { encodeJson } from '../../model/index.ts';
import { MAX_API_VERSION } from './path.ts';
import type { ApiResponse, ListResponse, ResponseHeaders } from './response.ts';

/** A client that takes nothing of a finished answer for this long is cut off: its bytes are held in memory. */
export const STALLED_READER_MS = 60_000;

/** Encoding of a list pauses after this long, so that no request holds up the process (rule: no step above 20 ms). */
const SLICE_MS = 5;

/** A slice is also written out when it has grown to this, which bounds what one slow reader makes us hold. */
export const SLICE_BYTES = 64 * 1024;

/** Headers of every answer. */
export function standardHeaders(version: string): ResponseHeaders {
  return {
    'Api-Version': MAX_API_VERSION,
    'Docker-Experimental': 'false',
    Ostype: 'linux',
    Server: `Ruche/${version} (linux)`,
  };
}

/** Writes an answer; resolves when the response is ended, rejects when an answer's own source failed before the first byte. */
export function writeResponse(
  response: ServerResponse,
  answer: ApiResponse,
  standard: ResponseHeaders,
): Promise<void> | undefined {
  if (answer.kind === 'list') return writeList(response, answer, standard);
  if (answer.kind === 'stream') return writeStream(response, answer, standard);
  return writeSerialized(response, serialize(answer, standard));
}

export interface SerializedResponse {
  readonly status: number;
  readonly headers: ResponseHeaders;
  readonly body: string | Buffer;
}

/** Encodes a response whose body is complete. */
export function serialize(response: ApiResponse, standard: ResponseHeaders): SerializedResponse {
  const { kind, status } = response;
  switch (kind) {
    case 'json':
      return withLength(status, `${encodeJson(response.body)}\n`, {
        ...standard,
        'Content-Type': 'application/json',
        ...response.headers,
      });
    case 'text':
      return withLength(status, response.text, {
        ...standard,
        'Content-Type': 'text/plain; charset=utf-8',
        ...response.headers,
      });
    case 'empty':
      return withLength(status, '', { ...standard, ...response.headers });
    case 'bytes':
      return { status, body: response.body, headers: { ...standard, ...response.headers } };
    default:
      throw new Error(`cannot send a ${kind} response on this connection`);
  }
}

/** The body stays a string, because Node then sends it in one write together with the headers. */
function withLength(status: number, body: string, headers: ResponseHeaders): SerializedResponse {
  if (status === 204) return { status, body, headers };
  return { status, body, headers: { ...headers, 'Content-Length': String(Buffer.byteLength(body)) } };
}

function writeSerialized(response: ServerResponse, { status, headers, body }: SerializedResponse): undefined {
  response.writeHead(status, headers);
  response.end(body);
  if (response.writableLength > 0) cutWhenStalled(response);
  return undefined;
}

async function writeList(response: ServerResponse, answer: ListResponse, standard: ResponseHeaders): Promise<void> {
  const headers = { ...standard, 'Content-Type': 'application/json' };
  let text = '[';
  let isFirst = true;
  let isBegun = false;
  let sliceStart = performance.now();
  for (const element of answer.elements) {
    if (element !== undefined) {
      text += isFirst ? encodeJson(element) : `,${encodeJson(element)}`;
      isFirst = false;
    }
    const isFull = text.length >= SLICE_BYTES;
    if (!isFull && performance.now() - sliceStart < SLICE_MS) continue;
    if (isFull) {
      if (!isBegun) response.writeHead(200, headers);
      isBegun = true;
      if (!response.write(text) && !(await drained(response, STALLED_READER_MS))) return;
      text = '';
    }
    if (performance.now() - sliceStart >= SLICE_MS) {
      await nextTurn();
      sliceStart = performance.now();
    }
  }
  if (!isBegun) return writeSerialized(response, withLength(200, `${text}]\n`, headers));
  response.end(`${text}]\n`);
  if (response.writableLength > 0) cutWhenStalled(response);
}

async function writeStream(
  response: ServerResponse,
  answer: Extract<ApiResponse, { kind: 'stream' }>,
  standard: ResponseHeaders,
): Promise<void> {
  const { status, contentType, headers } = answer;
  response.writeHead(status, { ...standard, ...(contentType && { 'Content-Type': contentType }), ...headers });
  response.flushHeaders();
  for await (const chunk of answer.chunks) {
    // One that follows may pause its reader as long as it likes: the source is not asked for more meanwhile.
    if (!response.write(chunk) && !(await drained(response))) return;
  }
  response.end();
  if (response.writableLength > 0) cutWhenStalled(response);
}

/**
 * True when the client has taken what was written, false when it went away or, with a limit, stalled and was cut off. Call it after a
 * `write` that was false.
 */
export function drained(client: Writable, limitMs?: number): Promise<boolean> {
  if (client.destroyed) return Promise.resolve(false);
  return new Promise((resolve) => {
    const timer = limitMs === undefined ? undefined : setTimeout(() => client.destroy(), limitMs);
    const end = (isOpen: boolean) => {
      clearTimeout(timer);
      client.off('drain', onDrain).off('close', onClose);
      resolve(isOpen);
    };
    const onDrain = () => end(true);
    const onClose = () => end(false);
    client.on('drain', onDrain).on('close', onClose);
  });
}

function cutWhenStalled(response: ServerResponse): void {
  const timer = setTimeout(() => response.destroy(), STALLED_READER_MS);
  timer.unref();
  response.once('close', () => clearTimeout(timer)).once('finish', () => clearTimeout(timer));
}
