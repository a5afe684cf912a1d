import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { constants, zstdCompress } from 'node:zlib';
import { type BuildOptions, build, type OutputFile, type Plugin } from 'esbuild';
import { RECIPES, readRecipe } from '../src/cli/applications/recipe/recipes.ts';
import { type BundledHelpers, HELPER_ENTRIES, readScript, SCRIPT_NAMES } from '../src/os/index.ts';
import { bundleDashboard } from './bundle-dashboard.ts';
import { namedExports } from './bundle-exports.ts';
import { RUNTIME } from './compiled-code.ts';
import { ARCHIVE_NAME, DEFERRED_PREFIX, type FileEntry, type FileIndex } from './embedded-files.ts';

/** The minimum major version of Node.js. */
export const NODE_MAJOR = 26;

const PROGRAM_ENTRIES = {
  'ruche-daemon': 'src/cli/daemon-main.ts',
  'ruche-quick': 'src/cli/quick-main.ts',
  'ruche-client': 'src/cli/client-main.ts',
  ruche: 'src/cli/main.ts',
};

/**
 * The programs that the build compiles, with the arguments of a run whose functions are compiled too. The largest
 * program is left out, because it rarely runs and every daemon would keep its code in memory.
 */
const PRECOMPILED_PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  'ruche-daemon': [],
  'ruche-quick': ['--version'],
  'ruche-client': ['version'],
};

/** These commands run from src/cli/quick-main.ts, because scripts and SSH connections start them often. */
export const QUICK_COMMANDS = ['dial-stdio', 'exec', 'explain', 'status'];

/** These commands run from src/cli/main.ts, which has all the code. Any unlisted command runs from src/cli/client-main.ts. */
export const NODE_COMMANDS = ['cluster restore', 'doctor', 'lab', 'migrate', 'network', 'stop-containers', 'teardown'];

/** These first arguments lead to a list of all commands, including those of a node. */
const HELP_ARGUMENTS = ['', 'help', '-h', '--help'];

/** These commands run from src/cli/daemon-main.ts, so that a daemon does not keep the other commands in memory. */
export const DAEMON_COMMANDS = ['daemon'];

/**
 * The libraries that most daemons never use, or use only briefly. Each is compiled separately and loaded on first use.
 * An import statement must name the exports that it needs, because a default or namespace import would be empty.
 */
export const OPTIONAL_LIBRARIES = [
  '@peculiar/x509',
  'acme-client',
  'croner',
  'dns-packet',
  'dockerfile-ast',
  'jose',
  'openid-client',
  're2js',
  'reflect-metadata',
  'undici',
  'ws',
  'yaml',
];

/** Higher levels save little and slow down every build. */
const COMPRESSION_LEVEL = 9;

/**
 * Runs first, on whichever Node.js version is installed, so it uses only old syntax. The bundle has no import
 * statements, because an older Node.js would reject the import of a missing name with an unhelpful error.
 */
const PRELUDE = `#!/usr/bin/env node
if (!(parseInt(process.versions.node, 10) >= ${NODE_MAJOR})) {
  console.error(
    'ruche: needs Node.js ${NODE_MAJOR} or newer, and ' + process.execPath + ' is ' + process.versions.node +
    ': install it from https://nodejs.org/en/download and put it first on the PATH, or name it yourself: /path/to/node${NODE_MAJOR} ' + process.argv[1]
  );
  process.exit(1);
}
var require = process.getBuiltinModule('node:module').createRequire(process.argv[1] || '/');
var bundleUrl = process.getBuiltinModule('node:url').pathToFileURL(process.argv[1] || '/').href;`;

/**
 * Use msgpackr without its native addon. The bundle has no addons, and every thread would otherwise search for the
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
  // Nothing is written there. Source maps name their sources relative to it.
  outdir: 'dist',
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

/** The definition that `readScript` needs in a bundle. */
export const BUNDLED_SCRIPTS = JSON.stringify(Object.fromEntries(SCRIPT_NAMES.map((name) => [name, readScript(name)])));

/** Only nodes run the other scripts. */
const CLIENT_SCRIPT_NAMES = ['detect-wireguard.sh', 'inspect-machine.sh'] as const;
const CLIENT_SCRIPTS = JSON.stringify(Object.fromEntries(CLIENT_SCRIPT_NAMES.map((name) => [name, readScript(name)])));

/** The definition that `readRecipe` needs in a bundle. */
const BUNDLED_RECIPES = JSON.stringify(Object.fromEntries(RECIPES.map((recipe) => [recipe.name, readRecipe(recipe)])));

/** Wraps a program in a function expression, as `withCompiledCode` expects. */
const asFunction = { banner: { js: '(function(require,bundleUrl){' }, footer: { js: '})' } };

/** Compiles each helper into a separate script, so that it loads only the code that it uses and starts quickly. */
export async function bundleHelpers(plugins: Plugin[] = []): Promise<BundledHelpers> {
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    absWorkingDir: join(import.meta.dirname, '..'),
    entryPoints: HELPER_ENTRIES,
    plugins: [undiciSubset, ...plugins],
    // A helper runs from text, so it has no URL.
    define: { 'import.meta.url': 'undefined', BUNDLED_SCRIPTS },
  });
  const helpers = Object.keys(HELPER_ENTRIES).map(async (name) => {
    const text = textOf(outputFiles, `${name}.js`);
    return [name, { id: contentHash(text), text: await withCompiledCode(`ruche-${name}`, text, 'require') }];
  });
  return Object.fromEntries(await Promise.all(helpers));
}

