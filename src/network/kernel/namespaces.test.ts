import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { NetworkNamespaces } from './namespaces.ts';

let directory = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-netns-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

test('skips removing a missing namespace, and reports errors and invalid names', async () => {
  const namespaces = new NetworkNamespaces({ apply: () => Promise.reject(new Error('no space left')) }, directory);
  await namespaces.remove('task1');
  await expect(namespaces.create('task1')).rejects.toMatchObject({
    code: 'network-namespace-failed',
    params: { reason: 'no space left' },
  });
  await expect(namespaces.create('../etc')).rejects.toMatchObject({ code: 'network-namespace-name-invalid' });
});

test('does not list a namespace while it is being created or removed', async () => {
  const listed: (readonly string[])[] = [];
  const apply = async () => {
    await writeFile(join(directory, 'task1'), '');
    listed.push(await namespaces.list());
  };
  const namespaces: NetworkNamespaces = new NetworkNamespaces({ apply }, directory);
  expect(await namespaces.create('task1')).toBe(join(directory, 'task1'));
  expect(await namespaces.list()).toEqual(['task1']);
  await namespaces.remove('task1');
  expect(listed).toEqual([[], []]);
});

test('lists nothing before the directory exists', async () => {
  const namespaces = new NetworkNamespaces({ apply: async () => undefined }, join(directory, 'missing'));
  expect(await namespaces.list()).toEqual([]);
});
