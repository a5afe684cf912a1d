import type { ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { encodeJson } from '../../model/index.ts';
import { MAX_API_VERSION } from './path.ts';
import type { ApiResponse, ListResponse, ResponseHeaders } from './response.ts';

/** A client that stops reading a buffered response is disconnected after this time, to free the memory. */
export const STALLED_READER_MS = 60_000;

/** List encoding yields to the event loop after this time, to stay within the 20 ms budget of a synchronous step. */
const SLICE_MS = 5;

/** Encoded list output is flushed at this size, which bounds the memory that a slow client can use. */
export const SLICE_BYTES = 64 * 1024;

/** Returns the headers that are sent with every response. */
export function standardHeaders(version: string): ResponseHeaders {
  return {
    'Api-Version': MAX_API_VERSION,
    'Docker-Experimental': 'false',
    Ostype: 'linux',
    Server: `Ruche/${version} (linux)`,
  };
}

/** Writes a response. For a list or stream, the promise resolves at its end and rejects if its source fails. */
export function writeResponse(
  response: ServerResponse,
  result: ApiResponse,
  standard: ResponseHeaders,
): Promise<void> | undefined {
  if (result.kind === 'list') return writeList(response, result, standard);
  if (result.kind === 'stream') return writeStream(response, result, standard);
  if (result.kind === 'bytes' && result.body.length > SLICE_BYTES) return writeSlices(response, result, standard);
  return writeSerialized(response, serialize(result, standard));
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
  if (response.writableLength > 0) closeIfStalled(response);
  return undefined;
}

/** Writes a large buffer piece by piece. TLS encrypts all of a write at once, so each connection would hold a copy. */
async function writeSlices(
  response: ServerResponse,
  { status, headers, body }: Extract<ApiResponse, { kind: 'bytes' }>,
  standard: ResponseHeaders,
): Promise<void> {
  response.writeHead(status, { ...standard, ...headers });
  for (let offset = 0; offset < body.length; offset += SLICE_BYTES) {
    const slice = body.subarray(offset, offset + SLICE_BYTES);
    if (!response.write(slice) && !(await waitForDrain(response, STALLED_READER_MS))) return;
  }
  response.end();
  if (response.writableLength > 0) closeIfStalled(response);
}

async function writeList(response: ServerResponse, result: ListResponse, standard: ResponseHeaders): Promise<void> {
  const headers = { ...standard, 'Content-Type': 'application/json' };
  let text = '[';
  let isFirst = true;
  let hasSentHeaders = false;
  let sliceStart = performance.now();
  for (const element of result.elements) {
    if (element !== undefined) {
      text += isFirst ? encodeJson(element) : `,${encodeJson(element)}`;
      isFirst = false;
    }
    const isFull = text.length >= SLICE_BYTES;
    if (!isFull && performance.now() - sliceStart < SLICE_MS) continue;
    if (isFull) {
      if (!hasSentHeaders) response.writeHead(200, headers);
      hasSentHeaders = true;
      if (!response.write(text) && !(await waitForDrain(response, STALLED_READER_MS))) return;
      text = '';
    }
    if (performance.now() - sliceStart >= SLICE_MS) {
      await nextTurn();
      sliceStart = performance.now();
    }
  }
  if (!hasSentHeaders) return writeSerialized(response, withLength(200, `${text}]\n`, headers));
  response.end(`${text}]\n`);
  if (response.writableLength > 0) closeIfStalled(response);
}

async function writeStream(
  response: ServerResponse,
  result: Extract<ApiResponse, { kind: 'stream' }>,
  standard: ResponseHeaders,
): Promise<void> {
  const { status, contentType, headers } = result;
  response.writeHead(status, { ...standard, ...(contentType && { 'Content-Type': contentType }), ...headers });
  response.flushHeaders();
  for await (const chunk of result.chunks) {
    // A client that follows a stream may pause indefinitely. The source is not read in the meantime.
    if (!response.write(chunk) && !(await waitForDrain(response))) return;
  }
  response.end();
}

/**
 * Waits for the client to drain after a `write` that returned false. Resolves with false if the client disconnects, or
 * if it stalls for `limitMs` and is disconnected.
 */
export function waitForDrain(client: Writable, limitMs?: number): Promise<boolean> {
  if (client.destroyed) return Promise.resolve(false);
  return new Promise((resolve) => {
    const timer = limitMs === undefined ? undefined : setTimeout(() => client.destroy(), limitMs);
    const finish = (isOpen: boolean) => {
      clearTimeout(timer);
      client.off('drain', onDrain).off('close', onClose);
      resolve(isOpen);
    };
    const onDrain = () => finish(true);
    const onClose = () => finish(false);
    client.on('drain', onDrain).on('close', onClose);
  });
}

function closeIfStalled(response: ServerResponse): void {
  const timer = setTimeout(() => response.destroy(), STALLED_READER_MS);
  timer.unref();
  response.once('close', () => clearTimeout(timer)).once('finish', () => clearTimeout(timer));
}
