import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { Packages } from './packages.ts';

test('downloads packages, and rejects one that is corrupt or missing', async () => {
  const sums = ['amd64', 'arm64'].map((name) => `${hash('sha256', name)}  ruche_1.2.3-rc.1_${name}.deb\n`).join('');
  await using server = createServer(({ url }, response) => response.end(url === '/v1/SHA256SUMS' ? sums : 'amd64'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const packages = await Packages.open(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/`);
  expect(packages.version).toBe('1.2.3-rc.1');
  expect(String(await packages.load('amd64.deb'))).toBe('amd64');
  await expect(packages.load('arm64.deb')).rejects.toThrow('does not match its checksum');
  await expect(packages.load('amd64.tar.gz')).rejects.toThrow('ruche_1.2.3-rc.1_amd64.tar.gz is missing');
});

test('rejects plain HTTP and a directory without packages', async () => {
  await expect(Packages.open('http://192.0.2.1')).rejects.toThrow('must use HTTPS');
  await expect(Packages.open(import.meta.dirname)).rejects.toThrow('npm run package');
});
