import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { ProcessStream } from '../../../engine/index.ts';
import { bridgeConnection } from './hijack.ts';

/** A fake process that writes nothing until `outputText` is resolved or the stream is closed. */
function silentProcess() {
  const outputText = Promise.withResolvers<string>();
  const inputEnded = Promise.withResolvers<void>();
  async function* output(): ProcessStream['output'] {
    yield { stream: 'stdout', bytes: Buffer.from(await outputText.promise) };
  }
  const stream: ProcessStream = {
    output: output(),
    write: () => Promise.resolve(),
    endInput: () => inputEnded.resolve(),
    resize: () => Promise.resolve(),
    close: () => outputText.resolve('closed'),
  };
  return { stream, outputText, inputEnded: inputEnded.promise };
}

describe('a hijacked connection to an idle process', () => {
  let directory: string;
  let client: Socket;
  let socket: Socket;
  const server = createServer({ allowHalfOpen: true });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-join-'));
    const path = join(directory, 'socket');
    server.listen(path);
    const accepted = once(server, 'connection');
    client = connect({ path, allowHalfOpen: true });
    [socket] = (await accepted) as [Socket];
    socket.on('error', () => socket.destroy());
  });
  afterEach(async () => {
    client.destroy();
    socket.destroy();
    server.close();
    await rm(directory, { recursive: true });
  });

  test('closes the process stream when the client disconnects', async () => {
    const { stream, outputText } = silentProcess();
    const bridged = bridgeConnection(stream, { socket, head: Buffer.alloc(0), isRaw: true });
    client.destroy();
    expect(await outputText.promise).toBe('closed');
    await bridged;
  });

  test('closes the process stream if the client disconnected while it was starting', async () => {
    const { stream, outputText } = silentProcess();
    socket.destroy();
    await once(socket, 'close');
    const bridged = bridgeConnection(stream, { socket, head: Buffer.alloc(0), isRaw: true });
    expect(await outputText.promise).toBe('closed');
    await bridged;
  });

  test('delivers the output after the client half-closes', async () => {
    const { stream, outputText, inputEnded } = silentProcess();
    const bridged = bridgeConnection(stream, { socket, head: Buffer.alloc(0), isRaw: true });
    client.end();
    await inputEnded;
    outputText.resolve('the answer');
    const chunks = await Array.fromAsync(client as AsyncIterable<Buffer>);
    expect(Buffer.concat(chunks).toString()).toBe('the answer');
    await bridged;
  });

  test.each([
    ['ends the connection at the detach keys of a TTY', true, 'a'],
    ['treats the detach keys as data without a TTY', false, 'axyb'],
  ])('%s', async (_title, isRaw, expected) => {
    const { stream, outputText, inputEnded } = silentProcess();
    let input = '';
    const write = async (bytes: Uint8Array) => {
      input += Buffer.from(bytes).toString();
    };
    const connection = { socket, head: Buffer.from('ax'), isRaw, detachKeys: Buffer.from('xy') };
    const bridged = bridgeConnection({ ...stream, write }, connection);
    client.resume().end('yb');
    void inputEnded.then(() => outputText.resolve('input ended'));
    await bridged;
    expect([input, await outputText.promise]).toEqual([expected, isRaw ? 'closed' : 'input ended']);
  });

  test('ends the stream with an error frame if the output fails', async () => {
    async function* output(): ProcessStream['output'] {
      yield { stream: 'stdout', bytes: Buffer.from('a') };
      throw new Error('lost');
    }
    const stream = { ...silentProcess().stream, output: output() };
    const bridged = bridgeConnection(stream, { socket, head: Buffer.alloc(0), isRaw: false });
    const chunks = await Array.fromAsync(client as AsyncIterable<Buffer>);
    expect(Buffer.concat(chunks).toString()).toBe('\x01\0\0\0\0\0\0\x01a\x03\0\0\0\0\0\0\x04lost');
    client.end();
    await bridged;
  });

  test('does not leak socket listeners while waiting for a slow client', async () => {
    const { stream } = silentProcess();
    let maxListeners = 0;
    async function* output(): ProcessStream['output'] {
      for (let index = 0; index < 64; index++) {
        yield { stream: 'stdout', bytes: Buffer.alloc(256 * 1024) };
        maxListeners = Math.max(maxListeners, socket.listenerCount('close'), socket.listenerCount('error'));
      }
    }
    client.resume().once('end', () => client.end());
    await bridgeConnection({ ...stream, output: output() }, { socket, head: Buffer.alloc(0), isRaw: true });
    expect(maxListeners).toBeLessThan(8);
  });
});
