import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';

test('with symlinked state and run directories, containers start and a volume is mounted once and then unmounted', async () => {
  const real = await mkdtemp(join(tmpdir(), 'ruche-e2e-real-'));
  const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-link-'));
  for (const name of ['state', 'run']) {
    await mkdir(join(real, name));
    await symlink(join(real, name), join(directory, name));
  }
  const mounts = (path = '') =>
    readFileSync('/proc/self/mountinfo', 'utf8').match(new RegExp(` ${real}/${path}`, 'g')) ?? [];
  const daemon = await Daemon.start({ engine: 'embedded', directory });
  try {
    await importBusybox(daemon);
    await daemon.dockerOk(['volume', 'create', '-o', 'type=tmpfs', '-o', 'device=tmpfs', 'shared']);
    const ids: string[] = [];
    for (const word of ['one', 'two']) {
      const script = `echo ${word} >> /t/words; sleep 1000`;
      ids.push(await daemon.dockerOk(['run', '-d', '-v', 'shared:/t', 'busybox', 'sh', '-c', script]));
    }
    expect(await daemon.dockerOk(['run', '-v', 'shared:/t', 'busybox', 'grep', '-c', '', '/t/words'])).toBe('2');
    // The run directory has a mount for the exit codes.
    expect([mounts('state/').length, mounts('run/').length]).toEqual([1, 1]);
    await daemon.kill();
    await daemon.launch();
    expect((await daemon.dockerOk(['ps', '-q', '--no-trunc'])).split('\n').sort()).toEqual(ids.sort());
    await daemon.clean();
    expect(mounts()).toHaveLength(0);
    await daemon.dockerOk(['volume', 'rm', 'shared']);
  } finally {
    await daemon.dispose();
    await rm(real, { recursive: true });
  }
});
