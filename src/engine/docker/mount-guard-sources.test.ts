import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { StubEngine, sendJson } from '../../../test/support/engine/docker/stub-engine.ts';
import { skipUnless } from '../../../test/support/skip.ts';
import { MountGuard } from './mount-guard.ts';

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
