import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { resolveBindSource } from './mounts.ts';

test('substitutes the Ruche socket only for a Docker socket that does not exist', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-socket-'));
  const [rucheSocket, dockerSocket] = [join(directory, 'ruche.sock'), join(directory, 'docker.sock')];
  expect(await resolveBindSource(dockerSocket, rucheSocket, [dockerSocket])).toBe(rucheSocket);
  expect(await resolveBindSource(dockerSocket, undefined, [dockerSocket])).toBe(dockerSocket);
  expect(await resolveBindSource('/etc/hosts', rucheSocket, [dockerSocket])).toBe('/etc/hosts');
  const docker = createServer();
  await new Promise<void>((resolve) => docker.listen(dockerSocket, resolve));
  expect(await resolveBindSource(dockerSocket, rucheSocket, [dockerSocket])).toBe(dockerSocket);
  await new Promise((resolve) => docker.close(resolve));
  await rm(directory, { recursive: true });
});
