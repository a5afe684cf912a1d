import { expect, test } from 'vitest';
import { list } from './response.ts';

test('a list marks filtered objects and is unaffected by later changes to its source', () => {
  const source = [1, 2, 3];
  const response = list(source, (value) => (value === 2 ? undefined : { value }));
  source.length = 0;
  expect(response.kind === 'list' && [...response.elements]).toEqual([{ value: 1 }, undefined, { value: 3 }]);
});
