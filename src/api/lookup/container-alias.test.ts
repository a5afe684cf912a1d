import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { SERVICE_NAME_LABEL } from '../../model/index.ts';
import { findByAlias, withoutAliases } from './container-alias.ts';

function container(name: string, Running: boolean, year = 2020): ContainerInspect {
  const Config = { Labels: { [SERVICE_NAME_LABEL]: name.split('.')[0] } };
  return { Id: name, Name: `/${name}`, Created: `${year}-01-01T00:00:00Z`, State: { Running }, Config } as never;
}

function find(reference: string, labeled: readonly ContainerInspect[], direct?: ContainerInspect) {
  return findByAlias(
    { inspect: async () => direct, listByAlias: async () => labeled },
    reference,
    new AbortController().signal,
  );
}

test('prefers the newest running container, even to one whose ID starts with the name', async () => {
  const tasks = [container('shop_db.1', true), container('shop_db.2', true, 2021), container('shop_db.3', false, 2022)];
  expect(await find('db', tasks, container('other', true))).toMatchObject({ name: 'shop_db.2' });
});

test("never hides a container's own name, a task's name or an ID", async () => {
  const tasks = [container('evil_db.1', true)];
  expect(await find('db', tasks, container('db', true))).toBeUndefined();
  for (const reference of ['shop_db.1', '0123456789ab']) expect(await find(reference, tasks)).toBeUndefined();
});

test('refuses a name that two services have, even while one of them is stopped', async () => {
  await expect(find('db', [container('shop_db.1', false), container('evil_db.1', true)])).rejects.toThrow(
    'several services',
  );
});

test('resolves the names in a request to create a container, and keeps all others', async () => {
  const listByAlias = async (alias: string) => (alias === 'db' ? [container('shop_db.1', true)] : []);
  const config = { VolumesFrom: ['db:ro', 'other'], NetworkMode: 'container:db', IpcMode: 'db' };
  expect(
    await withoutAliases({ inspect: async () => undefined, listByAlias }, config, new AbortController().signal),
  ).toEqual({
    VolumesFrom: ['shop_db.1:ro', 'other'],
    NetworkMode: 'container:shop_db.1',
    IpcMode: 'db',
  });
});
