import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/command.ts';

const INSTALL = 'apt-get was told: install -y -qq --no-install-recommends golang-github-containers-common';

/** A checkout whose npm packages are in place, with an `apt-get` that only says what it is told. */
let checkout: string;
beforeAll(async () => {
  checkout = await mkdtemp(join(tmpdir(), 'ruche-setup-'));
  await mkdir(join(checkout, 'node_modules/.bin'), { recursive: true });
  for (const file of ['package-lock.json', 'node_modules/.package-lock.json', 'node_modules/.bin/node'])
    await writeFile(join(checkout, file), '{"packages":{}}');
  await writeFile(join(checkout, 'apt-get'), '#!/bin/sh\necho "apt-get was told: $*"\n', { mode: 0o755 });
  await copyFile('tools/setup.mjs', join(checkout, 'setup.mjs'));
});
afterAll(() => rm(checkout, { recursive: true }));

const setup = `${process.execPath} setup.mjs --for start`;

/** On a machine that lacks one package. */
async function lacking(command: string, input = '') {
  const script = `mount -t tmpfs none /usr/share/containers && cd ${checkout} && ${command}`;
  const env = { PATH: `${checkout}:${process.env.PATH}` };
  const { status, stdout, stderr } = await run('unshare', ['--mount', 'sh', '-c', script], { env, input });
  return { status, said: stdout + stderr };
}

test('what the system lacks is named and, without a terminal, installed at once', async () => {
  const { status, said } = await lacking(setup);
  expect(said).toContain('the default seccomp profile');
  expect([status, said]).toEqual([0, expect.stringContaining(INSTALL)]);
});

test.each([
  ['\n', true],
  ['n\n', false],
])('on a terminal it is asked for first: at %j', async (answer, isInstalled) => {
  const { status, said } = await lacking(`script -qec '${setup}' /dev/null`, answer);
  expect(said).toContain('Install them now? [Y/n]');
  expect([status === 0, said.includes(INSTALL)]).toEqual([isInstalled, isInstalled]);
});

test('who is not root is given the command', async () => {
  const { status, said } = await lacking(`unshare --user ${setup}`);
  expect(said).toContain('sudo apt-get install --no-install-recommends golang-github-containers-common');
  expect([status, said.includes('apt-get was told')]).toEqual([1, false]);
});
