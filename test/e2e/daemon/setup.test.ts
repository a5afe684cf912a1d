import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/command.ts';

const INSTALL = 'apt-get called with: install -y -qq --no-install-recommends golang-github-containers-common';

/** A checkout with npm packages installed and a fake `apt-get` that records its arguments. */
let checkout: string;
beforeAll(async () => {
  checkout = await mkdtemp(join(tmpdir(), 'ruche-setup-'));
  await mkdir(join(checkout, 'node_modules/.bin'), { recursive: true });
  for (const file of ['package-lock.json', 'node_modules/.package-lock.json', 'node_modules/.bin/node'])
    await writeFile(join(checkout, file), '{"packages":{}}');
  await writeFile(join(checkout, 'apt-get'), '#!/bin/sh\necho "apt-get called with: $*" >> calls\n', { mode: 0o755 });
  await copyFile('tools/setup.mjs', join(checkout, 'setup.mjs'));
});
afterAll(() => rm(checkout, { recursive: true }));

const setup = `${process.execPath} setup.mjs --for start`;

/** Runs a command in a mount namespace in which one system package appears to be missing. */
async function runWithMissingPackage(command: string, input = '') {
  const script = `mount -t tmpfs none /usr/share/containers && cd ${checkout} && ${command}`;
  await writeFile(join(checkout, 'calls'), '');
  const env = { PATH: `${checkout}:${process.env.PATH}` };
  const { status, stdout, stderr } = await run('unshare', ['--mount', 'sh', '-c', script], { env, input });
  return { status, output: stdout + stderr + (await readFile(join(checkout, 'calls'), 'utf8')) };
}

test('lists missing packages and installs them without prompting when there is no terminal', async () => {
  const { status, output } = await runWithMissingPackage(setup);
  expect(output).toContain('the default seccomp profile');
  expect([status, output]).toEqual([0, expect.stringContaining(INSTALL)]);
});

test.each([
  ['\n', true],
  ['n\n', false],
])('prompts before installing on a terminal: input %j', async (answer, isInstalled) => {
  const { status, output } = await runWithMissingPackage(`script -qec '${setup}' /dev/null`, answer);
  expect(output).toContain('Install them now? [Y/n]');
  expect([status === 0, output.includes(INSTALL)]).toEqual([isInstalled, isInstalled]);
});

test('prints the install command for a non-root user', async () => {
  const { status, output } = await runWithMissingPackage(`unshare --user ${setup}`);
  expect(output).toContain('sudo apt-get install --no-install-recommends golang-github-containers-common');
  expect([status, output.includes('apt-get called with')]).toEqual([1, false]);
});
