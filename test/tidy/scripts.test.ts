import { spawnSync } from 'node:child_process';
import { globSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SCRIPT_NAMES } from '../../src/os/index.ts';
import { skipUnless } from '../support/skip.ts';

const FOLDER = 'src/os/scripts';

const requires = (program: string) =>
  skipUnless(spawnSync(program, ['--version']).status === 0, `${program} is not installed`);

test('bundles every script', () => {
  expect(SCRIPT_NAMES.toSorted()).toEqual(readdirSync(FOLDER).sort());
});

test('the shell scripts that run on nodes pass shellcheck', requires('shellcheck'), () => {
  const files = globSync([`${FOLDER}/*.sh`, 'packaging/*.sh', 'examples/ci/pull/*.sh']);
  const { status, stdout } = spawnSync('shellcheck', files, { encoding: 'utf8' });
  expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
});

test.for(globSync(`${FOLDER}/*.pl`))('%s compiles', requires('perl'), (file) => {
  expect(spawnSync('perl', ['-c', file], { encoding: 'utf8' }).stderr).toBe(`${file} syntax OK\n`);
});
