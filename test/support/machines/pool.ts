import { join } from 'node:path';
import { succeed } from '../command.ts';
import type { Machines } from './machines.ts';

/** A server cannot create loop devices, so it gets one with btrfs, which it mounts before its daemon starts. */
export async function providePool(machines: Machines, server: number, cleanup: AsyncDisposableStack): Promise<void> {
  const image = join(machines.directory, `pool${server}.img`);
  await succeed('truncate', ['--size', '4G', image]);
  await succeed('mkfs.btrfs', ['-q', image]);
  const device = (await succeed('losetup', ['--find', '--show', image])).trim();
  cleanup.defer(async () => void (await succeed('losetup', ['--detach', device])));
  const numbers = (await succeed('stat', ['--format', '%Hr %Lr', device])).trim();
  const mount = `[ -e ${device} ] || { mknod ${device} b ${numbers}; mount -o nodatacow ${device} /pool; }`;
  await machines.on(
    server,
    `mkdir -p /pool /etc/systemd/system/ruche.service.d
    printf '[Service]\\nExecStartPre=/bin/sh -c "${mount}"\\n' > /etc/systemd/system/ruche.service.d/pool.conf
    sed -i 's|^{|{"volumePool": "/pool", |' /etc/ruche/ruche.json`,
  );
}
