import type { TLSSocket } from 'node:tls';
import { messageOf } from '../../../base/index.ts';
import type { Link, LinkListener } from '../link.ts';

const PEER_GONE = 'the other side closed the connection';

/** A link over a TLS connection whose handshake is done. */
export class TlsLink implements Link {
  readonly #socket: TLSSocket;
  #error: string | undefined;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
    // Small frames are put together before they are written: nothing is won by waiting for more.
    socket.setNoDelay(true);
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#error = error.code === 'ECONNRESET' || error.code === 'EPIPE' ? PEER_GONE : messageOf(error);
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

  hold(isHeld: boolean): void {
    if (isHeld) this.#socket.pause();
    else this.#socket.resume();
  }

  listen({ data, closed }: LinkListener): void {
    this.#socket.on('data', data);
    this.#socket.on('close', () => closed(this.#error ?? PEER_GONE));
    // It may have gone while its certificate was looked at.
    if (this.#socket.destroyed) queueMicrotask(() => closed(this.#error ?? PEER_GONE));
  }
}
