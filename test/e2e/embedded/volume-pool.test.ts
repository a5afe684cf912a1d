/** The volume pool on a real loop file, without a daemon. Its host disk is a small ext4 file system, so that the tests can fill it. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { systemEnvironment } from '../../../src/daemon/system.ts';
import { exec, measureDisk } from '../../../src/os/index.ts';
import { VolumePool } from '../../../src/volumes/index.ts';
import { runTool } from '../../../src/volumes/pool/btrfs.ts';
import { LoopFile } from '../../../src/volumes/pool/loop-file.ts';
import { ManualClock } from '../../support/base/manual-clock.ts';
import { keepWithoutEngine } from '../../support/pool-copies.ts';
import { skipUnless } from '../../support/skip.ts';

const MIB = 1024 ** 2;
const never = new AbortController().signal;
const allocate = (path: string, bytes: number) => runTool('fallocate', ['--length', String(bytes), path]);
const leaveFree = async (directory: string, bytes: number) =>
  allocate(join(directory, 'filler'), (await measureDisk(directory)).freeBytes - bytes);

async function createHost(diskSize = '1G') {
  const root = await mkdtemp(join(tmpdir(), 'ruche-pool-'));
  const [disk, stateDirectory] = [join(root, 'disk'), join(root, 'state')];
  await mkdir(stateDirectory);
  await runTool('mkfs.ext4', ['-q', '-m0', '-Elazy_journal_init', disk, diskSize]);
  await runTool('mount', ['-o', 'loop,noinit_itable', disk, stateDirectory]);
  const file = new LoopFile(stateDirectory);
  const pools: VolumePool[] = [];
  onTestFinished(async () => {
    for (const pool of pools) await pool.close();
    await runTool('umount', ['--lazy', stateDirectory]);
    await rm(root, { recursive: true });
  });
  const clock = new ManualClock();
  const open = async (settings = {}) => {
    const configuration = {
      stateDirectory,
      volumePool: '',
      diskPressurePercent: 2,
      diskPressureBytes: 1024 * MIB,
      ...settings,
    };
    const log = { info: () => undefined, warn: () => undefined };
    const { random } = systemEnvironment();
    const pool = await VolumePool.open({ configuration, clock, random, log, headroomBytes: 128 * MIB });
    keepWithoutEngine(pool);
    pools.push(pool);
    return pool;
  };
  return { stateDirectory, file, clock, open };
}

async function createPool(diskSize?: string, settings = {}) {
  const host = await createHost(diskSize);
  const pool = await host.open(settings);
  const subvolume = await pool.createSubvolume();
  const note = join(subvolume, 'note');
  await writeFile(note, 'first');
  const take = async (day: number, holds: string[] = [], of = { name: 'day', subvolume }) => {
    const planned = {
      id: `${of.name}${day}`,
      volume: of.name,
      recordId: of.name,
      subvolume: of.subvolume,
      reason: 'automatic',
      holds,
    } as const;
    const times = { takenAt: day * 86_400_000, unchangedUntil: 0, expiresAt: Number.MAX_SAFE_INTEGER };
    const [snapshot = expect.unreachable()] = await pool.snapshots.take(
      [planned],
      (work) => work(never).then(() => times),
      never,
    );
    return pool.snapshots.pathOf(snapshot);
  };
  const ids = () => pool.snapshots.list().map(({ id }) => id);
  /** Runs the maintenance until the size of the file is stable, and returns that in MiB. */
  const settle = async (): Promise<number> => {
    const before = await host.file.measure();
    expect(await problemOf(pool)).toBeUndefined();
    return (await host.file.measure()).sizeBytes === before.sizeBytes ? before.sizeBytes / MIB : await settle();
  };
  return { ...host, pool, subvolume, note, take, ids, settle };
}

async function problemOf(pool: VolumePool): Promise<string | undefined> {
  await pool.maintain();
  return pool.problem;
}

