import type { ServerResponse } from 'node:http';
import { Writable } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { list } from './response.ts';
import { SLICE_BYTES, STALLED_READER_MS, writeResponse } from './response-writer.ts';

/** A response whose client reads nothing until `read` is called. */
class PausedResponse extends Writable {
  readonly received: string[] = [];
  #next: (() => void) | undefined;

  constructor() {
    super({ highWaterMark: 1024, decodeStrings: false });
  }

  override _write(chunk: unknown, _encoding: string, done: () => void): void {
    this.received.push(String(chunk));
    this.#next = done;
  }

  read(): void {
    const next = this.#next;
    this.#next = undefined;
    next?.();
  }

  writeHead(): this {
    return this;
  }

  flushHeaders(): void {
    this.emit('headers');
  }
}

const asResponse = (response: PausedResponse) => response as unknown as ServerResponse; // It has the methods that the writer uses.

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

test('stops encoding a list after one slice and disconnects a client that never reads', async () => {
  const response = new PausedResponse();
  let encoded = 0;
  const items = Array.from({ length: 100_000 }, (_, index) => index);
  const written = writeResponse(
    asResponse(response),
    list(items, (index) => {
      encoded += 1;
      return { index, padding: 'x'.repeat(100) };
    }),
    {},
  );
  // The first write may take several event loop iterations, because encoding yields every few milliseconds.
  await vi.waitUntil(() => response.received.length === 1);
  expect(encoded * 100).toBeLessThan(2 * SLICE_BYTES);
  vi.advanceTimersByTime(STALLED_READER_MS);
  await written;
  expect(response.destroyed).toBe(true);
  expect(encoded * 100).toBeLessThan(2 * SLICE_BYTES);
});

test('disconnects a client that does not read a complete response', () => {
  const response = new PausedResponse();
  void writeResponse(asResponse(response), { kind: 'text', status: 200, text: 'x'.repeat(10_000) }, {});
  vi.advanceTimersByTime(STALLED_READER_MS - 1);
  expect(response.destroyed).toBe(false);
  vi.advanceTimersByTime(1);
  expect(response.destroyed).toBe(true);
});

test('applies backpressure to a stream for as long as the client is paused', async () => {
  const response = new PausedResponse();
  let produced = 0;
  let isReleased = false;
  async function* endless() {
    try {
      for (;;) {
        produced += 1;
        yield 'x'.repeat(2_000);
      }
    } finally {
      isReleased = true;
    }
  }
  const written = writeResponse(
    asResponse(response),
    { kind: 'stream', status: 200, contentType: 'text/plain', chunks: endless() },
    {},
  );
  await vi.waitUntil(() => response.received.length === 1);
  vi.advanceTimersByTime(10 * STALLED_READER_MS);
  expect([produced, response.destroyed]).toEqual([1, false]);
  response.read();
  await vi.waitUntil(() => produced === 2);
  response.destroy();
  await written;
  expect(isReleased).toBe(true);
});
