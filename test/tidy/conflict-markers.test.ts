import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { skipUnless } from '../support/skip.ts';

const MARKER = '^(<{7}|[|]{7}|>{7})( |$)|^={7}$';
/** The exit code of `git grep` if it has searched all files and found nothing. */
const NO_MATCH = 1;

test('no tracked file has a merge conflict marker', skipUnless(existsSync('.git'), 'requires a Git checkout'), () => {
  const { status, stdout, stderr } = spawnSync('git', ['grep', '-nIE', MARKER], { encoding: 'utf8' });
  expect({ status, stdout }, stderr).toEqual({ status: NO_MATCH, stdout: '' });
});
