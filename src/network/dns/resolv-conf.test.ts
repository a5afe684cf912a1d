import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hostNameServers } from './resolv-conf.ts';

test('returns the servers that the file currently lists, including loopback addresses', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-resolv-'));
  const file = join(directory, 'resolv.conf');
  const addresses = async () => (await hostNameServers(file)).map(({ address }) => address);
  expect(await addresses()).toEqual(['127.0.0.1']);
  await writeFile(file, '# nameserver 192.0.2.9\nsearch example.org\nnameserver 127.0.0.53\n');
  expect(await addresses()).toEqual(['127.0.0.53']);
  await writeFile(file, [1, 2, 3, 4].map((index) => ` nameserver\t2001:db8::${index} # ours\n`).join(''));
  expect(await addresses()).toEqual(['2001:db8::1', '2001:db8::2', '2001:db8::3']);
  await rm(directory, { recursive: true });
});
