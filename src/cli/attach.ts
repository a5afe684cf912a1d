import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { callApi, type DaemonAddress, demultiplex } from '../client/index.ts';
import { errorCode } from '../os/index.ts';

export interface AttachOptions {
  readonly hasTerminal: boolean;
  readonly hasInput: boolean;
  /** The path of the exec instance or the container, below which its terminal is resized. */
  readonly path: string;
  /** Called when the reader of the standard output has gone. It must end the process. */
  readonly onBrokenPipe: () => void;
}

/** Gives a remote terminal the size of this one. Returns false if the daemon rejects that or cannot be reached. */
export async function resizeTerminal(daemon: DaemonAddress, path: string): Promise<boolean> {
  const { rows, columns } = process.stdout;
  // A resize fails if the command has exited or the connection is lost, and the stream reports both.
  const response = await callApi(daemon, `${path}/resize?h=${rows}&w=${columns}`, { method: 'POST' }).catch(
    () => undefined,
  );
  return response?.ok === true;
}

/** Connects the stream of a remote process to the standard streams until its output ends. */
export async function connectStandardStreams(
  daemon: DaemonAddress,
  socket: Duplex,
  { hasTerminal, hasInput, path, onBrokenPipe }: AttachOptions,
): Promise<void> {
  const { stdin, stdout } = process;
  const resize = () => resizeTerminal(daemon, path);
  const isRaw = hasTerminal && hasInput && stdin.isTTY;
  stdout.on('error', (error) => (errorCode(error) === 'EPIPE' ? onBrokenPipe() : socket.destroy(error)));
  if (hasTerminal) stdout.on('resize', resize);
  if (isRaw) stdin.setRawMode(true);
  // With a terminal, the daemon takes the end of the input for a disconnect.
  if (hasInput) stdin.pipe(socket, { end: !hasTerminal });
  try {
    for await (const { stream, bytes } of demultiplex(socket, hasTerminal))
      if (!process[stream].write(bytes)) await once(process[stream], 'drain');
  } finally {
    stdout.off('resize', resize);
    if (isRaw) stdin.setRawMode(false);
    stdin.destroy();
    // Input that the command has not read would keep this process alive.
    socket.destroy();
  }
}
