import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ConfigNetworks } from './config-networks.ts';

test('persists all concurrent changes, and a rejected change does not block the others', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-config-networks-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'networks.json');
  const store = await ConfigNetworks.open(path);
  const create = (Name: string) =>
    store.change((all) => {
      if (all.some(({ Spec }) => Spec.Name === Name)) throw new Error('taken');
      return [...all, { Created: '', Spec: { Name } }];
    });
  const results = await Promise.allSettled([
    create('first'),
    create('a-much-longer-name'),
    create('first'),
    create('third'),
  ]);
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled']);
  const reopened = await ConfigNetworks.open(path);
  expect(reopened.all.map(({ Spec }) => Spec.Name)).toEqual(['first', 'a-much-longer-name', 'third']);
});