/**
 * Bundles the daemon and the CLI into a small loader, `outfile`, and an archive beside it. See
 * docs/design/packaging.md#the-bundle. It also writes the licenses of the bundled dependencies and a source map for each
 * program. Tests use `plugins` to build other versions.
 */
export async function bundle(outfile: string, plugins: Plugin[] = []): Promise<void> {
  const [helpers, dashboard, programs, libraries] = await Promise.all([
    bundleHelpers(plugins),
    bundleDashboard(plugins),
    bundlePrograms(plugins),
    bundleLibraries(plugins),
  ]);
  const files = new EmbeddedFiles();
  const precompiled: Record<string, FileEntry> = {};
  for (const program of programs) {
    const args = PRECOMPILED_PROGRAMS[program.name];
    if (args !== undefined) precompiled[program.name] = await files.addBytes(await precompile(program, args));
  }
  const runWith = (program: keyof typeof PROGRAM_ENTRIES, words: readonly string[]) =>
    words.map((word) => [word, program] as const);
  const index: FileIndex = {
    programsByArgument: [
      ...runWith('ruche-quick', [...QUICK_COMMANDS, '-v', '--version']),
      ...runWith('ruche-daemon', DAEMON_COMMANDS),
      ...runWith('ruche', [...NODE_COMMANDS, ...HELP_ARGUMENTS, '__complete']),
    ],
    defaultProgram: 'ruche-client',
    programs: await files.addAll(programs),
    libraries: await files.addAll(libraries),
    helpers: await files.addAll(Object.entries(helpers).map(([name, helper]) => ({ name, ...helper }))),
    dashboard: await files.add({ name: 'dashboard', text: JSON.stringify(dashboard) }),
    precompiled: { runtime: RUNTIME, programs: precompiled },
  };

  await mkdir(dirname(outfile), { recursive: true });
  // A command that starts during the build must not read half an archive.
  const archive = join(dirname(outfile), ARCHIVE_NAME);
  const partialArchive = `${archive}.${process.pid}`;
  await writeFile(partialArchive, [`${JSON.stringify(index)}\n`, ...files.contents]);
  await rename(partialArchive, archive);
  const loader = await bundleLoader('embedded-files.ts');
  await writeFile(outfile, `${PRELUDE}\n${loader}loader.run(require,bundleUrl);\n`);
  await chmod(outfile, 0o755);
  for (const { name, sourceMap } of programs) await writeFile(join(dirname(outfile), `${name}.map`), sourceMap);
  const licenses = new Set([...programs, ...libraries].map(({ licenses }) => licenses));
  await writeFile(`${outfile}.LEGAL.txt`, [...licenses].join(''));
}

interface EmbeddedFile {
  readonly name: string;
  readonly text: string;
  /** Defaults to a hash of the text. */
  readonly id?: string;
}

interface Script extends EmbeddedFile {
  readonly sourceMap: string;
  /** The license comments of the dependencies in the script. */
  readonly licenses: string;
}

function bundlePrograms(plugins: Plugin[]): Promise<Script[]> {
  return bundleScripts(PROGRAM_ENTRIES, 'embedded', {
    plugins: [externalLibraries({ defersImports: true }), ...plugins, namedExports],
    define: {
      'import.meta.url': 'bundleUrl',
      BUNDLED_HELPERS: 'embedded.helpers',
      BUNDLED_DASHBOARD: 'embedded.dashboard',
      BUNDLED_SCRIPTS,
      BUNDLED_RECIPES,
    },
    sourcemap: 'external',
    sourcesContent: false,
  });
}

function bundleLibraries(plugins: Plugin[]): Promise<Script[]> {
  const entryPoints = Object.fromEntries(OPTIONAL_LIBRARIES.map((name) => [name, name]));
  return bundleScripts(entryPoints, 'module,exports', {
    plugins: [externalLibraries({ defersImports: false }), undiciSubset, ...plugins],
    define: {
      'import.meta.url': 'bundleUrl',
      // When this is defined, undici omits its second, experimental HTTP parser.
      esbuildDetection: 'true',
    },
  });
}

/**
 * Compiles each entry point into a function expression whose parameters are `require`, `bundleUrl` and `parameters`.
 * They share one build, so that esbuild parses each source file only once.
 */
async function bundleScripts(
  entryPoints: Record<string, string>,
  parameters: string,
  options: BuildOptions,
): Promise<Script[]> {
  const { outputFiles } = await build({
    ...common,
    ...options,
    entryPoints,
    write: false,
    banner: { js: `(function(require,bundleUrl,${parameters}){` },
    footer: { js: '})' },
    // A dynamic import then calls `require`, which knows the embedded libraries.
    supported: { 'dynamic-import': false },
    legalComments: 'external',
  });
  return Object.keys(entryPoints).map((name) => ({
    name,
    text: textOf(outputFiles, `${name}.js`),
    sourceMap: textOf(outputFiles, `${name}.js.map`),
    licenses: textOf(outputFiles, `${name}.js.LEGAL.txt`),
  }));
}

