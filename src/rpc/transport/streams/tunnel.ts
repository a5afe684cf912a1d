import { Duplex } from 'node:stream';
import { RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import { CHUNK_BYTES, type Stream } from './message-stream.ts';

type Callback = (error?: Error | null) => void;

/**
 * Presents an RPC stream as a socket, with backpressure and half-close.
 *
 * If a tunnel is destroyed without an error after its writes have finished, the peer can still read all of them, however
 * slowly. In every other case, the peer's tunnel is destroyed with an error, so that it never takes a part for the whole.
 */
export class Tunnel extends Duplex {
  readonly #stream: Stream<Uint8Array, Uint8Array>;

  constructor(stream: Stream<Uint8Array, Uint8Array>) {
    super({ allowHalfOpen: true });
    this.#stream = stream;
    // The stream can fail while the tunnel is between two owners. They find the error in `errored`.
    this.on('error', () => undefined);
    void stream.closed.then((reason) => {
      if (reason === undefined) return;
      if (!isOrderlyClose(reason)) this.destroy(reason);
      else if (this.readableEnded) this.destroy();
      else this.once('end', () => this.destroy());
    });
  }

  /** Relays both directions between two tunnels, and passes on how each of them closes. */
  static splice(first: Tunnel, second: Tunnel): void {
    first.#relayTo(second);
    second.#relayTo(first);
  }

  #relayTo(other: Tunnel): void {
    this.pipe(other);
    this.once('close', () => (this.errored ? other.destroy(this.errored) : other.end(() => other.destroy())));
  }

  override _read(): void {
    this.#stream.receive().then(
      (bytes) => this.push(bytes ?? null),
      (error: Error) => (isOrderlyClose(error) ? this.push(null) : this.destroy(error)),
    );
  }

  override _write(bytes: Buffer, _encoding: string, callback: Callback): void {
    // Input for a peer that has finished is discarded, because a write error would drop its unread output.
    this.#send(bytes).then(
      () => callback(),
      (error: Error) => callback(isOrderlyClose(error) ? null : error),
    );
  }

  /** Each message fits in one chunk, so the receiver has nothing to reassemble. */
  async #send(bytes: Buffer): Promise<void> {
    for (let offset = 0; offset < bytes.length; offset += CHUNK_BYTES.bulk)
      await this.#stream.send(bytes.subarray(offset, offset + CHUNK_BYTES.bulk));
  }

  override _final(callback: Callback): void {
    this.#stream.end();
    callback();
  }

  override _destroy(error: Error | null, callback: Callback): void {
    const stream = this.#stream;
    if (error === null && this.writableFinished)
      void Promise.resolve(stream.backlog()).then(() => stream.reset(rpcError('tunnel-closed')));
    else stream.reset(error instanceof RucheError ? error : rpcError('tunnel-aborted'));
    callback(error);
  }
}

function isOrderlyClose(reason: Error): boolean {
  return reason instanceof RucheError && reason.code === 'tunnel-closed';
}
