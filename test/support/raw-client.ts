import { connect, type Socket } from 'node:net';

/** A raw connection for sending malformed HTTP. It records everything that it receives. */
export interface RawClient {
  readonly socket: Socket;
  /** Returns everything received so far. */
  readonly received: () => string;
  /** Resolves with everything received once the connection is closed by the daemon or by `disconnect`. */
  readonly closed: Promise<string>;
  disconnect(): void;
}

/** Connects and sends `text` unmodified. A reset by the daemon is treated as a normal close. */
export function openRaw(socketPath: string, text = ''): RawClient {
  const socket = connect(socketPath);
  let received = '';
  socket.setEncoding('latin1').on('data', (chunk) => {
    received += chunk;
  });
  socket.on('error', () => undefined); // Reported through `closed`.
  const closed = new Promise<string>((resolve) => socket.once('close', () => resolve(received)));
  if (text !== '') socket.write(text);
  return { socket, received: () => received, closed, disconnect: () => void socket.destroy() };
}

/**
 * Sends `text` and returns the data received until the headers of the first response are complete or the connection
 * closes.
 */
export function requestRaw(socketPath: string, text: string): Promise<string> {
  const { socket, received, closed, disconnect } = openRaw(socketPath, text);
  socket.on('data', () => {
    if (received().includes('\r\n\r\n')) disconnect();
  });
  return closed;
}

/**
 * Sends a request and never reads the response. Once the kernel buffers fill, the daemon must either wait or
 * disconnect.
 */
export async function openStalledReader(socketPath: string, request: string): Promise<Socket> {
  const socket = connect(socketPath);
  socket.on('error', () => undefined); // Being disconnected is an acceptable outcome.
  await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject));
  socket.pause();
  socket.write(request);
  return socket;
}
