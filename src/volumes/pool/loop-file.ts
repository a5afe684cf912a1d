import { existsSync } from 'node:fs';
import { mkdir, open, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type Log, messageOf } from '../../base/index.ts';
import { measureDisk, readIfExists, syncDirectory } from '../../os/index.ts';
import { failed } from '../errors.ts';
import { findMount, runTool } from './btrfs.ts';

/** The mount options of the pool. docs/design/snapshots.md has the reason for each. */
const MOUNT_OPTIONS = 'noatime,nodiscard,nodatacow,flushoncommit';
/** Direct I/O needs sectors that are at least as large as those of the host's disk. */
const SECTOR_BYTES = 4096;
/** The unit of `Stats.blocks`. */
const BLOCK_BYTES = 512;

/** Reports a failure that is unrelated to the file, so that the user does not repair or discard intact data. */
function rejectLoopDevice(error: unknown): never {
  throw failed(
    `snapshots need a loop device, which a server that is itself a container may not have: ${messageOf(error)}`,
  );
}

/**
 * A btrfs file system in a file of the state directory.
 *
 * All blocks of the file are allocated. With a hole, a full host disk would fail a write of btrfs, which then turns read-only.
 */
export class LoopFile {
  readonly path: string;
  readonly mountPoint: string;

  constructor(stateDirectory: string) {
    this.path = join(stateDirectory, 'pool.img');
    this.mountPoint = join(stateDirectory, 'pool');
  }

  get exists(): boolean {
    return existsSync(this.path);
  }

  /**
   * Creates and formats the file under a temporary name, and renames it when it is complete. A file that has the final
   * name is therefore never formatted again.
   */
  async create(sizeBytes: number): Promise<void> {
    const partial = `${this.path}.new`;
    try {
      await writeFile(partial, '', { mode: 0o600 });
      await allocate(partial, sizeBytes);
      await runTool('mkfs.btrfs', ['--quiet', '--nodiscard', '--metadata', 'dup', partial]);
      await rename(partial, this.path);
      await syncDirectory(dirname(this.path));
    } finally {
      await rm(partial, { force: true });
    }
  }

  /**
   * Mounts the file unless it is mounted. It completes an attempt that was interrupted.
   *
   * @throws {RucheError} `volume-operation-failed`. The status shortens a long message, so the advice comes first.
   */
  async mount(log: Pick<Log, 'warn'>): Promise<void> {
    await mkdir(this.mountPoint, { recursive: true, mode: 0o700 });
    // With --nooverlap, a device that already has the file is reused. Mounting it through two devices would destroy it.
    const attachment = ['--find', '--show', '--nooverlap', `--sector-size=${SECTOR_BYTES}`, this.path];
    const device = (await runTool('losetup', attachment).catch(rejectLoopDevice)).trim();
    try {
      // fstrim ignores the option nodiscard, and it would punch holes into the file.
      await writeFile(join('/sys/block', basename(device), 'queue/discard_max_bytes'), '0').catch(rejectLoopDevice);
      await runTool('losetup', ['--direct-io=on', device]).catch((error: unknown) =>
        log.warn({ error: messageOf(error) }, 'the volume pool cannot use direct I/O, so its data is cached twice'),
      );
      if ((await findMount(this.mountPoint)) === undefined)
        await runTool('mount', ['-t', 'btrfs', '-o', MOUNT_OPTIONS, device, this.mountPoint]).catch(
          (error: unknown) => {
            const advice = 'try "btrfs check" on it, or move it away and restore its volumes';
            throw failed(`${this.path} cannot be mounted; ${advice}: ${messageOf(error)}`);
          },
        );
    } finally {
      // The kernel defers this until the last mount is gone, so whatever unmounts the pool also frees the device.
      await runTool('losetup', ['--detach', device]);
    }
  }

  /** Reports whether the file behind a mounted device has been deleted, renamed or replaced, so that the next mount would not find it. */
  async isGone(device: string): Promise<boolean> {
    const backingFile = await readIfExists(join('/sys/block', basename(device), 'loop/backing_file'));
    return !this.exists || backingFile?.trimEnd().endsWith(' (deleted)') === true;
  }

  /**
   * Returns the size of the file, and how much of it is not allocated. It has holes if someone has made a sparse copy
   * of the state directory.
   */
  async measure(): Promise<{ readonly sizeBytes: number; readonly holeBytes: number }> {
    const { size, blocks } = await stat(this.path);
    return { sizeBytes: size, holeBytes: Math.max(0, size - blocks * BLOCK_BYTES) };
  }

  /** Allocates the file up to a size, and has the file system on the loop device use all of it. It never shrinks either. */
  async grow(device: string, sizeBytes: number): Promise<void> {
    await allocate(this.path, sizeBytes);
    await runTool('losetup', ['--set-capacity', device]);
    await runTool('btrfs', ['filesystem', 'resize', 'max', this.mountPoint]);
  }

  /**
   * Shrinks the file system, and then the file. btrfs first moves the data beyond the new end, while the pool stays in use.
   *
   * The new size of the file system must be durable before the file is cut, because btrfs refuses to mount a device that
   * has become shorter. A crash between the two steps leaves a file with an unused end, which is harmless.
   */
  async shrink(device: string, sizeBytes: number): Promise<void> {
    await runTool('btrfs', ['filesystem', 'resize', String(sizeBytes), this.mountPoint]);
    await runTool('btrfs', ['filesystem', 'sync', this.mountPoint]);
    await using file = await open(this.path, 'r+');
    // Someone may have put another file at this path.
    const devices = await runTool('losetup', ['--associated', this.path, '--noheadings', '--output=NAME']);
    if (!devices.split('\n').includes(device)) throw failed(`${this.path} is not the file of the mounted pool`);
    if ((await measureDisk(this.mountPoint)).totalBytes > sizeBytes) throw failed('the file system has not shrunk');
    await file.truncate(sizeBytes);
    await file.sync();
    await runTool('losetup', ['--set-capacity', device]);
  }
}

/**
 * Allocates a file up to a size, and flushes it. The size must be durable before btrfs learns of it, because btrfs
 * refuses to mount a device that has become shorter.
 */
async function allocate(path: string, sizeBytes: number): Promise<void> {
  await runTool('fallocate', ['--length', String(sizeBytes), path]);
  await using file = await open(path, 'r');
  await file.sync();
}
