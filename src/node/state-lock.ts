import { chmod, type FileHandle, mkdir, open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/index.ts';
import { tryLock } from '../os/index.ts';
import { nodeError } from './errors.ts';

/**
 * Takes an exclusive lock on the state directory, creating the directory if necessary.
 *
 * The lock is a flock on the open directory itself. The kernel releases it however the process exits, so there is no
 * lock file to go stale, and a copy of the directory is not locked.
 *
 * @returns A function that releases the lock.
 * @throws {RucheError} `already-running`, with the PID of the lock's owner.
 */
export async function lockState(directory: string): Promise<() => Promise<void>> {
  await ensureDirectory(directory, { flag: '--state', mode: 0o700 });
  const handle = await open(directory, 'r');
  try {
    if (tryLockDirectory(handle, directory)) return () => handle.close();
    const ownerPid = await findLockOwner(handle);
    // No owner is visible. Either it has just exited or it is in another PID namespace, so try once more.
    if (ownerPid === undefined && tryLockDirectory(handle, directory)) return () => handle.close();
    throw nodeError('already-running', { pid: ownerPid, directory });
  } catch (error) {
    await handle.close();
    throw error;
  }
}

function tryLockDirectory(handle: FileHandle, directory: string): boolean {
  try {
    return tryLock(handle.fd);
  } catch (cause) {
    throw nodeError('state-lock-unavailable', { directory, reason: messageOf(cause), cause });
  }
}

/** Finds the lock's owner by scanning the open files in /proc. Processes in other PID namespaces are not visible. */
async function findLockOwner(handle: FileHandle): Promise<number | undefined> {
  const { ino } = await handle.stat({ bigint: true });
  const locked = new RegExp(`^lock:.* FLOCK .*:${ino} `, 'm');
  for (const name of await readdir('/proc')) {
    if (!/^[0-9]+$/.test(name)) continue;
    for (const fd of await readdir(join('/proc', name, 'fdinfo')).catch(() => [])) {
      // A process can exit or close the file during the scan.
      const text = await readFile(join('/proc', name, 'fdinfo', fd), 'utf8').catch(() => '');
      if (locked.test(text)) return Number(name);
    }
  }
  return undefined;
}

/** Creates one of the daemon's directories if necessary. The error suggests `flag` for choosing another path. */
export async function ensureDirectory(path: string, { flag, mode }: { flag: string; mode: number }): Promise<void> {
  try {
    const created = await mkdir(path, { recursive: true, mode });
    // A strict umask would keep HAProxy's user out of the run directory.
    if (created !== undefined) await chmod(path, mode);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException; // `mkdir` rejects with a system error.
    const reason = code === 'EEXIST' || code === 'ENOTDIR' ? 'a file exists at that path' : messageOf(cause);
    throw nodeError('directory-unusable', { path, flag, reason, cause });
  }
}
