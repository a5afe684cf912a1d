import { createHash } from 'node:crypto';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { type BundledHelpers, HELPER_ENTRIES } from '../src/os/index.ts';

/** First version of Node.js that Ruche runs on. */
const NODE_MAJOR = 24;

/**
 * Runs before anything else of the bundle, on whatever Node.js was found: hence in the language of old ones. The bundle has no
 * import statements, for an older Node.js would refuse one of a name that it lacks, with a text that helps nobody.
 */
const prelude = `#!/usr/bin/env node
if (!(parseInt(process.versions.node, 10) >= ${NODE_MAJOR})) {
  console.error(
    'ruche: needs Node.js ${NODE_MAJOR} or newer, and ' + process.execPath + ' is ' + process.versions.node +
    ': install it from https://nodejs.org/en/download and put it first on the PATH, or name it yourself: /path/to/node24 ' + process.argv[1]
  );
  process.exit(1);
}
var require = process.getBuiltinModule('node:module').createRequire(process.argv[1] || '/');
var bundleUrl = process.getBuiltinModule('node:url').pathToFileURL(process.argv[1] || '/').href;`;

/** Without its native addon: the bundle is one file, and each of its threads would search the machine for that at its start. */
const alias = { msgpackr: 'msgpackr/pack' };

const partsOfUndici: Plugin = {
  name: 'parts of undici',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^undici$/ }, () => ({ path: join(import.meta.dirname, 'undici.mjs') })),
};

/** What all programs are made with. Names stay, for stack traces: it is the size that makes a start slow. */
const common = {
  bundle: true,
  write: false,
  alias,
  platform: 'node',
  // What it is written in parses from here on; what runs it is the prelude's to say.
  target: 'node18',
  format: 'cjs',
  minifyWhitespace: true,
  minifySyntax: true,
  legalComments: 'none',
  logLevel: 'warning',
} as const satisfies BuildOptions;

/** Makes a program the text of a function, as `withCompiledCode` takes it. */
const asFunction = { banner: { js: '(function(require,bundleUrl){' }, footer: { js: '})' } };

/** Compiles each helper into a separate script, so that it loads only the code that it uses and starts quickly. */
export async function bundleHelpers(plugins: Plugin[] = []): Promise<BundledHelpers> {
  const helpers = Object.entries(HELPER_ENTRIES).map(async ([name, entry]) => {
    const { outputFiles } = await build({
      ...common,
      ...asFunction,
      entryPoints: [join(import.meta.dirname, '..', entry)],
      plugins: [partsOfUndici, ...plugins],
      // A helper runs from text, so it has no URL.
      define: { 'import.meta.url': 'undefined' },
    });
    const text = outputFiles[0]?.text ?? '';
    return [name, { id: idOf(text), text: await withCompiledCode(`ruche-${name}`, text, 'require') }];
  });
  return Object.fromEntries(await Promise.all(helpers));
}

/**
 * Bundles daemon and CLI into one file, which starts in half the time of the sources. Beside it come the licences of what is in it, and the
 * map from the places of its stack traces to the sources. Plugins are for tests, which make other versions.
 */
export async function bundle(outfile: string, plugins: Plugin[] = []): Promise<void> {
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    entryPoints: ['src/cli/main.ts'],
    outfile,
    plugins: [partsOfUndici, ...plugins],
    define: {
      'import.meta.url': 'bundleUrl',
      BUNDLED_HELPERS: JSON.stringify(await bundleHelpers(plugins)),
      // Where it is defined, undici leaves out its second parser of HTTP, an experiment.
      esbuildDetection: 'true',
    },
    sourcemap: 'external',
    legalComments: 'external',
  });
  await mkdir(dirname(outfile), { recursive: true });
  for (const { path, text } of outputFiles) {
    const isProgram = path === resolve(outfile);
    await writeFile(
      path,
      isProgram ? `${prelude}\n${await withCompiledCode('ruche', text, 'require, bundleUrl')}` : text,
    );
  }
  await chmod(outfile, 0o755);
}

/** A program that holds another as text, and runs it with the code that was compiled for it before; `given` are its arguments. */
async function withCompiledCode(name: string, text: string, given: string): Promise<string> {
  const entryPoints = [join(import.meta.dirname, 'compiled-code.ts')];
  const { outputFiles } = await build({ ...common, entryPoints, format: 'iife', globalName: 'loader' });
  const loader = outputFiles[0]?.text ?? '';
  return `${loader}loader.load(${JSON.stringify({ name, id: idOf(text), text })})(${given});\n`;
}

function idOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12);
}
