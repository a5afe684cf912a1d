import { connect, type Socket } from 'node:net';

/** A connection that says what no HTTP client would, and keeps what it hears. */
export interface RawClient {
  readonly socket: Socket;
  /** All that has come back so far. */
  readonly heard: () => string;
  /** Resolves with all that came back once the daemon has closed the connection, or `hangUp` has. */
  readonly closed: Promise<string>;
  hangUp(): void;
}

/** Connects and sends `text` as it is. A connection that the daemon cuts is closed, not failed. */
export function openRaw(socketPath: string, text = ''): RawClient {
  const socket = connect(socketPath);
  let heard = '';
  socket.setEncoding('latin1').on('data', (chunk) => {
    heard += chunk;
  });
  socket.on('error', () => undefined); // `closed` tells of it
  const closed = new Promise<string>((resolve) => socket.once('close', () => resolve(heard)));
  if (text !== '') socket.write(text);
  return { socket, heard: () => heard, closed, hangUp: () => void socket.destroy() };
}

/** Sends `text` and gives what came back up to the end of the first answer's head, or of the connection. */
export function askRaw(socketPath: string, text: string): Promise<string> {
  const { socket, heard, closed, hangUp } = openRaw(socketPath, text);
  socket.on('data', () => {
    if (heard().includes('\r\n\r\n')) hangUp();
  });
  return closed;
}

/** Opens a stream and never reads what it brings: the kernel's buffers fill, then the daemon has to wait or cut. */
export async function openDeaf(socketPath: string, request: string): Promise<Socket> {
  const socket = connect(socketPath);
  socket.on('error', () => undefined); // being cut is one of the good ends
  await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject));
  socket.pause();
  socket.write(request);
  return socket;
}
