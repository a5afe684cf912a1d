import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Exchange } from './exchange.ts';
import { checkOrigin, refuseUnusable, secureListener } from './listeners.ts';
import { empty } from './response.ts';

test('TCP needs client certificates, or loopback and the explicit flag', () => {
  const tls = { ca: 'ca', cert: 'cert', key: 'key' };
  expect(secureListener({ kind: 'tcp', host: '0.0.0.0', port: 2376, tls })).toMatchObject({
    kind: 'tls',
    tls: { requestCert: true, rejectUnauthorized: true },
  });
  expect(() => secureListener({ kind: 'tcp', host: '127.0.0.1', port: 2375 })).toThrow('tlsVerify');
  expect(() => secureListener({ kind: 'tcp', host: '0.0.0.0', port: 2375, insecureLoopback: true })).toThrow(
    'loopback interface only',
  );
  expect(secureListener({ kind: 'tcp', host: '::1', port: 2375, insecureLoopback: true })).toEqual({ kind: 'tcp' });
});

test.each([
  [{ host: 'localhost:2375' }, true],
  [{ host: '127.0.0.1:2375', origin: 'http://127.0.0.1:2375' }, true],
  [{ host: '[::1]:2375' }, true],
  [{ host: 'evil.example' }, false],
  [{ host: '127.0.0.1.evil.example:2375' }, false],
  [{}, false],
  [{ host: 'localhost:2375', origin: 'https://evil.example' }, false],
  [{ host: 'localhost:2375', origin: 'null' }, false],
])('loopback with %j', (headers, isAllowed) => {
  const ask = () => checkOrigin({ caller: { kind: 'tcp' }, request: { headers } } as Exchange, async () => empty());
  if (isAllowed) expect(ask).not.toThrow();
  else expect(ask).toThrow('serves local programs only');
});

test('a place that another server or file has, or a group that is not there, is refused, and a look at it makes and removes nothing', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'ruche-listeners-'));
  const path = join(folder, 'api.sock');
  await refuseUnusable({ kind: 'unix', path });
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(path, resolve));
  await expect(refuseUnusable({ kind: 'unix', path })).rejects.toMatchObject({ code: 'socket-taken' });
  const file = join(folder, 'file');
  await writeFile(file, '');
  await expect(refuseUnusable({ kind: 'unix', path: file })).rejects.toMatchObject({
    code: 'socket-path-not-a-socket',
  });
  const long = join(folder, 'a'.repeat(100));
  await expect(refuseUnusable({ kind: 'unix', path: long })).rejects.toMatchObject({ code: 'socket-path-long' });
  const stranger = { kind: 'unix', path: join(folder, 'free'), group: 'no-such-group' } as const;
  await expect(refuseUnusable(stranger)).rejects.toMatchObject({ code: 'group-unknown' });
  expect((await readdir(folder)).sort()).toEqual(['api.sock', 'file']);
  await new Promise((resolve) => server.close(resolve));
  await rm(folder, { recursive: true });
});

test('a port that another server has is refused, a free one stays free', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0;
  await expect(refuseUnusable({ kind: 'tcp', host: '127.0.0.1', port })).rejects.toThrow(
    'another process listens there',
  );
  await new Promise((resolve) => server.close(resolve));
  await refuseUnusable({ kind: 'tcp', host: '127.0.0.1', port });
  await refuseUnusable({ kind: 'tcp', host: '127.0.0.1', port });
});
