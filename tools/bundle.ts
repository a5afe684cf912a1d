import { createHash } from 'node:crypto';
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { build, type Plugin } from 'esbuild';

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

/** The program of the thread that runs a manager's log: a fifth of all, so that it begins at once. */
export function logThreadProgram(plugins: Plugin[] = []): Promise<string> {
  return programOf("import { runLogThread } from './src/daemon/log-thread/thread.ts'; void runLogThread();", plugins);
}

/** The program of the process that keeps a node's names and ports, and a name for it. */
export async function keeperProgram(plugins: Plugin[] = []): Promise<{ readonly text: string; readonly id: string }> {
  const text = await programOf("import { runKeeper } from './src/network/keeper/run.ts'; void runKeeper();", plugins);
  return { text, id: createHash('sha256').update(text).digest('hex').slice(0, 12) };
}

async function programOf(contents: string, plugins: Plugin[]): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: join(import.meta.dirname, '..') },
    bundle: true,
    alias,
    plugins,
    write: false,
    platform: 'node',
    target: 'node18',
    format: 'cjs',
    minifyWhitespace: true,
    minifySyntax: true,
    legalComments: 'none',
    logLevel: 'warning',
  });
  return outputFiles[0]?.text ?? '';
}

/** Bundles daemon and CLI into one file, which starts in half the time of the sources. Plugins are for tests, which make other versions. */
export async function bundle(outfile: string, plugins: Plugin[] = []): Promise<void> {
  await build({
    entryPoints: ['src/cli/main.ts'],
    outfile,
    bundle: true,
    alias,
    plugins: [partsOfUndici, ...plugins],
    platform: 'node',
    // What it is written in parses from here on; what runs it is the prelude's to say.
    target: 'node18',
    format: 'cjs',
    define: {
      'import.meta.url': 'bundleUrl',
      LOG_THREAD_PROGRAM: JSON.stringify(await logThreadProgram(plugins)),
      KEEPER_PROGRAM: JSON.stringify(await keeperProgram(plugins)),
      // Where it is defined, undici leaves out its second parser of HTTP, an experiment.
      esbuildDetection: 'true',
    },
    // Names stay, for stack traces: it is the size that makes a start slow, all of it being parsed.
    minifyWhitespace: true,
    minifySyntax: true,
    sourcemap: 'linked',
    legalComments: 'linked',
    logLevel: 'warning',
    banner: { js: prelude },
  });
  await chmod(outfile, 0o755);
}
