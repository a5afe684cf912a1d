import type { Duplex } from 'node:stream';

/** After one side closes, the other has this many milliseconds to read its remaining data. */
const LINGER_MS = 30_000;

/**
 * Relays data between two sockets with backpressure, and resolves when both are closed.
 *
 * A half-close is forwarded while the other direction stays open, as `echo x | docker run -i` requires. When one socket
 * closes, the other is flushed and then closed. An error on one socket closes the other immediately.
 */
export function relay(client: Duplex, engine: Duplex, signal: AbortSignal): Promise<void> {
  const closeBoth = () => {
    client.destroy();
    engine.destroy();
  };
  if (signal.aborted) closeBoth();
  else signal.addEventListener('abort', closeBoth, { once: true });
  client.pipe(engine);
  engine.pipe(client);
  return Promise.all([propagateClose(client, engine), propagateClose(engine, client)]).then(() =>
    signal.removeEventListener('abort', closeBoth),
  );
}

/** Waits for `socket` to close, and then closes `other`. */
function propagateClose(socket: Duplex, other: Duplex): Promise<void> {
  return new Promise((resolve) => {
    const onClose = () => {
      if (socket.errored !== null && !socket.readableEnded) other.destroy();
      else closeGracefully(other);
      resolve();
    };
    // A connection reset is a normal way for a raw stream to end. A `close` event follows.
    socket.on('error', () => socket.destroy());
    if (socket.closed) onClose();
    else socket.once('close', onClose);
  });
}

/** Flushes and ends a socket, and discards any further input until the peer closes. */
function closeGracefully(socket: Duplex): void {
  if (socket.destroyed) return;
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once('close', () => clearTimeout(timer));
  socket.end();
  socket.resume();
}
