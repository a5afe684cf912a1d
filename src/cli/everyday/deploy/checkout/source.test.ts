// @slow

import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../../../../test/support/command.ts';
import { NOTHING_DEPLOYED } from '../../../../compose/index.ts';
import { Checkout } from './checkout.ts';

test.each(['nothing', 'an edit', 'a commit'])('records the source after %s during a build', async (change) => {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'ruche-source-')));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const git = (...args: string[]) =>
    succeed('git', ['-C', directory, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  const composeFile = join(directory, 'compose.yaml');
  writeFileSync(composeFile, 'before');
  for (const args of [['init'], ['add', '.'], ['commit', '-m', 'First']]) await git(...args);
  const location = { name: 'shop', directory, composeFile, isNamedByDirectory: false };
  const checkout = await Checkout.open(location, NOTHING_DEPLOYED);
  await checkout.readSource();

  const isChanged = change !== 'nothing';
  if (isChanged) writeFileSync(composeFile, 'edited later');
  if (change === 'a commit') await git('commit', '-am', 'Second');
  await checkout.recheckSource();
  expect(checkout.requestFields(false).Source).toMatchObject({ Subject: 'First', IsDirty: isChanged });
  expect(checkout.warnings.size).toBe(isChanged ? 1 : 0);
});

test.each([
  { isNamedByDirectory: true, Repository: { Path: '.' }, expected: ['project:app'] },
  { isNamedByDirectory: true, Repository: {}, expected: [] },
  { isNamedByDirectory: false, Repository: { Path: '.' }, expected: [] },
])(
  'a folder without Git replaces the project of a repository only if it is named or accepted: %j',
  async ({ isNamedByDirectory, Repository, expected }) => {
    const directory = realpathSync(mkdtempSync(join(tmpdir(), 'ruche-source-')));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const location = { name: 'app', directory, composeFile: join(directory, 'compose.yaml'), isNamedByDirectory };
    const checkout = await Checkout.open(location, { ...NOTHING_DEPLOYED, Record: { Repository } });
    await checkout.readSource();
    expect(checkout.omissionsOf(undefined).map(({ Accept }) => Accept)).toEqual(expected);
    // The next deployment from this folder needs no answer.
    expect(checkout.requestFields(false).Checkout?.Repository).toBeUndefined();
  },
);