describe('the volume pool', skipUnless(existsSync('/usr/bin/btrfs'), 'btrfs-progs is not installed'), () => {
  test('leaves no file unless it is needed and fits', async () => {
    const { stateDirectory, open } = await createHost();
    const pool = await open();
    await expect(pool.requireSpace(900 * MIB)).rejects.toThrow('cannot spare');
    expect(await readdir(stateDirectory)).toEqual(['lost+found']);
  });

  test('returns after a restart and a reboot, with its snapshots and their holds', async () => {
    const { file, open, pool, note, take } = await createPool();
    const snapshot = await take(1);
    await pool.snapshots.setHold('day1', 'standby', true);
    await pool.snapshots.reconcileHolds([{ name: 'deployment', ids: ['day1'] }], 0);
    await writeFile(note, 'second');
    expect(await problemOf(await open())).toBeUndefined();
    await runTool('umount', [file.mountPoint]);
    await expect.poll(() => runTool('losetup', ['--associated', file.path])).toBe('');
    // The power has failed in the middle of a growth.
    await allocate(file.path, 384 * MIB);

    const rebooted = await open();
    expect(await readFile(note, 'utf8')).toBe('second');
    expect(await readFile(join(snapshot, 'note'), 'utf8')).toBe('first');
    expect(rebooted.snapshots.list()).toMatchObject([{ id: 'day1', holds: ['standby', 'deployment'] }]);
    expect(await problemOf(rebooted)).toBeUndefined();
    expect((await measureDisk(file.mountPoint)).totalBytes).toBe(384 * MIB);
  });

  test('deletes an expired snapshot when its hold ends, and moves the last one to the trash', async () => {
    const { clock, open, pool, take } = await createPool();
    for (const day of [1, 2]) {
      await take(day, ['deployment']);
      await pool.snapshots.change(`day${day}`, (snapshot) => ({ ...snapshot, expiresAt: 0 }));
    }
    await pool.maintain();
    expect(pool.snapshots.list()).toHaveLength(2);
    for (const now of [0, 60_000]) await pool.snapshots.reconcileHolds([], clock.now() + now);
    await pool.maintain();
    expect((await open()).snapshots.list()).toMatchObject([{ id: 'day2', trashedAt: expect.any(Number) }]);
  });

  test('keeps its space despite fstrim, and stays writable on a full host', async () => {
    const { stateDirectory, file, pool, note } = await createPool();
    await exec('fstrim', [file.mountPoint]);
    expect((await file.measure()).holeBytes).toBe(0);
    await leaveFree(stateDirectory, MIB);
    await writeFile(note, Buffer.alloc(20 * MIB, 1), { flush: true });
    expect(await problemOf(pool)).toBeUndefined();
  });

  test('grows by itself, and keeps its history while it can', async () => {
    const { clock, pool, subvolume, take } = await createPool();
    await take(1);
    await leaveFree(subvolume, 32 * MIB);
    clock.advance(1_000);
    await expect.poll(async () => (await measureDisk(subvolume)).freeBytes).toBeGreaterThan(128 * MIB);
    expect(await problemOf(pool)).toBeUndefined();
    expect(pool.snapshots.list()).toHaveLength(1);
  });

  test.each([
    { volumePoolFreeBytes: 0, allocatedMib: 700, maxMib: 1300 },
    { volumePoolFreeBytes: 5000 * MIB, allocatedMib: 4500, maxMib: 5300 },
  ])(
    'has room to allocate $allocatedMib MiB at once on a large disk',
    async ({ allocatedMib, maxMib, ...settings }) => {
      const { subvolume, settle } = await createPool('8G', settings);
      expect(await settle()).toBeLessThan(maxMib);
      await allocate(join(subvolume, 'video'), allocatedMib * MIB);
    },
  );

  test('gives the space of deleted files back after a while, and keeps the data that it has to move', async () => {
    const { clock, file, open, pool, subvolume, take, settle } = await createPool('8G');
    await pool.requireSpace(3000 * MIB);
    await allocate(join(subvolume, 'filler'), 2900 * MIB);
    // This file is at the end of the pool.
    const content = randomBytes(100 * MIB);
    await writeFile(join(subvolume, 'last'), content);
    await pool.flush();
    await rm(join(subvolume, 'filler'));
    const snapshot = await take(1);
    expect(await settle()).toBeGreaterThan(3000);

    for (const minutes of [61, 11]) {
      clock.advance(minutes * 60_000);
      await settle();
    }
    expect(await settle()).toBeLessThan(1500);
    await pool.close();
    await runTool('umount', [file.mountPoint]);
    await runTool('btrfs', ['check', '--force', file.path]);
    expect(await problemOf(await open())).toBeUndefined();
    for (const directory of [subvolume, snapshot])
      expect(content.equals(await readFile(join(directory, 'last')))).toBe(true);
  });

  test('gives its ample space back at once if the disk runs low, or if the node asks for it', async () => {
    const { stateDirectory, clock, pool, settle } = await createPool('8G');
    expect(await settle()).toBeGreaterThan(900);
    await leaveFree(stateDirectory, MIB);
    expect(await settle()).toBeLessThan(450);
    await rm(join(stateDirectory, 'filler'));
    expect(await settle()).toBeGreaterThan(900);

    await pool.releaseSpace(async () => true);
    expect(await settle()).toBeLessThan(450);
    clock.advance(16 * 60_000);
    expect(await settle()).toBeGreaterThan(900);
  });

  test('keeps the space for announced data when the node asks for space', async () => {
    const { pool, subvolume } = await createPool('8G');
    await pool.requireSpace(2000 * MIB);
    await pool.releaseSpace(async () => true);
    await allocate(join(subvolume, 'restored'), 2000 * MIB);
  });

  test('grows for data that is still in the page cache', async () => {
    const { pool, subvolume } = await createPool();
    const chunk = Buffer.alloc(48 * MIB, 1);
    // Together, they exceed the first size of the pool.
    for (let count = 0; count < 6; count++) {
      await writeFile(join(subvolume, `file${count}`), chunk);
      expect(await problemOf(pool)).toBeUndefined();
    }
    expect((await measureDisk(subvolume)).totalBytes).toBeGreaterThan(6 * chunk.length);
  });

  test('drops only the snapshots that free space, and then reports a problem', async () => {
    const { stateDirectory, pool, subvolume, take, ids } = await createPool();
    await leaveFree(stateDirectory, MIB);
    await take(1, ['restore']);
    await leaveFree(subvolume, 32 * MIB);
    await take(2);
    await rm(join(subvolume, 'filler'));
    await take(3);
    expect(await problemOf(pool)).toBeUndefined();
    expect(ids()).toEqual(['day1', 'day3']);

    await expect(writeFile(join(subvolume, 'filler'), Buffer.alloc(256 * MIB))).rejects.toThrow('ENOSPC');
    await runTool('sync', ['--file-system', subvolume]);
    expect(await problemOf(pool)).toContain('nearly full');
    expect(ids()).toEqual(['day1', 'day3']);
    await rm(join(stateDirectory, 'filler'));
    expect(await problemOf(pool)).toBeUndefined();
  });

  test('takes the history of the volume that grows before that of another', async () => {
    const { stateDirectory, pool, subvolume, take, ids } = await createPool();
    await pool.requireSpace(300 * MIB);
    await leaveFree(stateDirectory, MIB);
    await allocate(join(subvolume, 'old'), 60 * MIB);
    await take(1);
    await rm(join(subvolume, 'old'));
    const blog = { name: 'blog', subvolume: await pool.createSubvolume() };
    await take(2, [], blog);
    // The file is in two snapshots, so neither frees its space alone.
    await allocate(join(blog.subvolume, 'upload'), 60 * MIB);
    for (const day of [3, 4]) await take(day, [], blog);
    await rm(join(blog.subvolume, 'upload'));
    await leaveFree(blog.subvolume, 100 * MIB);
    expect(await problemOf(pool)).toBeUndefined();
    expect(ids()).toEqual(['day1', 'blog2']);
  });

  test('keeps a snapshot whose extents the volume has overwritten only in part, because that frees none', async () => {
    const { stateDirectory, pool, subvolume, take, ids } = await createPool();
    await leaveFree(stateDirectory, MIB);
    const table = join(subvolume, 'table');
    await writeFile(table, Buffer.alloc(30 * MIB, 1), { flush: true });
    await take(1);
    for (let at = 0; at < 30; at++) await runTool('fallocate', ['-p', `-o${at}M`, '-l900K', table]);
    await leaveFree(subvolume, 32 * MIB);
    expect(await problemOf(pool)).toContain('nearly full');
    expect(ids()).toEqual(['day1']);
  });

  test('names a file with a flag that a standby does not get, until the flag is gone', async () => {
    const { clock, pool, subvolume, take } = await createPool();
    const [data, ledger] = [join(subvolume, 'data'), join(subvolume, 'data/ledger')];
    await mkdir(data);
    // The files fill more than one page of the search.
    await runTool('sh', ['-c', 'cd "$0"; seq 8000 | xargs touch; touch ledger; chattr +d 1', data]);
    let day = 0;
    const warningAfterSync = async (expected: unknown) => {
      await take(++day, ['standby/day']);
      const scan = () => {
        clock.advance(60_000);
        return pool.warning;
      };
      await expect.poll(scan, { timeout: 20_000 }).toEqual(expected);
    };
    for (const flag of ['a', 'S']) {
      await runTool('chattr', [`+${flag}`, ledger]);
      await warningAfterSync(expect.stringContaining(`the flag "chattr +${flag}" of "ledger" in day`));
      await runTool('chattr', [`-${flag}`, ledger]);
      await warningAfterSync(undefined);
    }
  });

  test('refuses a snapshot that would lack a nested subvolume, and can delete that', async () => {
    const { pool, subvolume, take } = await createPool();
    const nested = join(subvolume, '-a\nID 5');
    for (const path of [nested, join(nested, 'inner')]) await runTool('btrfs', ['subvolume', 'create', path]);
    await runTool('btrfs', ['property', 'set', nested, 'ro', 'true']);
    await expect(take(1)).rejects.toThrow('has created a btrfs subvolume');
    expect(pool.snapshots.list()).toEqual([]);
    await pool.deleteSubvolume(subvolume);
    expect(existsSync(subvolume)).toBe(false);
    expect(await problemOf(pool)).toBeUndefined();
  });

  test('reports a read-only or destroyed file system, and never formats it again', async () => {
    const { file, open, pool, subvolume } = await createPool();
    await runTool('mount', ['-o', 'remount,ro', file.mountPoint]);
    expect(await problemOf(pool)).toContain('read-only');
    await runTool('umount', [file.mountPoint]);
    // A mount namespace that another test has just created can keep the file system mounted. The kernel would then reuse it from
    // memory and not notice the damage, so a copy of the file is damaged instead.
    await runTool('cp', ['--sparse=always', file.path, `${file.path}.copy`]);
    await rename(`${file.path}.copy`, file.path);
    await writeFile(file.path, Buffer.alloc(MIB), { flag: 'r+', flush: true });
    const damaged = await open();
    expect(damaged.problem).toMatch(/move it away and restore its volumes.*bad superblock/s);
    await expect(damaged.createSubvolume()).rejects.toThrow('bad superblock');
    expect(await readdir(file.mountPoint)).toEqual([]);
    expect(await damaged.hasLost(subvolume)).toBe(false);
  });

  test('reports a missing file once a volume needs it, and mounts it when it is back', async () => {
    const { file, open, subvolume, note } = await createPool();
    await runTool('umount', [file.mountPoint]);
    await rename(file.path, `${file.path}.away`);
    const rebooted = await open();
    expect(await problemOf(rebooted)).toBeUndefined();
    expect(await rebooted.hasLost(subvolume)).toBe(true);
    expect(await problemOf(rebooted)).toContain(`${file.path} is missing`);
    await rename(`${file.path}.away`, file.path);
    expect(await problemOf(rebooted)).toBeUndefined();
    expect(await readFile(note, 'utf8')).toBe('first');
  });

  test('reports a file that is deleted while it is mounted, and creates no second one', async () => {
    const { file, open, pool, subvolume } = await createPool();
    await rm(file.path);
    for (const each of [pool, await open()]) {
      expect(await problemOf(each)).toContain('back them up or move them away now');
      expect(await each.hasLost(subvolume)).toBe(false);
      await each.createSubvolume();
      await expect(each.requireSpace(200 * MIB)).rejects.toThrow('is gone');
    }
    expect(file.exists).toBe(false);
  });

  test("uses an operator's mount, but only one with btrfs and nodatacow", async () => {
    const { stateDirectory, file, open } = await createPool();
    const openOn = (volumePool: string) => open({ stateDirectory: join(stateDirectory, 'other'), volumePool });
    expect(await (await openOn(file.mountPoint)).createSubvolume()).toContain(file.mountPoint);
    expect((await openOn(stateDirectory)).problem).toContain('must be a btrfs mount');
    await runTool('mount', ['-o', 'remount,datacow', file.mountPoint]);
    expect((await openOn(file.mountPoint)).problem).toContain('nodatacow');
  });
});
