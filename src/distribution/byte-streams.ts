import { baseError, type Clock } from '../base/index.ts';
import { rpcError, type Stream } from '../rpc/index.ts';

/** A transfer is aborted after this long without data. Docker writes the whole archive to disk before it sends any. */
export const IDLE_TIMEOUT_MS = 300_000;

const streamEnded = () => rpcError('stream-ended', { name: 'the image transfer' });

function idleTimer(stream: Pick<Stream<never, never>, 'reset'>, clock: Clock, timeoutMs: number) {
  return clock.after(timeoutMs, () =>
    stream.reset(baseError('deadline-exceeded', { what: 'waiting for the image', timeoutMs })),
  );
}

/** Yields the bytes of a stream until the peer ends it. Throws if the stream is reset, is aborted or stays idle. */
export async function* receiveBytes(
  stream: Stream<undefined, Uint8Array>,
  { clock, signal, idleMs = IDLE_TIMEOUT_MS }: { clock: Clock; signal: AbortSignal; idleMs?: number },
): AsyncGenerator<Buffer> {
  const reset = (): void => stream.reset(streamEnded());
  const next = () => stream.receive().finally(idleTimer(stream, clock, idleMs));
  signal.addEventListener('abort', reset, { once: true });
  try {
    signal.throwIfAborted();
    for (let chunk = await next(); chunk !== undefined; chunk = await next())
      yield Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    stream.end();
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  } finally {
    signal.removeEventListener('abort', reset);
    reset();
  }
}

/** Sends the chunks and ends the stream. Rejects if the peer stops reading for `idleMs`. */
export async function sendBytes(
  stream: Stream<Uint8Array, undefined>,
  chunks: AsyncIterable<Uint8Array>,
  { clock, idleMs = IDLE_TIMEOUT_MS }: { clock: Clock; idleMs?: number },
): Promise<void> {
  for await (const chunk of chunks) await stream.send(chunk).finally(idleTimer(stream, clock, idleMs));
  stream.end();
}

export function abortOnClose(stream: Stream<Uint8Array, undefined>): AbortSignal {
  const controller = new AbortController();
  void stream.closed.then((reason) => controller.abort(reason ?? streamEnded()));
  return controller.signal;
}

export async function* toBuffers(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  for await (const { buffer, byteOffset, byteLength } of chunks) yield Buffer.from(buffer, byteOffset, byteLength);
}
