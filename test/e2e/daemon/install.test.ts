import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';

test('what is installed runs without the Node.js of the system, and its unit starts it', async () => {
  const root = await mkdtemp(join(tmpdir(), 'ruche-install-'));
  try {
    await succeed('packaging/install.sh', [], { env: { DESTDIR: root } });
    const program = join(root, 'usr/local/bin/ruche');
    expect(await succeed(program, ['version'], { env: { PATH: '/usr/bin:/bin' } })).toMatch(/^ruche [0-9.]+ /);
    const unit = await succeed('grep', ['ExecStart=', join(root, 'etc/systemd/system/ruche.service')]);
    expect(join(root, unit.replace('ExecStart=', ''))).toBe(`${program} daemon`);
  } finally {
    await rm(root, { recursive: true });
  }
});
