import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { nestedSubvolume, outOfSpace } from '../errors.ts';
import { resultOf } from '../streams.ts';
import type { RunOperation } from './operations.ts';
import { callOperation, serveOperation } from './wire.ts';

async function* chunks(...items: readonly (string | Error)[]) {
  for (const item of items) {
    if (item instanceof Error) throw item;
    yield Buffer.from(item);
  }
}

async function call(serve: (socket: Socket) => void, input = chunks(), signal = new AbortController().signal) {
  const server = createServer((socket) => serve(socket.on('error', () => socket.destroy()))).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => socket.destroy());
  return callOperation(socket, [{ operation: 'list', withSizes: false }, input, signal], () => new Error('lost'));
}

const serving = (run: RunOperation) => (socket: Socket) => void serveOperation(socket, run);

test('carries the request, both streams and the result', async () => {
  const large = 'x'.repeat(5_000_000);
  const echo: RunOperation = async function* (request, input) {
    yield* input;
    return request.operation;
  };
  const output = await call(serving(echo), chunks('a', large));
  const received: Uint8Array[] = [];
  let next = await output.next();
  for (; !next.done; next = await output.next()) received.push(next.value);
  expect([Buffer.concat(received).toString() === `a${large}`, next.value]).toEqual([true, 'list']);
});

test("fails after partial output, with the node's message but without its control characters", async () => {
  const output = await call(serving(() => chunks('part', new Error('disk\u001b[2Jfailed'))));
  await expect(resultOf(output)).rejects.toThrow('disk [2Jfailed');
});

test('keeps the code of the error after which a backup continues without a snapshot', async () => {
  const output = await call(serving(() => chunks(nestedSubvolume('replace it'))));
  await expect(resultOf(output)).rejects.toMatchObject({ code: 'volume-operation-nested-subvolume' });
});

test('keeps the code of a lack of space', async () => {
  const output = await call(serving(() => chunks(outOfSpace('the disk is full'))));
  await expect(resultOf(output)).rejects.toMatchObject({ code: 'volume-operation-out-of-space' });
});

test.each([
  ['ends after a data frame', Buffer.from([1, 0, 0, 0, 0, 0, 0, 1, 65])],
  ['announces a huge frame', Buffer.from([1, 0, 0, 0, 255, 255, 255, 255])],
  ['sends a message that is no object', Buffer.from([2, 0, 0, 0, 0, 0, 0, 1, 49])],
])('fails if the node %s', async (_what, bytes) => {
  await expect(resultOf(await call((socket) => socket.resume().end(bytes)))).rejects.toThrow('lost');
});

test('never lets the node take a failed input for a complete one', async () => {
  const outcome = Promise.withResolvers<string>();
  const started = Promise.withResolvers<void>();
  const consume: RunOperation = async function* (_request, input) {
    started.resolve();
    outcome.resolve(
      await Array.fromAsync(input).then(
        () => 'complete',
        () => 'failed',
      ),
    );
    yield* [];
  };
  async function* input() {
    yield Buffer.from('part');
    await started.promise;
    throw new Error('the repository failed');
  }
  await expect(resultOf(await call(serving(consume), input()))).rejects.toThrow('the repository failed');
  expect(await outcome.promise).toBe('failed');
});
