import type { Duplex } from 'node:stream';
import { destroyAfterLinger } from '../../http/socket-errors.ts';

/** How long a peer has to read the end of its data from the socket buffers. The time starts after the last write. */
const LINGER_MS = 10 * 60_000;

/**
 * Relays data between two sockets with backpressure, and resolves when both are closed.
 *
 * A half-close is forwarded while the other direction stays open, as `echo x | docker run -i` requires. When one socket
 * closes, the other is flushed and then closed. The client gets all output that the engine has sent, even if the engine
 * closes without reading its input.
 */
export function relay(client: Duplex, engine: Duplex, signal: AbortSignal): Promise<void> {
  const closeBoth = () => {
    client.destroy();
    engine.destroy();
  };
  if (signal.aborted) closeBoth();
  else signal.addEventListener('abort', closeBoth, { once: true });
  ignoreWriteErrors(engine);
  client.pipe(engine);
  engine.pipe(client);
  const clientClosed = whenClosed(client, () => {
    if (client.errored !== null && !client.readableEnded) engine.destroy();
    else closeGracefully(engine);
  });
  const engineClosed = whenClosed(engine, () => {
    // An engine that closes with unread input resets the connection. Output that was read before is still buffered.
    for (let chunk = engine.unpipe(client).read(); chunk !== null && client.writable; chunk = engine.read())
      client.write(chunk);
    closeGracefully(client);
  });
  return Promise.all([clientClosed, engineClosed]).then(() => signal.removeEventListener('abort', closeBoth));
}

/** Node.js destroys a socket after a failed write, and that discards the data that the kernel has received for it. */
function ignoreWriteErrors(socket: Duplex): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  if (writev !== undefined) socket._writev = (chunks, done) => writev(chunks, () => done());
}

/** Calls `onClose` when the socket has closed, and then resolves. */
async function whenClosed(socket: Duplex, onClose: () => void): Promise<void> {
  // A connection reset is a normal way for a raw stream to end. A `close` event follows.
  socket.on('error', () => socket.destroy());
  if (!socket.closed) await new Promise((resolve) => socket.once('close', resolve));
  onClose();
}

/** Flushes and ends a socket, and discards any further input until the peer closes. */
function closeGracefully(socket: Duplex): void {
  if (socket.destroyed) return;
  socket.end(() => {
    if (!socket.destroyed) destroyAfterLinger(socket, LINGER_MS);
  });
  socket.resume();
}
