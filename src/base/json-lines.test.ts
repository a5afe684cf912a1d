import { expect, test } from 'vitest';
import { jsonLineChunks } from './json-lines.ts';

test('splits the output only between lines', () => {
  const long = 'x'.repeat(40_000);
  expect([...jsonLineChunks([long, long, { a: 'b\nc' }])]).toEqual([`"${long}"\n"${long}"\n`, '{"a":"b\\nc"}\n']);
});

test('yields nothing for no values', () => {
  expect([...jsonLineChunks([])]).toEqual([]);
});
