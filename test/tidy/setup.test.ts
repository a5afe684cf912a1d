import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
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
 * Runs the setup script in an empty checkout with a fake `npm` that runs the given shell commands for `ci` and
 * `rebuild`. Returns the npm subcommands that were called.
 */
async function runSetup(npm: { readonly ci: string; readonly rebuild: string }): Promise<string[]> {
  await mkdir(join(directory, 'bin'));
  const cases = `case $1 in ci) ${npm.ci};; rebuild) ${npm.rebuild};; esac`;
  await writeFile(join(directory, 'bin/npm'), `#!/bin/sh\necho "$1" >> calls\n${cases}\n`, { mode: 0o755 });
  const env = { ...process.env, PATH: `${directory}/bin:${process.env.PATH}` };
  await run(process.execPath, [resolve('tools/setup.mjs'), '--for', 'build'], { cwd: directory, env });
  return (await readFile(join(directory, 'calls'), 'utf8')).trim().split('\n');
}

test('runs npm rebuild when npm ci does not leave the Node.js binary linked', async () => {
  expect(await runSetup({ ci: ':', rebuild: link })).toEqual(['ci', 'rebuild']);
});

test('skips npm rebuild when npm ci links the Node.js binary', async () => {
  expect(await runSetup({ ci: link, rebuild: ':' })).toEqual(['ci']);
});

test('reports an error when no Node.js build exists for the host', async () => {
  await expect(runSetup({ ci: ':', rebuild: ':' })).rejects.toThrow(/no build of Node 24 for linux on/);
});
