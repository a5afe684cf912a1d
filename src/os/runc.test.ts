import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { chooseRunc } from './runc.ts';

async function fakeRunc(version: string): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-runc-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'runc');
  await writeFile(path, `#!/bin/sh\necho runc version ${version}`, { mode: version === 'broken' ? 0o644 : 0o755 });
  return path;
}

test.each([
  ['1.4.1', '1.1.15+ds1', 'packaged'],
  ['1.4.1', '1.4.1+ds1', 'packaged'],
  ['1.4.1', '1.5.0-rc.1', 'packaged'],
  ['1.4.1', 'broken', 'packaged'],
  ['broken', '1.1.5', 'packaged'],
  ['1.4.1', '1.4.3', 'host'],
  ['1.4.1', '1.10.0', 'host'],
] as const)('with %s in the package and %s on the host, chooses the %s runc', async (packaged, host, choice) => {
  const paths = { packaged: await fakeRunc(packaged), host: await fakeRunc(host) };
  expect(await chooseRunc(paths.packaged, paths.host)).toEqual({
    path: paths[choice],
    isPackaged: choice === 'packaged',
  });
});

test('takes the only runc that there is', async () => {
  expect(await chooseRunc('/a', undefined)).toEqual({ path: '/a', isPackaged: true });
  expect(await chooseRunc(undefined, '/b')).toEqual({ path: '/b', isPackaged: false });
  expect(await chooseRunc(undefined, undefined)).toBeUndefined();
});
