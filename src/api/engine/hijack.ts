import type { Duplex } from 'node:stream';
import type { ExecStream, ProcessStream } from '../../engine/index.ts';
import { frame, streamContentType } from '../http/raw-stream.ts';
import type { ApiResponse } from '../http/response.ts';
import { waitForDrain } from '../http/response-writer.ts';

/** How often an idle, half-closed connection is probed to detect that the client has fully disconnected. */
const DISCONNECT_PROBE_MS = 1000;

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

/** Returns the response that connects the client to a process. `isRaw` is true for a TTY, which uses no frames. */
export function hijack(stream: ProcessStream, isRaw: boolean, apiMinor: number): ApiResponse {
  return {
    kind: 'upgrade',
    status: 101,
    statusText: 'UPGRADED',
    headers: { 'Content-Type': streamContentType(isRaw, apiMinor), Connection: 'Upgrade', Upgrade: 'tcp' },
    takeOver: (socket, head) => bridgeConnection(stream, { socket, head, isRaw }),
  };
}

/**
 * Connects a process to a hijacked connection, with backpressure in both directions.
 *
 * A half-close by the client ends the input and leaves the output open. The connection is closed when the output ends.
 * If the client disconnects, the process stream is closed even if it is idle.
 */
export async function bridgeConnection(
  stream: ProcessStream,
  connection: { readonly socket: Duplex; readonly head: Buffer; readonly isRaw: boolean },
): Promise<void> {
  const { socket, head, isRaw } = connection;
  // If the process exits before the client has sent everything, discard the remaining input and keep delivering output.
  const piping = pipeInput(stream, socket, head).catch(() => socket.resume());
  const stopWatching = onDisconnect(socket, () => stream.close());
  try {
    for await (const bytes of processOutput(stream, isRaw)) {
      if (socket.destroyed) return;
      if (!socket.write(bytes) && !(await waitForDrain(socket))) return;
    }
  } finally {
    stopWatching();
    // All output has been sent. Destroy the socket, because the client might never close its side.
    socket.end(() => socket.destroy());
    await piping;
  }
}

/**
 * Calls `callback` when the client has fully closed its socket, and returns a function that stops watching. A reader
 * cannot distinguish a full close from a half-close, so an idle connection is probed with a zero-byte write, which
 * fails only after a full close.
 */
function onDisconnect(socket: Duplex, callback: () => void): () => void {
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
async function pipeInput(stream: ProcessStream, socket: Duplex, head: Buffer): Promise<void> {
  if (head.length > 0) await stream.write(head);
  for (;;) {
    const chunk = await nextChunk(socket);
    if (chunk === undefined) break;
    await stream.write(chunk);
  }
  stream.endInput();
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
