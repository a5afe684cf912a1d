import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const LABEL_CONSTANT = /const (?<constant>\w+_LABEL) = '(?<label>ruche[.-][^']+)'/g;

// Internal labels are in no registry, so nothing else notices if two features choose the same one.
test('no two differently named constants define the same label', () => {
  const files = globSync('src/**/*.ts', { exclude: ['**/*.test.ts'] });
  const definitions = files.flatMap((file) => [...readFileSync(file, 'utf8').matchAll(LABEL_CONSTANT)]);
  expect(definitions).not.toEqual([]);
  for (const [label, matches] of Map.groupBy(definitions, ({ groups }) => groups?.label)) {
    const constants = new Set(matches.map(({ groups }) => groups?.constant));
    expect([...constants], label).toHaveLength(1);
  }
});
