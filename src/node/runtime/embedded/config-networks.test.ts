import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ConfigNetworks } from './config-networks.ts';

test('networks that are made and removed at once are all kept, and one refusal holds up no other', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-config-networks-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'networks.json');
  const store = await ConfigNetworks.open(path);
  const make = (Name: string) =>
    store.change((all) => {
      if (all.some(({ Spec }) => Spec.Name === Name)) throw new Error('taken');
      return [...all, { Created: '', Spec: { Name } }];
    });
  const made = await Promise.allSettled([make('first'), make('a-much-longer-name'), make('first'), make('third')]);
  expect(made.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled']);
  const again = await ConfigNetworks.open(path);
  expect(again.all.map(({ Spec }) => Spec.Name)).toEqual(['first', 'a-much-longer-name', 'third']);
});
