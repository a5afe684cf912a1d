import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { succeed, succeedOnline } from './command.ts';
import { skipUnless } from './skip.ts';

/**
 * The releases from which the upgrade tests start. They are named by commit, because a clone may have no tags. The
 * package.json of each commit must have that version.
 */
const commits = {
  '0.6.0': '34784d8bdefe27c2be931bb4d818006543eb2009',
  '0.7.0': '8003867e74f4d49f321a4d924ca47f4216989fd3',
};
type Version = keyof typeof commits;

const BUILD_TIMEOUT_MS = 600_000;

/** Skips a test unless the repository has the release's commit. A shallow clone or a source archive does not. */
export function withRelease(version: Version) {
  const hasCommit = spawnSync('git', ['cat-file', '-e', `${commits[version]}^{commit}`]).status === 0;
  return skipUnless(hasCommit, `the commit of version ${version} is not in this clone: run "git fetch --unshallow"`);
}

/** Returns the Node.js for a bundle. An earlier release has its own, so that an upgrade also changes the runtime. */
export function nodeOf(program: string): string {
  const own = join(dirname(program), 'node');
  return existsSync(own) ? own : process.execPath;
}

export async function extractRelease(version: Version, directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  const archive = join(directory, 'sources.tar');
  await succeed('git', ['archive', '--output', archive, commits[version]]);
  await succeed('tar', ['-xf', archive, '-C', directory]);
}

/**
 * Builds an earlier release from the repository's history, with the dependencies of its own lock file. Returns the
 * path of its bundle, which is cached in `node_modules/.cache`.
 */
export async function buildPreviousRelease(version: Version): Promise<string> {
  const commit = commits[version];
  const program = resolve('node_modules/.cache/ruche-releases', commit, 'ruche.mjs');
  const node = join(dirname(program), 'node');
  if (existsSync(program) && existsSync(node)) return program;
  const sources = await mkdtemp(join(tmpdir(), 'ruche-e2e-release-'));
  try {
    await extractRelease(version, sources);
    // The build script installs the dependencies.
    await succeedOnline('npm', ['--prefix', sources, 'run', 'build'], { timeoutMs: BUILD_TIMEOUT_MS });
    // An interrupted copy must not be taken for a cached bundle, so the program gets its name last.
    const partial = `${program}.${process.pid}`;
    await rename(join(sources, 'dist/ruche.mjs'), join(sources, 'dist', basename(partial)));
    await cp(join(sources, 'dist'), dirname(program), { recursive: true });
    await cp(join(sources, 'node_modules/.bin/node'), `${node}.${process.pid}`, { dereference: true });
    await rename(`${node}.${process.pid}`, node);
    await rename(partial, program);
    return program;
  } finally {
    await rm(sources, { recursive: true, force: true });
  }
}
