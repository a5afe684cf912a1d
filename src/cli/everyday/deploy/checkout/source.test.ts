// @slow

import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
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

test('a folder keeps its identity when it moves, and another folder at its path has none of it', async () => {
  const parent = realpathSync(mkdtempSync(join(tmpdir(), 'ruche-source-')));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  const recordOf = async (name: string) => {
    const directory = join(parent, name);
    const location = { name: 'app', directory, composeFile: join(directory, 'compose.yaml'), isNamedByDirectory: true };
    const checkout = await Checkout.open(location, { ...NOTHING_DEPLOYED, Record: { Repository: { Path: '.' } } });
    await checkout.readSource();
    return checkout.requestFields(false).Checkout;
  };
  mkdirSync(join(parent, 'app'));
  const first = await recordOf('app');
  expect(first).toEqual({ Folder: { Path: join(parent, 'app'), ID: expect.any(String) } });
  renameSync(join(parent, 'app'), join(parent, 'moved'));
  mkdirSync(join(parent, 'app'));
  expect((await recordOf('moved'))?.Folder?.ID).toBe(first?.Folder?.ID);
  expect((await recordOf('app'))?.Folder?.ID).not.toBe(first?.Folder?.ID);
});
