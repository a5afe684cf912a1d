import { expect, test } from 'vitest';
import { streamProgress } from './local-images.ts';

type Line = { readonly id: string; readonly progressDetail?: object };

test('yields lines in order and then finishes', async () => {
  const stream = streamProgress<Line>(async (emit) => {
    emit({ id: 'a' });
    await Promise.resolve();
    emit({ id: 'b' });
  });
  expect(await Array.fromAsync(stream)).toEqual([{ id: 'a' }, { id: 'b' }]);
});

test('throws only after yielding the earlier lines', async () => {
  const stream = streamProgress<Line>(async (emit) => {
    emit({ id: 'a' });
    throw new Error('lost');
  });
  expect(await stream.next()).toEqual({ done: false, value: { id: 'a' } });
  await expect(stream.next()).rejects.toThrow('lost');
});

test('drops progress bar updates for a slow reader and keeps all other lines', async () => {
  const stream = streamProgress<Line>(async (emit) => {
    for (let i = 0; i < 5000; i++) emit({ id: 'layer', progressDetail: {} });
    emit({ id: 'done' });
  });
  const read = await Array.fromAsync(stream);
  expect(read.length).toBeLessThan(1100);
  expect(read.at(-1)).toEqual({ id: 'done' });
});
