import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';

test('the installed binary runs without the system Node.js, and the systemd unit starts it', async () => {
  const root = await mkdtemp(join(tmpdir(), 'ruche-install-'));
  try {
    await succeed('packaging/install.sh', [], { env: { DESTDIR: root } });
    const binary = join(root, 'usr/local/bin/ruche');
    expect(await succeed(binary, ['version'], { env: { PATH: '/usr/bin:/bin' } })).toMatch(/^ruche [0-9.]+ /);
    const unit = await succeed('grep', ['ExecStart=', join(root, 'etc/systemd/system/ruche.service')]);
    expect(join(root, unit.replace('ExecStart=', ''))).toBe(`${binary} daemon`);
  } finally {
    await rm(root, { recursive: true });
  }
});
