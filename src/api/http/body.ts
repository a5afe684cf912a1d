import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Static, TSchema } from 'typebox';
import { decodeJson, parseJson } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from './exchange.ts';

/** The whole body must arrive within this time, so that a stalled client does not hold memory indefinitely. */
const BODY_TIMEOUT_MS = 20_000;

/** The size limit for a service spec or a swarm spec. */
export const MAX_SPEC_BYTES = 2 * 1024 * 1024;

/** The size limit for a secret (500 KiB) or a config (1000 KiB) in base64, including its spec. */
export const MAX_DATA_BODY_BYTES = 2 * 1024 * 1024;

/** The size limit for the deployment of a stack, with its secrets and configs in base64. */
export const MAX_STACK_BYTES = 8 * 1024 * 1024;

// As in Go, invalid UTF-8 becomes U+FFFD. A byte order mark is preserved so that the JSON parser rejects it, as Go's
// does.
const utf8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** Reads a JSON body and decodes it against a schema with Go's rules. The content type is ignored. */
export async function readDocument<T extends TSchema>(
  exchange: Exchange,
  schema: T,
  limitBytes: number,
): Promise<Static<T>> {
  const document = decodeJson(schema, utf8.decode(await exchange.readBody(limitBytes)));
  exchange.decodedBody = document;
  return document;
}

/** Reads a body to be forwarded as text. Invalid JSON is rejected with Go's error message. */
export async function readJsonText(exchange: Exchange, limitBytes: number): Promise<string> {
  const text = utf8.decode(await exchange.readBody(limitBytes));
  parseJson(text);
  return text;
}

/** Reads the body of an ordinary request. Rejects as soon as it exceeds `limitBytes`. */
export function readRequestBody(request: IncomingMessage, limitBytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // Chunks are not kept separately, because a client can send one byte in each, and each costs hundreds of bytes.
    let buffer: Buffer = Buffer.alloc(0);
    let length = 0;
    const timer = setTimeout(() => finish(apiError('body-too-slow', { timeoutMs: BODY_TIMEOUT_MS })), BODY_TIMEOUT_MS);
    const finish = (error?: Error) => {
      clearTimeout(timer);
      request.removeAllListeners('data');
      if (error === undefined) resolve(buffer.subarray(0, length));
      else reject(error);
    };
    request.on('data', (chunk: Buffer) => {
      const end = length + chunk.length;
      if (end > limitBytes) return finish(apiError('body-too-large', { limitBytes }));
      if (length === 0) buffer = chunk;
      else if (end > buffer.length)
        buffer = Buffer.concat([buffer.subarray(0, length), chunk], Math.min(2 * end, limitBytes));
      else chunk.copy(buffer, length);
      length = end;
    });
    request.once('end', () => finish());
    request.once('error', finish);
  });
}

/**
 * Reads the body of an upgrade request, which Node leaves on the socket. The caller must have checked `Content-Length`.
 *
 * @param head The bytes that Node has already read beyond the headers.
 * @returns The body, and the bytes read beyond it, which belong to the raw stream.
 */
export async function readUpgradeBody(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<{ readonly body: Buffer; readonly remainder: Buffer }> {
  if (request.headers['transfer-encoding'] !== undefined) throw apiError('upgrade-body-chunked');
  const length = Number(request.headers['content-length'] ?? 0);
  let bytes = head;
  while (bytes.length < length) bytes = Buffer.concat([bytes, await nextChunk(socket)]);
  return { body: bytes.subarray(0, length), remainder: bytes.subarray(length) };
}

function nextChunk(socket: Duplex): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      cleanUp();
      reject(apiError('body-too-slow', { timeoutMs: BODY_TIMEOUT_MS }));
    }, BODY_TIMEOUT_MS);
    const cleanUp = () => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose);
      socket.pause();
    };
    const onData = (chunk: Buffer) => {
      cleanUp();
      resolve(chunk);
    };
    const onClose = () => {
      cleanUp();
      reject(new Error('the client disconnected while sending the request body'));
    };
    socket.on('data', onData).on('close', onClose);
  });
}

/** Parses a body as a JSON object. As in Docker, an empty body is an empty object. */
export function readObject(body: Uint8Array): Record<string, unknown> {
  const text = Buffer.from(body).toString('utf8').trim();
  if (text === '') return {};
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw apiError('api-body-not-object', { cause });
  }
  if (parsed === null) return {};
  if (typeof parsed !== 'object' || Array.isArray(parsed)) throw apiError('api-body-not-object');
  return parsed as Record<string, unknown>; // Checked above.
}
