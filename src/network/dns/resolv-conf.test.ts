import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { machineNameServers } from './resolv-conf.ts';

test('the servers are those that the file names now, on loopback as well', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-resolv-'));
  const file = join(directory, 'resolv.conf');
  const addresses = async () => (await machineNameServers(file)).map(({ address }) => address);
  expect(await addresses()).toEqual([]);
  await writeFile(file, '# nameserver 192.0.2.9\nsearch example.org\nnameserver 127.0.0.53\n');
  expect(await addresses()).toEqual(['127.0.0.53']);
  await writeFile(file, [1, 2, 3, 4].map((at) => ` nameserver\t2001:db8::${at} # ours\n`).join(''));
  expect(await addresses()).toEqual(['2001:db8::1', '2001:db8::2', '2001:db8::3']);
  await rm(directory, { recursive: true });
});
