import { expect, test } from 'vitest';
import { configurationFiles, type SourceFile, sourceFiles } from './imports.ts';

const DECLARATION = /^export (?:async |abstract )?(?:function\*?|const|class|interface|type) (\w+)/gm;
const REEXPORT = /^export (type )?\{[^}]*\} from/gm;

/**
 * Returns the exported declarations whose names appear nowhere else, except in re-exports. The linter finds only unused
 * declarations that are not exported. This compares names, so it misses one that shares its name with something else.
 */
function unusedExports(files: readonly Pick<SourceFile, 'path' | 'text'>[]): string[] {
  const occurrences = new Map<string, number>();
  for (const { text } of files)
    for (const word of text.replace(REEXPORT, '').match(/\w+/g) ?? [])
      occurrences.set(word, (occurrences.get(word) ?? 0) + 1);
  return files.flatMap(({ path, text }) => {
    const names = Array.from(text.matchAll(DECLARATION), ([, name = '']) => name);
    return names.filter((name) => occurrences.get(name) === 1).map((name) => `${path}: ${name}`);
  });
}

test('every export is used', () => {
  const sources = ['src', 'test', 'tools', 'bench', 'web'].flatMap(sourceFiles);
  expect(unusedExports([...sources, ...configurationFiles()])).toEqual([]);
});

test('a re-export is not a use', () => {
  const files = [
    { path: 'a.ts', text: 'export const used = 1;\nexport async function unused() {}' },
    { path: 'index.ts', text: "export { unused, used } from './a.ts';" },
    { path: 'b.ts', text: 'print(used);' },
  ];
  expect(unusedExports(files)).toEqual(['a.ts: unused']);
});
