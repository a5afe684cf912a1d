// @slow

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { copyFile, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import type { Plugin } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { nodeCommandPlaceholders } from '../../src/cli/node-commands.ts';
import { bundle, DAEMON_COMMANDS, NODE_COMMANDS, QUICK_COMMANDS } from '../../tools/bundle.ts';
import { ARCHIVE_NAME } from '../../tools/embedded-files.ts';
import { recordLibraries } from '../../tools/package/components.ts';
import { skipUnless } from '../support/skip.ts';

/** The system Node.js, which is outdated on many hosts. */
const SYSTEM_NODE = '/usr/bin/node';

let directory: string;
let file: string;
/** The source files that have code in each program, by its entry point. */
const programInputs = new Map<string | undefined, string[]>();
const bundledPackages = new Set<string>();

const recordInputs: Plugin = {
  name: 'record the inputs of the programs',
  setup({ initialOptions, onEnd }) {
    initialOptions.metafile = true;
    onEnd(({ metafile }) => {
      for (const { entryPoint, inputs } of Object.values(metafile?.outputs ?? {}))
        programInputs.set(
          entryPoint,
          Object.entries(inputs).flatMap(([path, { bytesInOutput }]) => (bytesInOutput > 0 ? path : [])),
        );
    });
  },
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-bundle-'));
  file = join(directory, 'ruche.mjs');
  await bundle(file, [recordInputs, recordLibraries(bundledPackages)]);
});
afterAll(() => rm(directory, { recursive: true }));

function run(node: string, args: readonly string[]): Promise<{ status: number; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(node, args, (error, stdout, stderr) => resolve({ status: Number(error?.code ?? 0), stdout, stderr }));
  });
}

/** Returns the names of the programs and libraries that a command compiles, and whether V8 accepted code for them. */
async function compiledScripts(args: readonly string[], program = file, preload = ''): Promise<string[]> {
  const spy = `${preload};const vm = process.getBuiltinModule('node:vm');
    process.getBuiltinModule('node:module').getCompileCacheDir = () => undefined;
    vm.Script = class extends vm.Script {
      constructor(text, options) {
        super(text, options);
        console.error('compiled', options.filename + (this.cachedDataRejected === false ? ' from code' : ''));
      }
    };`;
  const { stderr } = await run(process.execPath, [
    `--import=data:text/javascript,${encodeURIComponent(spy)}`,
    program,
    ...args,
  ]);
  return stderr.match(/(?<=^compiled ).*/gm) ?? [];
}

