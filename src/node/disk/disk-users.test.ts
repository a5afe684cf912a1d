import { randomBytes } from 'node:crypto';
import { mkdir, mkdtempDisposable, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SERVICE_ID_LABEL } from '../../model/index.ts';
import { findDiskUsers } from './disk-users.ts';

const KIB = 1024;
const idOf = (name: string) => name.padEnd(25, '0');

test('finds the services with a large share of a disk, and counts a shared volume once', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'ruche-disk-users-'));
  for (const [name, kib] of Object.entries({ web: 800, db1: 4, db2: 4, 'da\nta': 400, foreign: 900 })) {
    await mkdir(join(root.path, name));
    await writeFile(join(root.path, name, 'file'), randomBytes(kib * KIB));
  }
  await symlink('da\nta', join(root.path, 'link'));
  const Mounts = [{ Name: 'data', Source: join(root.path, 'link') }, { Source: join(root.path, 'foreign') }];
  const containers = [
    { Id: 'db1', Labels: { [SERVICE_ID_LABEL]: idOf('db') }, Mounts },
    { Id: 'db2', Labels: { [SERVICE_ID_LABEL]: idOf('db') }, Mounts },
    { Id: 'web', Labels: { [SERVICE_ID_LABEL]: idOf('web') }, Mounts: [] },
    { Id: 'removed', Labels: { [SERVICE_ID_LABEL]: idOf('web') }, Mounts: [] },
    { Id: 'foreign', Labels: { [SERVICE_ID_LABEL]: 'from an image' }, Mounts: [] },
  ];
  const engine = {
    inspectContainer: async (id: string) => ({ GraphDriver: { Data: { UpperDir: join(root.path, id) } } }),
  };
  const usage = { totalBytes: 2200 * KIB, freeBytes: 0, totalInodes: 0, freeInodes: 0 };
  const users = await findDiskUsers(
    engine as never,
    { listContainers: async () => containers as never },
    { pressure: { Path: root.path, Resource: 'space' }, usage },
    new AbortController().signal,
  );
  expect(users).toEqual([
    { ServiceID: idOf('web'), Place: 'containers', Amount: 820_000 },
    { ServiceID: idOf('db'), Place: 'volumes', Amount: 410_000 },
  ]);
});
