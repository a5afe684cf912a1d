import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { callApi, type DaemonAddress, demultiplex } from '../../../client/index.ts';
import { userNamespaceHint } from '../../../model/index.ts';
import { errorCode } from '../../../os/index.ts';
import { writeError } from '../../shared/output.ts';

/** This much of the end of the output is searched for a known error. */
const TAIL_BYTES = 1024;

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

/** Connects the stream of a remote process to the standard streams until its output ends. Returns the end of that output. */
export async function connectStandardStreams(
  daemon: DaemonAddress,
  socket: Duplex,
  { hasTerminal, hasInput, path, onBrokenPipe }: AttachOptions,
): Promise<string> {
  const { stdin, stdout } = process;
  const resize = () => resizeTerminal(daemon, path);
  const isRaw = hasTerminal && hasInput && stdin.isTTY;
  stdout.on('error', (error) => (errorCode(error) === 'EPIPE' ? onBrokenPipe() : socket.destroy(error)));
  if (hasTerminal) stdout.on('resize', resize);
  if (isRaw) stdin.setRawMode(true);
  // With a terminal, the daemon takes the end of the input for a disconnect.
  if (hasInput) stdin.pipe(socket, { end: !hasTerminal });
  let tail = Buffer.alloc(0);
  try {
    for await (const { stream, bytes } of demultiplex(socket, hasTerminal)) {
      tail = Buffer.concat([tail, bytes.subarray(-TAIL_BYTES)]).subarray(-TAIL_BYTES);
      if (!process[stream].write(bytes)) await once(process[stream], 'drain');
    }
    return tail.toString();
  } finally {
    stdout.off('resize', resize);
    if (isRaw) stdin.setRawMode(false);
    stdin.destroy();
    // Input that the command has not read would keep this process alive.
    socket.destroy();
  }
}

/** Prints advice if the end of a failed command's output has an error that user namespaces cause. */
export function printFailureHint(output: string): void {
  const hint = userNamespaceHint(output.split('\n'));
  if (hint !== undefined) writeError(`${hint}\n`);
}
