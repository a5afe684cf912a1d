import type { Duplex } from 'node:stream';
import { messageOf } from '../../../base/index.ts';
import type { ExecStream, ProcessStream } from '../../../engine/index.ts';
import { failureFrame, frame, streamContentType } from '../../http/raw-stream.ts';
import type { ApiResponse } from '../../http/response.ts';
import { waitForDrain } from '../../http/response-writer.ts';
import { destroyAfterLinger } from '../../http/socket-errors.ts';
import { DetachScanner } from './detach-keys.ts';

/** How often an idle, half-closed connection is probed to detect that the client has fully disconnected. */
const DISCONNECT_PROBE_MS = 1000;
/** How long a client that still sends input has to read the end of the output from the socket buffers. */
const OUTPUT_LINGER_MS = 10 * 60_000;

/**
 * Yields a process's output as a multiplexed stream, or as raw bytes with a TTY. The stream of an exec ends only after
 * the process exits, because clients request the exit code as soon as it ends.
 */
export async function* processOutput(stream: ProcessStream | ExecStream, isRaw: boolean): AsyncGenerator<Uint8Array> {
  try {
    for await (const { stream: name, bytes } of stream.output) yield isRaw ? bytes : frame(name, bytes);
    if ('exitCode' in stream) await stream.exitCode;
  } finally {
    stream.close();
  }
}

export interface HijackOptions {
  /** True for a TTY, which uses no frames. */
  readonly isRaw: boolean;
  /** The input that disconnects the client. As in Docker, it applies only to a TTY. */
  readonly detachKeys?: Uint8Array | undefined;
  /** True if the process's input stays open for later clients. As in Docker, a half-close then disconnects the client. */
  readonly keepsInputOpen?: boolean;
}

interface Connection extends HijackOptions {
  readonly socket: Duplex;
  /** The input that arrived together with the request. */
  readonly head: Buffer;
}

/** Returns the response that connects the client to a process. */
export function hijack(stream: ProcessStream, options: HijackOptions, apiMinor: number): ApiResponse {
  return {
    kind: 'upgrade',
    status: 101,
    statusText: 'UPGRADED',
    headers: { 'Content-Type': streamContentType(options.isRaw, apiMinor), Connection: 'Upgrade', Upgrade: 'tcp' },
    takeOver: (socket, head) => bridgeConnection(stream, { ...options, socket, head }),
  };
}

/**
 * Connects a process to a hijacked connection, with backpressure in both directions.
 *
 * A half-close by the client ends the input and leaves the output open. The connection is closed when the output ends.
 * If the client disconnects or types the detach keys, the process stream is closed even if it is idle.
 */
export async function bridgeConnection(stream: ProcessStream, connection: Connection): Promise<void> {
  const { socket, isRaw } = connection;
  // If the process exits before the client has sent everything, discard the remaining input and keep delivering output.
  const piping = pipeInput(stream, connection).catch(() => socket.resume());
  const stopWatching = onDisconnect(socket, () => stream.close());
  try {
    for await (const bytes of processOutput(stream, isRaw)) {
      if (!socket.writable) return;
      if (!socket.write(bytes) && !(await waitForDrain(socket))) return;
    }
  } catch (error) {
    // A raw stream has no end marker, so the client would take a closed connection for the end of the output.
    if (socket.writable) socket.write(failureFrame(messageOf(error), isRaw));
  } finally {
    stopWatching();
    endOutput(socket);
    await piping;
  }
}

/**
 * Ends the output, and later closes a connection that the client leaves open. Closing it immediately with unread input would
 * reset it, and the client would lose the end of the output.
 */
export function endOutput(socket: Duplex): void {
  socket.end(() => {
    if (!socket.destroyed) destroyAfterLinger(socket, OUTPUT_LINGER_MS);
  });
}

/**
 * Calls `callback` when the client has fully closed its socket, and returns a function that stops watching. A reader
 * cannot distinguish a full close from a half-close, so an idle connection is probed with a zero-byte write, which
 * fails only after a full close.
 */
export function onDisconnect(socket: Duplex, callback: () => void): () => void {
  const timer = setInterval(() => {
    if (socket.readableEnded && socket.writable && socket.writableLength === 0) socket.write(new Uint8Array(0));
  }, DISCONNECT_PROBE_MS);
  // The client may have disconnected while the process was starting.
  if (socket.destroyed) callback();
  else socket.once('close', callback);
  return () => {
    clearInterval(timer);
    socket.off('close', callback);
  };
}

/** Copies the client's input to the process with backpressure. A half-close ends the input. */
async function pipeInput(stream: ProcessStream, connection: Connection): Promise<void> {
  const { socket, head, isRaw, detachKeys, keepsInputOpen } = connection;
  const scanner = isRaw && detachKeys !== undefined ? new DetachScanner(detachKeys) : undefined;
  const detach = () => {
    endOutput(socket.resume());
    stream.close();
  };
  for (let chunk: Uint8Array | undefined = head; chunk !== undefined; chunk = await nextChunk(socket)) {
    const { input, isDetached } = scanner?.scan(chunk) ?? { input: chunk, isDetached: false };
    if (input.length > 0) await stream.write(input);
    if (isDetached) return detach();
  }
  if (keepsInputOpen) detach();
  else stream.endInput();
}

/** Reads the next chunk, or `undefined` at the end. Unlike an async iterator, it leaves the socket writable. */
function nextChunk(socket: Duplex): Promise<Uint8Array | undefined> {
  return new Promise((resolve) => {
    const tryRead = (): void => {
      const chunk: Uint8Array | null = socket.read();
      if (chunk !== null) settle(chunk);
      else if (socket.readableEnded || socket.destroyed) settle(undefined);
    };
    const onEnd = (): void => settle(undefined);
    const settle = (chunk: Uint8Array | undefined): void => {
      socket.off('readable', tryRead).off('end', onEnd).off('close', onEnd);
      resolve(chunk);
    };
    socket.on('readable', tryRead).on('end', onEnd).on('close', onEnd);
    tryRead();
  });
}