/** Returns the text of one output of a build, or an empty string if the build has no such output. */
function textOf(outputs: readonly OutputFile[], name: string): string {
  return outputs.find(({ path }) => basename(path) === basename(name))?.text ?? '';
}

/**
 * Returns V8's code for a program. Parsing the daemon takes 19 MB, which malloc never returns to the system.
 *
 * A new process compiles it, because V8 rejects code that was compiled with other flags. The seed makes it reproducible.
 */
async function precompile({ name, text }: EmbeddedFile, args: readonly string[]): Promise<Buffer> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-code-'));
  try {
    const output = join(directory, name);
    const command = ['--random-seed=1', join(import.meta.dirname, 'precompile.mjs'), name, output, ...args];
    execFileSync(process.execPath, command, { input: text, env: {} });
    return await readFile(output);
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Leaves the optional libraries out of a script. With `defersImports`, an import statement does not load them yet. */
function externalLibraries({ defersImports }: { readonly defersImports: boolean }): Plugin {
  return {
    name: 'optional libraries',
    setup: ({ onResolve }) =>
      onResolve({ filter: new RegExp(`^(${OPTIONAL_LIBRARIES.join('|')})$`) }, ({ path, kind }) => {
        if (kind === 'entry-point') return undefined;
        const isDeferred = defersImports && kind === 'import-statement';
        return { path: isDeferred ? DEFERRED_PREFIX + path : path, external: true, sideEffects: !isDeferred };
      }),
  };
}

/** Collects compressed files in the form that embedded-files.ts reads. */
class EmbeddedFiles {
  readonly contents: Buffer[] = [];
  #sizeBytes = 0;

  /** @throws {Error} If the text is not ASCII. Any other character would double its size in memory. */
  add({ name, text, id }: EmbeddedFile): Promise<FileEntry> {
    const at = text.search(/\P{ASCII}/u);
    if (at >= 0) throw new Error(`${name} must be ASCII, so escape the first character of: ${text.slice(at, at + 60)}`);
    return this.addBytes(Buffer.from(text), id);
  }

  async addBytes(bytes: Buffer, id = contentHash(bytes)): Promise<FileEntry> {
    // The checksum matters for compiled code, because V8 crashes if that is corrupt.
    const params = { [constants.ZSTD_c_compressionLevel]: COMPRESSION_LEVEL, [constants.ZSTD_c_checksumFlag]: 1 };
    // With a known size, the decompressor writes straight into its output and allocates no window.
    const compressed = await promisify(zstdCompress)(bytes, { params, pledgedSrcSize: bytes.length });
    const start = this.#sizeBytes;
    this.contents.push(compressed);
    this.#sizeBytes += compressed.length;
    return { start, end: this.#sizeBytes, bytes: bytes.length, id };
  }

  async addAll(files: readonly EmbeddedFile[]): Promise<Record<string, FileEntry>> {
    const entries: Record<string, FileEntry> = {};
    for (const file of files) entries[file.name] = await this.add(file);
    return entries;
  }
}

/** Bundles the command of the npm package. It contains no daemon, helpers or dashboard. */
export async function bundleClientPackage(outfile: string, plugins: Plugin[]): Promise<void> {
  const { outputFiles } = await build({
    ...common,
    ...asFunction,
    entryPoints: ['src/cli/package-main.ts'],
    plugins: [undiciSubset, ...plugins, namedExports],
    define: { 'import.meta.url': 'bundleUrl', BUNDLED_SCRIPTS: CLIENT_SCRIPTS, BUNDLED_RECIPES },
  });
  const text = outputFiles[0]?.text ?? '';
  for (const [name] of text.matchAll(/(?<=readScript\(")[\w.-]+/g))
    if (!CLIENT_SCRIPT_NAMES.some((bundled) => bundled === name))
      throw new Error(`the client reads the script ${name}; add it to CLIENT_SCRIPT_NAMES`);
  const program = await withCompiledCode('ruche-package', text, 'require, bundleUrl');
  await writeFile(outfile, `${PRELUDE}\n${program}`, { mode: 0o755 });
}

/**
 * Returns a script that embeds the program as a string and runs it with its V8 code cache. `args` is the source of its
 * argument list.
 */
async function withCompiledCode(name: string, text: string, args: string): Promise<string> {
  const loader = await bundleLoader('compiled-code.ts');
  return `${loader}loader.load(${JSON.stringify({ name, id: contentHash(text), text })})(${args});\n`;
}

/** Returns a script that defines the variable `loader` with the exports of a module in this folder. */
async function bundleLoader(file: string): Promise<string> {
  const entryPoints = [join(import.meta.dirname, file)];
  const { outputFiles } = await build({ ...common, entryPoints, format: 'iife', globalName: 'loader' });
  return outputFiles[0]?.text ?? '';
}

function contentHash(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('hex').slice(0, 12);
}
