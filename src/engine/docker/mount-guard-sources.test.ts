import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { StubEngine, sendJson } from '../../../test/support/engine/docker/stub-engine.ts';
import { skipUnless } from '../../../test/support/skip.ts';
import { MountGuard } from './mount-guard.ts';
import { withoutHostPaths } from './subpaths.ts';

const requiresRoot = skipUnless(process.getuid?.() === 0, 'only root reads the volumes of a Docker Engine');

test("looks for links in a volume's subpath", requiresRoot, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-subpath-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  await mkdir(join(directory, 'sub'));
  await symlink('/dev', join(directory, 'sub/link'));
  const container = {
    State: { Status: 'created' },
    GraphDriver: { Name: 'overlay2', Data: { UpperDir: directory, LowerDir: directory } },
    HostConfig: { Mounts: [{ Target: '/v/', VolumeOptions: { Subpath: 'sub' } }] },
    Mounts: ['/v', '/v/link'].map((Destination) => ({ Type: 'volume', Source: directory, Destination, RW: true })),
  };
  const stub = await StubEngine.start({ handle: (_call, response) => sendJson(response, 200, container) });
  onTestFinished(() => stub.stop());
  const checked = new MountGuard(stub.connection()).check('a', new AbortController().signal);
  await expect(checked).rejects.toThrow('/v/link is a symbolic link in a writable volume');
});

test('the error for a subpath does not depend on the files of the node', requiresRoot, async () => {
  const Mountpoint = await mkdtemp(join(tmpdir(), 'ruche-subpath-'));
  onTestFinished(() => rm(Mountpoint, { recursive: true }));
  await mkdir(join(Mountpoint, 'releases'));
  const links = { root: '/', up: 'releases/../..', loop: 'loop', current: 'releases/../releases' };
  for (const [name, target] of Object.entries(links)) await symlink(target, join(Mountpoint, name));
  const stub = await StubEngine.start({ handle: (_call, response) => sendJson(response, 200, { Mountpoint }) });
  onTestFinished(() => stub.stop());
  const guard = new MountGuard(stub.connection());
  const check = (Subpath: string) =>
    guard.checkSubpaths([{ Source: 'data', VolumeOptions: { Subpath } }], new AbortController().signal);
  const rejection = { code: 'subpath-unusable' };
  await check('current');
  for (const subpath of ['root/etc', 'root/missing', 'up', 'loop'])
    await expect(check(subpath), subpath).rejects.toMatchObject(rejection);
  for (const text of [
    'cannot access path /v/a: lstat /missing: no such file',
    'path concatenation escapes the base directory',
  ])
    expect(withoutHostPaths(new Error(text))).toMatchObject(rejection);
});
