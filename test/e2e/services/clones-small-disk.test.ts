// Clones on a server whose disk is nearly full, and then with a second server that has space. The tests build on each other.
import { mkdir, mkdtemp, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { IDLE, runInTask, writeProjectFile } from '../../support/compose/project-directory.ts';
import { Daemon } from '../../support/daemon.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const SLOW = { timeout: OPERATION_TIMEOUT_MS, interval: 500 };
/** Disk pressure starts below a tenth of the disk. */
const DISK_MIB = 400;
const DATA_MIB = 60;
const FREE_MIB = 80;

describe('clones on a nearly full disk', { ...requiresRestic, timeout: 300_000 }, () => {
  let directory: string;
  let networks: readonly NetworkNamespace[] = [];
  let daemon: Daemon;
  let second: Daemon | undefined;
  const { ruche, tryRuche, docker, snapshots } = commandsOn(() => daemon.socket);

  function release(version: string): string {
    const script = `[ -e /data/rows ] || head -c ${DATA_MIB * 1024 ** 2} /dev/urandom > /data/rows; ${IDLE}`;
    const db = withShortMonitor({
      image: 'busybox',
      command: ['sh', '-c', script],
      environment: { version },
      volumes: ['data:/data'],
    });
    const project = { 'x-ruche': { backup: '@yearly', snapshots: 'off' }, services: { db }, volumes: { data: {} } };
    return `deploy -f ${writeProjectFile(directory, 'shop/compose.yaml', JSON.stringify(project))} --pull never`;
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-clone-disk-'));
    const [disk, state, password] = [join(directory, 'disk'), join(directory, 'state'), join(directory, 'password')];
    await mkdir(state);
    await succeed('mkfs.ext4', ['-q', '-m', '0', '-b', '4096', disk, `${DISK_MIB}M`]);
    await succeed('mount', ['-o', 'loop', disk, state]);
    networks = await NetworkNamespace.createBridged(2);
    daemon = await Daemon.start({ engine: 'embedded', directory, network: networks[0] ?? expect.unreachable() });
    await importBusybox(daemon);
    await daemon.initSwarm();
    await writeFile(password, 'password\n');
    await createFastRepository(join(directory, 'repository'), password);
    await ruche(`backup repository set ${directory}/repository --password-file ${password}`);
    await ruche(`${release('1')} --yes`);
    const isFilled = async () =>
      Number.parseInt(await runInTask(daemon.socket, 'shop_db', 'du -m /data'), 10) >= DATA_MIB;
    await waitFor('the volume has its data', isFilled, OPERATION_TIMEOUT_MS);
    await ruche('backup now shop_db');
    const { bavail, bsize } = await statfs(state);
    await succeed('fallocate', ['-l', String(bavail * bsize - FREE_MIB * 1024 ** 2), join(state, 'ballast')]);
  }, 300_000);

  afterAll(async () => {
    await second?.dispose();
    await daemon?.clean();
    await daemon?.stop();
    await succeed('umount', [join(directory, 'state')]);
    await daemon?.dispose();
    for (const network of networks) await network.dispose();
    await rm(directory, { recursive: true, force: true });
  });

  const reason = /the clone does not fit: on \S+, the data needs 60(\.\d+)? MiB, but only/.source;

  test('a command and a drill say that the clone does not fit, and the backup has not failed', async () => {
    const exec = await tryRuche('exec -n --at 0s shop_db true');
    expect([exec.status, exec.stderr]).toEqual([1, expect.stringMatching(reason)]);
    const drill = await tryRuche('backup drill shop');
    expect([drill.status, drill.stdout]).toEqual([1, expect.stringMatching(`has no result: ${reason}`)]);
    expect((await tryRuche('status')).stdout).not.toContain('drill');
  });

  test('a release is not rehearsed, which is a question', async () => {
    const { status, stdout, stderr } = await tryRuche(`${release('2')} --rehearse`);
    expect([status, stdout + stderr]).toEqual([1, expect.stringMatching(`not rehearsed: ${reason}`)]);
    expect(await runInTask(daemon.socket, 'shop_db', 'echo $version')).toBe('1');
    await ruche(`${release('2')} --rehearse --yes`);
    expect(await runInTask(daemon.socket, 'shop_db', 'echo $version')).toBe('2');
    await expect.poll(() => docker('volume ls -q'), SLOW).not.toContain('--clone-');
  });

  test('a clone goes to another node that has the space', async () => {
    second = await Daemon.start({ engine: 'embedded', network: networks[1] ?? expect.unreachable() });
    const token = await docker('swarm join-token -q worker');
    const address = await docker('node inspect self --format {{.ManagerStatus.Addr}}');
    await commandsOn(() => second?.socket ?? '').docker(`swarm join --token ${token} ${address}`);
    await expect.poll(async () => (await tryRuche('backup drill shop')).stdout, SLOW).toContain('passed');
  });

  test('with enough space, a restore is followed by a backup without the discarded data', async () => {
    await rm(join(directory, 'state/ballast'));
    const before = (await snapshots('shop_data')).filter(({ Local }) => Local === undefined);
    const earlier = before.at(-1) ?? expect.unreachable();
    await runInTask(daemon.socket, 'shop_db', 'touch /data/discarded');
    await ruche('backup now shop_db');
    await ruche(`volume restore shop_data --snapshot ${earlier.ID} --yes`);
    const countBackups = async () => (await snapshots('shop_data')).filter(({ Local }) => Local === undefined).length;
    await expect.poll(countBackups, { timeout: 120_000, interval: 2_000 }).toBe(before.length + 2);
    expect(await ruche('exec -n --snapshot latest shop_db ls /data')).toBe('rows');
  });
});
