import { createHash } from 'node:crypto';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { type BundledHelpers, HELPER_ENTRIES } from '../src/os/index.ts';
import { bundleDashboard } from './bundle-dashboard.ts';

/** The minimum supported major version of Node.js. */
export const NODE_MAJOR = 24;

/** These commands run from src/cli/client-main.ts, because compiling the whole daemon would take most of their time. */
export const CLIENT_COMMANDS = ['dial-stdio', 'exec', 'explain', 'status'];

/**
 * Runs first, on whichever Node.js version is installed, so it uses only old syntax. The bundle has no import
 * statements, because an older Node.js would reject the import of a missing name with an unhelpful error.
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

/**
 * Use msgpackr without its native addon. The bundle is a single file, and every thread would otherwise search for the
 * addon at startup.
 */
const alias = { msgpackr: 'msgpackr/pack' };

const undiciSubset: Plugin = {
  name: 'undici subset',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^undici$/ }, () => ({ path: join(import.meta.dirname, 'undici.mjs') })),
};

/**
 * Build options shared by all programs. Identifiers are not minified, so that stack traces stay readable. Everything
 * else is, because size slows startup.
 */
const common = {
  bundle: true,
  write: false,
  alias,
  platform: 'node',
  // This only sets the syntax level. The prelude enforces the minimum runtime version.
  target: 'node18',
  format: 'cjs',
  minifyWhitespace: true,
  minifySyntax: true,
  legalComments: 'none',
  logLevel: 'warning',
} as const satisfies BuildOptions;

/** Wraps a program in a function expression, as `withCompiledCode` expects. */
const asFunction = { banner: { js: '(function(require,bundleUrl){' }, footer: { js: '})' } };

/** Compiles each helper into a separate script, so that it loads only the code that it uses and starts quickly. */
export async function bundleHelpers(plugins: Plugin[] = []): Promise<BundledHelpers> {
  const helpers = Object.entries(HELPER_ENTRIES).map(async ([name, entry]) => {
    const { outputFiles } = await build({
      ...common,
      ...asFunction,
      entryPoints: [join(import.meta.dirname, '..', entry)],
      plugins: [undiciSubset, ...plugins],
      // A helper runs from text, so it has no URL.
      define: { 'import.meta.url': 'undefined' },
    });
    const text = outputFiles[0]?.text ?? '';
    return [name, { id: contentHash(text), text: await withCompiledCode(`ruche-${name}`, text, 'require') }];
  });
  return Object.fromEntries(await Promise.all(helpers));
}

/**
 * Bundles the daemon and the CLI into one file, which starts in half the time of the sources. It also writes the
 * licenses of the bundled dependencies and a source map. Tests use `plugins` to build other versions.
 */
export async function bundle(outfile: string, plugins: Plugin[] = []): Promise<void> {
  const [helpers, dashboard] = await Promise.all([bundleHelpers(plugins), bundleDashboard(plugins)]);
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    entryPoints: ['src/cli/main.ts'],
    outfile,
    plugins: [undiciSubset, ...plugins],
    define: {
      'import.meta.url': 'bundleUrl',
      BUNDLED_HELPERS: JSON.stringify(helpers),
      // This is a string, so that it is parsed only when a browser requests the dashboard.
      BUNDLED_DASHBOARD: JSON.stringify(JSON.stringify(dashboard)),
      // When this is defined, undici omits its second, experimental HTTP parser.
      esbuildDetection: 'true',
    },
    sourcemap: 'external',
    legalComments: 'external',
  });
  const isClient = `${JSON.stringify(CLIENT_COMMANDS)}.includes(process.argv[2])`;
  await mkdir(dirname(outfile), { recursive: true });
  for (const { path, text } of outputFiles) {
    const isProgram = path === resolve(outfile);
    await writeFile(
      path,
      isProgram
        ? `${prelude}\nif(${isClient}){${await bundleClient(plugins)}}else{${await withCompiledCode('ruche', text, 'require, bundleUrl')}}\n`
        : text,
    );
  }
  await chmod(outfile, 0o755);
}

/** Bundles the command of the npm package. It contains no daemon, helpers or dashboard. */
export async function bundleClientPackage(outfile: string, plugins: Plugin[]): Promise<void> {
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    entryPoints: ['src/cli/package-main.ts'],
    plugins: [undiciSubset, ...plugins],
    define: { 'import.meta.url': 'bundleUrl' },
  });
  const program = await withCompiledCode('ruche-package', outputFiles[0]?.text ?? '', 'require, bundleUrl');
  await writeFile(outfile, `${prelude}\n${program}`, { mode: 0o755 });
}

async function bundleClient(plugins: Plugin[]): Promise<string> {
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    entryPoints: ['src/cli/client-main.ts'],
    plugins: [undiciSubset, ...plugins],
    define: { 'import.meta.url': 'bundleUrl' },
  });
  return withCompiledCode('ruche-client', outputFiles[0]?.text ?? '', 'require, bundleUrl');
}

/**
 * Returns a script that embeds the program as a string and runs it with its V8 code cache. `args` is the source of its
 * argument list.
 */
async function withCompiledCode(name: string, text: string, args: string): Promise<string> {
  const entryPoints = [join(import.meta.dirname, 'compiled-code.ts')];
  const { outputFiles } = await build({ ...common, entryPoints, format: 'iife', globalName: 'loader' });
  const loader = outputFiles[0]?.text ?? '';
  return `${loader}loader.load(${JSON.stringify({ name, id: contentHash(text), text })})(${args});\n`;
}

function contentHash(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12);
}
