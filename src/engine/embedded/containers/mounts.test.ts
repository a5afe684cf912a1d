import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { socketFor } from './mounts.ts';

test("our socket stands in Docker's place where no Docker Engine has its own, and nowhere else", async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-socket-'));
  const [ours, theirs] = [join(directory, 'ruche.sock'), join(directory, 'docker.sock')];
  expect(await socketFor(theirs, ours, [theirs])).toBe(ours);
  expect(await socketFor(theirs, undefined, [theirs])).toBe(theirs);
  expect(await socketFor('/etc/hosts', ours, [theirs])).toBe('/etc/hosts');
  const docker = createServer();
  await new Promise<void>((resolve) => docker.listen(theirs, resolve));
  expect(await socketFor(theirs, ours, [theirs])).toBe(theirs);
  await new Promise((resolve) => docker.close(resolve));
  await rm(directory, { recursive: true });
});
