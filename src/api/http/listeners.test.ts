import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Exchange } from './exchange.ts';
import { checkListener, checkOrigin, secureListener } from './listeners.ts';
import { empty } from './response.ts';

test('TCP requires client certificates, or a loopback address with insecureLoopback', () => {
  const tls = { ca: 'ca', cert: 'cert', key: 'key' };
  expect(secureListener({ kind: 'tcp', host: '0.0.0.0', port: 2376, tls })).toMatchObject({
    kind: 'tls',
    tls: { requestCert: true, rejectUnauthorized: true },
  });
  expect(() => secureListener({ kind: 'tcp', host: '127.0.0.1', port: 2375 })).toThrow('tlsVerify');
  expect(() => secureListener({ kind: 'tcp', host: '0.0.0.0', port: 2375, insecureLoopback: true })).toThrow(
    'requires a loopback address',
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
])('checks the headers %j on a loopback listener', (headers, isAllowed) => {
  const check = () => checkOrigin({ caller: { kind: 'tcp' }, request: { headers } } as Exchange, async () => empty());
  if (isAllowed) expect(check).not.toThrow();
  else expect(check).toThrow('serves only local clients');
});

test('rejects an unusable socket path or unknown group without creating or removing files', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-listeners-'));
  const path = join(directory, 'api.sock');
  await checkListener({ kind: 'unix', path });
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(path, resolve));
  await expect(checkListener({ kind: 'unix', path })).rejects.toMatchObject({ code: 'socket-in-use' });
  const file = join(directory, 'file');
  await writeFile(file, '');
  await expect(checkListener({ kind: 'unix', path: file })).rejects.toMatchObject({
    code: 'socket-path-not-a-socket',
  });
  const long = join(directory, 'a'.repeat(100));
  await expect(checkListener({ kind: 'unix', path: long })).rejects.toMatchObject({ code: 'socket-path-too-long' });
  const withUnknownGroup = { kind: 'unix', path: join(directory, 'free'), group: 'no-such-group' } as const;
  await expect(checkListener(withUnknownGroup)).rejects.toMatchObject({ code: 'group-unknown' });
  expect((await readdir(directory)).sort()).toEqual(['api.sock', 'file']);
  await new Promise((resolve) => server.close(resolve));
  await rm(directory, { recursive: true });
});

test('rejects a port that is in use and does not keep a free port bound', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0;
  await expect(checkListener({ kind: 'tcp', host: '127.0.0.1', port })).rejects.toThrow('address already in use');
  await new Promise((resolve) => server.close(resolve));
  await checkListener({ kind: 'tcp', host: '127.0.0.1', port });
  await checkListener({ kind: 'tcp', host: '127.0.0.1', port });
});
