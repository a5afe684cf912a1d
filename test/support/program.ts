import { resolve } from 'node:path';
import { build } from 'esbuild';
import { BUNDLED_SCRIPTS, bundleHelpers } from '../../tools/bundle.ts';

/**
 * Bundles a test program into one file. `contents` is source code whose imports start at `src` or `test`. Crash tests
 * restart a program many times, and without bundling most kills would happen while it is still loading modules.
 */
export async function bundleProgram(contents: string, outfile: string): Promise<void> {
  await build({
    stdin: { contents, resolveDir: resolve(import.meta.dirname, '../..') },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    define: { BUNDLED_HELPERS: JSON.stringify(await bundleHelpers()), BUNDLED_SCRIPTS },
    // package.json declares that modules have no side effects, but test modules may have some.
    ignoreAnnotations: true,
    // CommonJS dependencies need `require`.
    banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);" },
    logLevel: 'warning',
  });
}
