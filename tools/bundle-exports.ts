import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Plugin } from 'esbuild';

const WILDCARD_EXPORT = /^export \* from '(.+)';$/gm;
const VALUE_EXPORT = /(?<=^export (?:async )?(?:function\*?|const|class) )\w+/gm;

/**
 * Replaces each `export *` with the names that it stands for.
 *
 * A module that a dynamic import can reach is initialized lazily, and esbuild then keeps every file behind its wildcard
 * exports, even an unused one. The programs of the CLI would contain and evaluate all schemas of the model.
 */
export const namedExports: Plugin = {
  name: 'named exports',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\/src\/(model|commands|go-template)\/index\.ts$/ }, ({ path }) => ({
      contents: reexportsOf(path).join('\n'),
      loader: 'ts',
    })),
};

/** Returns one statement for each file behind the wildcard exports of an index. */
function reexportsOf(path: string): string[] {
  const text = readFileSync(path, 'utf8');
  const names = text.match(VALUE_EXPORT) ?? [];
  const own = names.length === 0 ? [] : [`export { ${names.join(', ')} } from ${JSON.stringify(path)};`];
  const files = Array.from(text.matchAll(WILDCARD_EXPORT), ([, file = '']) => join(dirname(path), file));
  return [...own, ...files.flatMap(reexportsOf)];
}
