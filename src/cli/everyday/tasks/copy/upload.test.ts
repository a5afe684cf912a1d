import { once } from 'node:events';
import { chown, mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readTar } from '../../../../images/tar/index.ts';
import { upload } from './upload.ts';

test.each(['files', 'files/.'])('sends the local owners of %s only with --archive', async (source) => {
  const root = await mkdtemp(join(tmpdir(), 'ruche-cp-'));
  const [socket, file] = [join(root, 'api.sock'), join(root, 'files/settings')];
  await mkdir(join(root, 'files'));
  await writeFile(file, 'text');
  if (process.getuid?.() === 0) await chown(file, 1000, 1000);
  const owners: number[] = [];
  const directory = Buffer.from(JSON.stringify({ mode: 2 ** 31 })).toString('base64');
  const server = createServer(async (request, response) => {
    if (request.method === 'PUT')
      for await (const { header } of readTar(request)) if (header.kind === 'file') owners.push(header.uid);
    response.setHeader('x-docker-container-path-stat', directory).end();
  });
  await once(server.listen(socket), 'listening');
  onTestFinished(async () => {
    server.closeAllConnections();
    server.close();
    await rm(root, { recursive: true });
  });

  await upload(socket, 'task', `${root}/${source}`, '/data', {});
  await upload(socket, 'task', `${root}/${source}`, '/data', { archive: true });
  expect(owners).toEqual([0, (await stat(file)).uid]);
});
