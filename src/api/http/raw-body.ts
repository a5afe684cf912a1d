import type { IncomingMessage } from 'node:http';
import type { Clock } from '../../base/index.ts';
import { apiError } from '../errors.ts';

/** The whole body must arrive within this time, so that a stalled client does not hold memory indefinitely. */
const BODY_TIMEOUT_MS = 20_000;
/** An upload fails if its client sends nothing for this long. */
const UPLOAD_IDLE_MS = 60_000;

/** Reads the body of a request. Rejects as soon as it exceeds `limitBytes`. */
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

/** Yields a request's body. After an early end, it discards the rest, so that the client can read the error. */
export async function* bodyChunks(clock: Clock, request: IncomingMessage): AsyncGenerator<Buffer> {
  const expire = () => request.destroy(apiError('body-too-slow', { timeoutMs: UPLOAD_IDLE_MS }));
  let cancel = clock.after(UPLOAD_IDLE_MS, expire);
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      cancel();
      yield chunk;
      cancel = clock.after(UPLOAD_IDLE_MS, expire);
    }
  } finally {
    cancel();
    request.resume();
  }
}
