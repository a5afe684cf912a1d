import { expect, test } from 'vitest';
import { shareOf } from './restic.ts';

test.each([
  [1, 1],
  [600, 3],
  [1_000_000, 30],
])('consecutive checks cover a repository of %i packs in %i days', (packs, days) => {
  const shares = Array.from({ length: days }, (_, day) => shareOf(41 + day, packs));
  expect(new Set(shares)).toEqual(new Set(shares.map((_, at) => `${at + 1}/${days}`)));
});
