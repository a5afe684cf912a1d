import { expect, test } from 'vitest';
import { localContainers, parseListeners } from './container-ports.ts';

test.each([
  ['00000000', '127.0.0.1'],
  ['0501000A', '10.0.1.5'],
  ['00000000000000000000000000000000', '127.0.0.1'],
  ['0000000000000000FFFF00000100007F', '127.0.0.1'],
  ['00000000000000000000000001000000', '0000:0000:0000:0000:0000:0000:0000:0001'],
])('a listener on %s is reached at %s', (address, host) => {
  const table = `  sl  local_address rem_address   st\n   0: ${address}:1F90 0:0000 0A\n   1: ${address}:0050 0:0001 01\n`;
  expect(parseListeners(table)).toEqual([{ host, port: 8080 }]);
});

test('a task does not get a container_name from a label of its image', async () => {
  const labels = { 'ruche-container-name': 'db' };
  const task = (Image: string) => ({ Image, Config: { Labels: { ...labels, 'com.docker.swarm.task.id': Image } } });
  const containers = localContainers({
    listContainers: async () => [task('plain'), task('labeled')] as never,
    findImage: async (id) => ({ id, repoDigests: [], ...(id === 'labeled' && { labels }) }),
    inspectContainer: async () => undefined,
  });
  expect(await containers.listByAlias('db', new AbortController().signal)).toEqual([task('plain')]);
});
