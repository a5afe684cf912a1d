import { expect, test } from 'vitest';
import { checkDockerRunc, checkEmbeddedRunc } from './runc.ts';

const host = { path: '/usr/sbin/runc', isPackaged: false };
const fail = () => Promise.reject(new Error('it timed out'));

test('names the source of runc, and notes a version with known escapes', async () => {
  expect(
    await checkEmbeddedRunc({ path: '/runc', isPackaged: true }, async () => 'runc version 1.4.1\n'),
  ).toMatchObject({
    state: 'ok',
    detail: '/runc, from the Ruche package: runc 1.4.1',
  });
  expect(await checkEmbeddedRunc(host, async () => 'runc version 1.1.5+ds1\n')).toMatchObject({
    state: 'note',
    detail: expect.stringContaining('from the host: runc 1.1.5+ds1 has known container escapes'),
    fix: expect.stringContaining('install'),
  });
});

test('fails for a runc that is missing or does not work', async () => {
  expect(await checkEmbeddedRunc(undefined, fail)).toMatchObject({ state: 'missing', fix: 'apt-get install runc' });
  expect(await checkEmbeddedRunc(host, fail)).toMatchObject({ state: 'missing', detail: 'it timed out' });
});

test('does not approve of a runtime that it could not check', async () => {
  const unchecked = { state: 'note', detail: expect.stringContaining('not checked') };
  expect(await checkDockerRunc(fail)).toMatchObject(unchecked);
  expect(await checkDockerRunc(async () => ({ Components: [{ Name: 'crun', Version: '1.8.1' }] }))).toMatchObject(
    unchecked,
  );
});
