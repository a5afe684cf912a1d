import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { findDifference } from './comparison.ts';

const describeTables = (tables: ReadonlyArray<readonly [string, number]>) =>
  tables.map(([name, rows]) => `the number of rows in ${name}\t${rows}`).join('\n');

test('the order of the tables does not matter, but each lost row or table does', async () => {
  const name = fc.stringMatching(/^[a-z."\t ]{1,8}$/);
  const tables = fc.uniqueArray(fc.tuple(name, fc.nat()), { minLength: 1, selector: ([each]) => each });
  await fc.assert(
    fc.property(tables, (all) => {
      const [[first, rows] = expect.unreachable(), ...rest] = all;
      const before = describeTables(all);
      expect(findDifference(before, describeTables(all.toReversed()))).toBeUndefined();
      expect(findDifference(before, describeTables(rest))).toContain(first);
      expect(findDifference(before, describeTables([[first, rows + 1], ...rest]))).toContain(
        `is ${rows}, but ${rows + 1}`,
      );
    }),
  );
});

test('a difference never shows the hash of a password', () => {
  const difference = findDifference(
    'the password of the role app\thash 1234',
    'the password of the role app\thash 5678',
  );
  expect(difference).toBe('the password of the role app differs in the copy');
});
