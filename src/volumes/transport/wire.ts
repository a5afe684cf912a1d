/**
 * Carries one operation over one connection, in the frames of Docker's multiplexed stream.
 *
 * The manager sends the request as a message, then its input, and then an empty message. The node sends its output, and then a message
 * with the result or an error. Data that no message follows is incomplete, however the connection ends. The manager closes the
 * connection, which also cancels the operation.
 */
import type { Duplex } from 'node:stream';
import { FRAME_HEADER_BYTES, FrameParser, messageOf } from '../../base/index.ts';
import { nodeReason, parseNodeJson } from '../../rpc/index.ts';
import { failed, isNestedSubvolume, isOutOfSpace, nestedSubvolume, outOfSpace } from '../errors.ts';
import type { NodeRequest, OperationStream, RunOperation } from './operations.ts';

const FRAME = { data: 1, message: 2 } as const;
const MAX_FRAME_BYTES = 4 * 1024 * 1024;
/** A frame with this much data fills one message of a tunnel, so the receiver need not copy it together from several. */
const DATA_BYTES_PER_FRAME = 64 * 1024 - FRAME_HEADER_BYTES;
const MAX_ERROR_CHARACTERS = 2_000;

/** Serves one operation. It resolves when the connection has closed, and it never rejects. */
export async function serveOperation(connection: Duplex, run: RunOperation): Promise<void> {
  const canceled = new AbortController();
  const closed = new Promise<void>((resolve) => (connection.closed ? resolve() : connection.once('close', resolve)));
  void closed.then(() => canceled.abort(failed('the manager has closed the connection')));
  const frames = readFrames(connection);
  async function* input(): AsyncGenerator<Uint8Array> {
    for (let next = await frames.next(); !next.done; next = await frames.next()) {
      if (next.value.stream === FRAME.message) return;
      yield next.value.payload;
    }
    throw failed("the manager's stream has ended early");
  }
  const respond = async () => {
    const first = await frames.next();
    if (first.done) throw failed('the request is missing');
    const output = run(decode(first.value.payload) as NodeRequest, input(), canceled.signal); // Only managers can connect.
    try {
      for (let next = await output.next(); ; next = await output.next()) {
        if (next.done) return { result: next.value ?? null };
        await writeData(connection, next.value);
      }
    } finally {
      await output.return(undefined);
    }
  };
  const response = await respond().catch((error: unknown) => ({
    error: messageOf(error),
    ...(isNestedSubvolume(error) && { isNestedSubvolume: true }),
    ...(isOutOfSpace(error) && { isOutOfSpace: true }),
  }));
  await writeMessage(connection, response).catch((error: Error) => connection.destroy(error));
  await closed;
}

/**
 * Requests one operation, and closes the connection when it has ended.
 *
 * @param onLost Makes the error for a connection that has failed.
 * @throws {RucheError} `volume-operation-failed`, `volume-operation-out-of-space` or
 *   `volume-operation-nested-subvolume`, with the node's message. An error of `input` is rethrown.
 */
export async function* callOperation(
  connection: Duplex,
  [request, input, signal]: Parameters<RunOperation>,
  onLost: (cause: unknown) => Error,
): OperationStream {
  const inputFailed = new AbortController();
  const ended = AbortSignal.any([signal, inputFailed.signal]);
  const close = () => void connection.destroy(new Error('the operation has ended'));
  ended.addEventListener('abort', close);
  async function* guardedInput() {
    try {
      yield* input;
    } catch (error) {
      inputFailed.abort(error);
      throw error;
    }
  }
  const send = async () => {
    await writeMessage(connection, request);
    for await (const chunk of guardedInput()) await writeData(connection, chunk);
    await writeMessage(connection, {});
  };
  let response: unknown;
  try {
    ended.throwIfAborted();
    // The reader below reports why the connection has failed.
    send().catch((error: Error) => connection.destroy(error));
    for await (const { stream, payload } of readFrames(connection)) {
      if (stream !== FRAME.data) {
        response = decode(payload);
        break;
      }
      yield payload;
    }
    if (typeof response !== 'object' || response === null) throw new Error('the stream has ended early');
  } catch (error) {
    ended.throwIfAborted();
    throw onLost(error);
  } finally {
    ended.removeEventListener('abort', close);
    close();
  }
  if ('result' in response) return response.result;
  const reason = nodeReason('error' in response && response.error, MAX_ERROR_CHARACTERS);
  if ('isOutOfSpace' in response) throw outOfSpace(reason);
  throw 'isNestedSubvolume' in response ? nestedSubvolume(reason) : failed(reason);
}

async function* readFrames(connection: Duplex) {
  const parser = new FrameParser(({ length }) => {
    if (length > MAX_FRAME_BYTES) throw new Error('a frame is too large');
  });
  for await (const chunk of connection.iterator({ destroyOnReturn: false })) yield* parser.push(chunk);
}

function decode(payload: Uint8Array): unknown {
  return parseNodeJson(Buffer.from(payload).toString());
}

function writeMessage(connection: Duplex, message: object): Promise<void> {
  return writeFrame(connection, FRAME.message, Buffer.from(JSON.stringify(message)));
}

async function writeData(connection: Duplex, bytes: Uint8Array): Promise<void> {
  for (let offset = 0; offset < bytes.length; offset += DATA_BYTES_PER_FRAME)
    await writeFrame(connection, FRAME.data, bytes.subarray(offset, offset + DATA_BYTES_PER_FRAME));
}

function writeFrame(connection: Duplex, type: number, payload: Uint8Array): Promise<void> {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt8(type, 0);
  header.writeUInt32BE(payload.length, 4);
  return new Promise((resolve, reject) => {
    // A stream does not call back for a write that is in progress when it is destroyed.
    const onClose = () => reject(connection.errored ?? new Error('the connection has closed'));
    connection.once('close', onClose);
    connection.write(Buffer.concat([header, payload]), (error) => {
      connection.off('close', onClose);
      if (error) reject(error);
      else resolve();
    });
  });
}
