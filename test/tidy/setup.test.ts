import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';

const run = promisify(execFile);
const link = 'mkdir -p node_modules/.bin && touch node_modules/.bin/node';
let directory = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-setup-'));
});
afterEach(() => rm(directory, { recursive: true }));

/**
 * Runs the setup script in an empty checkout with a fake `npm` that runs the given shell commands for `ci`.
 * Returns the npm subcommands that were called.
 */
async function runSetup(
  npm: { readonly ci: string },
  { purpose = 'build', platform = 'linux', node = process.versions.node } = {},
): Promise<string[]> {
  await mkdir(join(directory, 'bin'));
  const cases = `case $1 in ci) ${npm.ci};; esac`;
  await writeFile(join(directory, 'bin/npm'), `#!/bin/sh\necho "$1" >> calls\n${cases}\n`, { mode: 0o755 });
  const env = { ...process.env, PATH: `${directory}/bin:${process.env.PATH}`, npm_lifecycle_event: purpose };
  const host = `Object.defineProperty(process, 'platform', { value: '${platform}' });
    Object.defineProperty(process.versions, 'node', { value: '${node}' });
    process.getuid = () => 1000;`;
  const args = [`--import=data:text/javascript,${host}`, resolve('tools/setup.mjs'), '--for', purpose];
  await run(process.execPath, args, { cwd: directory, env });
  return (await readFile(join(directory, 'calls'), 'utf8')).trim().split('\n');
}

test('installs the npm packages once', async () => {
  expect(await runSetup({ ci: link })).toEqual(['ci']);
});

const withoutNode = { ci: ':' };

test('uses the running Node.js on a platform without a pinned one', async () => {
  await runSetup(withoutNode, { purpose: 'test', platform: 'darwin' });
  expect(await readlink(join(directory, 'node_modules/.bin/node'))).toBe(process.execPath);
});

test('asks for a newer Node.js if the running one is needed and too old', async () => {
  await expect(runSetup(withoutNode, { platform: 'darwin', node: '24.1.0' })).rejects.toThrow('install Node.js 26');
});

test('asks for libatomic if the pinned Node.js cannot load it', async () => {
  const node = 'node_modules/.bin/node';
  const script = String.raw`#!/bin/sh\necho libatomic.so.1: cannot open shared object file >&2\n`;
  const ci = `mkdir -p node_modules/.bin; printf '${script}' > ${node}; chmod +x ${node}`;
  await expect(runSetup({ ci })).rejects.toThrow('libatomic1');
});

test('points to the dev container for a command that requires Linux', async () => {
  await expect(runSetup(withoutNode, { purpose: 'start', platform: 'darwin' })).rejects.toThrow(
    '.devcontainer/run npm run start',
  );
});
