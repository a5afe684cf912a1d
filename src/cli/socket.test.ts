import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { resolveSocket } from './socket.ts';

test('prefers the options, then DOCKER_HOST, then the configuration', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-socket-'));
  try {
    const config = join(directory, 'ruche.json');
    await writeFile(config, '{ "socket": "/configured" }');
    expect(await resolveSocket({ config, socket: '/named' }, 'unix:///docker')).toBe('/named');
    expect(await resolveSocket({ config }, 'unix:///docker')).toBe('/configured');
    expect(await resolveSocket({}, 'unix:///docker')).toBe('/docker');
    expect(await resolveSocket({ config }, undefined)).toBe('/configured');
  } finally {
    await rm(directory, { recursive: true });
  }
});