describe('optional parts', () => {
  test.each(DAEMON_COMMANDS)('are not loaded with the modules of `ruche %s`', async (name) => {
    expect(await compiledScripts([name, '--help'])).toEqual(['ruche-daemon from code']);
  });

  test('are not in the program of the daemon', () => {
    const daemonInputs = programInputs.get('src/cli/daemon-main.ts') ?? [];
    const libraries = new Set(
      daemonInputs.flatMap((path) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []),
    );
    // Every daemon pays for these libraries. Add any other to `OPTIONAL_LIBRARIES` in tools/bundle.ts.
    expect([...libraries].sort()).toEqual([
      '@pinojs/redact',
      'atomic-sleep',
      'commander',
      'ipaddr.js',
      'msgpackr',
      'on-exit-leak-free',
      'pino',
      'pino-std-serializers',
      'quick-format-unescaped',
      'safe-stable-stringify',
      'semver',
      'sonic-boom',
      'thread-stream',
      'typebox',
    ]);
    expect(daemonInputs.filter((path) => /^src\/(lab|migrate|stack\/load)\//.test(path))).toEqual([]);
  });

  test('are loaded on first use, even if the bundle has been overwritten since the start', async () => {
    const folder = await mkdtemp(join(directory, 'overwritten-'));
    const [copy, archive, stackFile] = [
      join(folder, 'ruche.mjs'),
      join(folder, ARCHIVE_NAME),
      join(folder, 'compose.yaml'),
    ];
    await copyFile(file, copy);
    await copyFile(join(directory, ARCHIVE_NAME), archive);
    await writeFile(stackFile, 'services: { web: { image: nginx } }');
    // The first script that the loader runs is the program.
    const overwrite = `const { prototype } = process.getBuiltinModule('node:vm').Script, { runInThisContext } = prototype;
      prototype.runInThisContext = function () {
        process.getBuiltinModule('node:fs').writeFileSync(${JSON.stringify(archive)}, 'another version');
        return runInThisContext.call(this);
      }`;
    const scripts = await compiledScripts(['deploy', '--offline', '-f', stackFile], copy, overwrite);
    expect(scripts).toEqual(['ruche-client from code', 'library-yaml']);
    expect(await readFile(archive, 'utf8')).toBe('another version');
  });
});

describe('the bundle', () => {
  test('runs under any file name', async () => {
    expect((await run(process.execPath, [file, 'version'])).stdout).toMatch(/^ruche \d\S+ /);
    const installed = join(directory, 'ruche');
    await copyFile(file, installed);
    expect((await run(process.execPath, [installed, 'version'])).stdout).toMatch(/^ruche \d\S+ /);
  });

  test('finds its archive through a link, and names it if only the loader was copied', async () => {
    const folder = await mkdtemp(join(directory, 'bin-'));
    await symlink(file, join(folder, 'link'));
    expect(await compiledScripts(['--version'], join(folder, 'link'))).toEqual(['ruche-quick from code']);

    await copyFile(file, join(folder, 'copy'));
    const { status, stderr } = await run(process.execPath, [join(folder, 'copy'), '--version']);
    expect(status).toBe(1);
    expect(stderr).toContain(`${ARCHIVE_NAME} is missing`);
  });

  test('says that a truncated archive is damaged', async () => {
    const folder = await mkdtemp(join(directory, 'damaged-'));
    await copyFile(file, join(folder, 'copy'));
    const archive = await readFile(join(directory, ARCHIVE_NAME));
    for (const bytes of [0, archive.indexOf('\n') + 10]) {
      await writeFile(join(folder, ARCHIVE_NAME), archive.subarray(0, bytes));
      const { status, stderr } = await run(process.execPath, [join(folder, 'copy'), '--version']);
      expect(status).toBe(1);
      expect(stderr).toContain(`${ARCHIVE_NAME} is damaged`);
    }
  });

  test.each(QUICK_COMMANDS)('has the command %s in its smallest program', async (name) => {
    expect((await run(process.execPath, [file, name, '--help'])).stdout).toContain(`Usage: ruche ${name} `);
  });

  test("runs a client command without the daemon's code", async () => {
    expect(await compiledScripts(['ps', '--help'])).toEqual(['ruche-client from code']);
    const isDaemonCode = (path: string) => /^src\/(agent|control|engine|manager|raft|replication|rpc)\//.test(path);
    expect(programInputs.get('src/cli/client-main.ts')?.filter(isDaemonCode)).toEqual([]);
  });

  test('needs no development package, because `npm start` does not install them', async () => {
    const { packages } = JSON.parse(await readFile('package-lock.json', 'utf8'));
    const usedPackages = ['node_modules/esbuild', ...bundledPackages];
    expect(usedPackages).toContain('node_modules/react');
    expect(usedPackages.filter((path) => packages[path].dev)).toEqual([]);
  });

  test('has a program for each command that the client lacks', () => {
    const placeholders = new Command();
    const { restoreOffline: _action, registerNetworkDoctor: _subcommand, ...registrations } = nodeCommandPlaceholders;
    for (const register of Object.values(registrations)) register(placeholders);
    const listed = [...NODE_COMMANDS, ...DAEMON_COMMANDS, ...QUICK_COMMANDS];
    expect(listed).toEqual(expect.arrayContaining(placeholders.commands.map((command) => command.name())));
  });

  test('has no import statements, which an older Node.js would reject before the version check runs', async () => {
    expect(await readFile(file, 'utf8')).not.toMatch(/^(import|export)[ {]/m);
  });

  test('has a small loader, because Node.js parses it for every command', async () => {
    expect((await readFile(file)).length).toBeLessThan(10_000);
  });

  test('does not use precompiled code on another architecture', async () => {
    const preload = 'Object.defineProperty(process, "arch", { value: "s390x" })';
    expect(await compiledScripts(['daemon', '--help'], file, preload)).toEqual(['ruche-daemon']);
  });

  test('reports the required version on an older Node.js', async () => {
    const older = 'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"24.1.0"})';
    const { status, stdout, stderr } = await run(process.execPath, ['--import', older, file, 'daemon']);
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toMatch(/^ruche: needs Node\.js 26 or newer, and \S+ is 24\.1\.0: .*nodejs\.org.*\n$/);
  });

  const requiresSystemNode = skipUnless(existsSync(SYSTEM_NODE), `${SYSTEM_NODE} is not installed`);
  test('either runs or reports the required version on the system Node.js', requiresSystemNode, async () => {
    const { stdout, stderr } = await run(SYSTEM_NODE, [file, 'version']);
    expect(stdout + stderr).toMatch(/^ruche( \d\S+ |: needs Node\.js 26)/);
    expect(stderr).not.toContain('Error');
  });
});
