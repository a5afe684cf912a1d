import { expect, test } from 'vitest';
import { batched } from './batched.ts';

/** Batches chunks of 1,000 bytes that arrive at an interval. */
async function batch(count: number, intervalMs: number) {
  let now = 0;
  const chunks = Array.from({ length: count }, (_, index) => Buffer.alloc(1_000, index));
  async function* source() {
    for (const chunk of chunks) {
      now += intervalMs;
      yield chunk;
    }
  }
  const batches = await Array.fromAsync(batched(source(), { now: () => now }));
  expect(Buffer.concat(batches).equals(Buffer.concat(chunks))).toBe(true);
  return batches.length;
}

test('joins the small chunks of a fast stream', async () => {
  expect(await batch(600, 0)).toBe(3);
  expect(await batch(0, 0)).toBe(0);
});

test('lets a slow stream send once a second', async () => {
  expect(await batch(20, 500)).toBe(10);
});
