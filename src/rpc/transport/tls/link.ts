import type { TLSSocket } from 'node:tls';
import { messageOf } from '../../../base/index.ts';
import { type Link, type LinkListener, PEER_CLOSED } from '../link.ts';

/** A link over a TLS socket that has completed its handshake. */
export class TlsLink implements Link {
  readonly #socket: TLSSocket;
  #error: string | undefined;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
    // Small frames are already batched, so Nagle's algorithm would only add latency.
    socket.setNoDelay(true);
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#error = error.code === 'ECONNRESET' || error.code === 'EPIPE' ? undefined : messageOf(error);
    });
  }

  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  write(bytes: Uint8Array): void {
    if (this.#socket.writable) this.#socket.write(bytes);
  }

  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  listen({ data, closed }: LinkListener): void {
    const notify = () => closed(this.#error ?? PEER_CLOSED, this.#error === undefined);
    this.#socket.on('data', data);
    this.#socket.on('close', notify);
    // The socket may have closed while its certificate was being checked.
    if (this.#socket.destroyed) queueMicrotask(notify);
  }
}
