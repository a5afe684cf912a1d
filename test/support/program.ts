import { resolve } from 'node:path';
import { build } from 'esbuild';

/**
 * Makes one file of a program of the tests, given as text whose imports begin at `src` or `test`. Where it is started again and again,
 * loading its sources would take most of the time, and a kill would mostly meet that.
 */
export async function makeProgram(contents: string, outfile: string): Promise<void> {
  await build({
    stdin: { contents, resolveDir: resolve(import.meta.dirname, '../..') },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    // The package says that its modules do nothing by themselves; those of tests may.
    ignoreAnnotations: true,
    // For what was written before modules were.
    banner: { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" },
    logLevel: 'warning',
  });
}
