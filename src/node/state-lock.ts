import { type FileHandle, mkdir, open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/index.ts';
import { tryLock } from '../os/index.ts';
import { nodeError } from './errors.ts';

/**
 * Makes this process the only daemon on a state directory, and the directory where there is none. The kernel keeps the lock with
 * the open directory itself: whatever ends this process gives it up, nothing on the disk can be stale, and a copy of the directory
 * is another one. Returns what releases it; rejects with `already-running`, which names the holder.
 */
export async function lockState(directory: string): Promise<() => Promise<void>> {
  await makeDirectory(directory, { flag: '--state', mode: 0o700 });
  const handle = await open(directory, 'r');
  try {
    if (await locks(handle, directory)) return () => handle.close();
    const holder = await holderOf(handle);
    // None that can be seen: it ended in this moment, or is out of sight.
    if (holder === undefined && (await locks(handle, directory))) return () => handle.close();
    throw nodeError('already-running', { pid: holder, directory });
  } catch (error) {
    await handle.close();
    throw error;
  }
}

async function locks(handle: FileHandle, directory: string): Promise<boolean> {
  try {
    return await tryLock(handle.fd);
  } catch (cause) {
    throw nodeError('state-lock-unavailable', { directory, reason: messageOf(cause), cause });
  }
}

/** The process that has the directory open with a lock on it; one in another PID namespace is not seen. Walks all open files. */
async function holderOf(handle: FileHandle): Promise<number | undefined> {
  const { ino } = await handle.stat({ bigint: true });
  const locked = new RegExp(`^lock:.* FLOCK .*:${ino} `, 'm');
  for (const name of await readdir('/proc')) {
    if (!/^[0-9]+$/.test(name)) continue;
    for (const fd of await readdir(join('/proc', name, 'fdinfo')).catch(() => [])) {
      // Processes and files come and go while this looks.
      const text = await readFile(join('/proc', name, 'fdinfo', fd), 'utf8').catch(() => '');
      if (locked.test(text)) return Number(name);
    }
  }
  return undefined;
}

/** Makes a directory of the daemon's own where it is not there; `flag` chooses another one. */
export async function makeDirectory(path: string, { flag, mode }: { flag: string; mode: number }): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode });
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException; // what `mkdir` fails with
    const reason = code === 'EEXIST' || code === 'ENOTDIR' ? 'a file is in its place' : messageOf(cause);
    throw nodeError('directory-unusable', { path, flag, reason, cause });
  }
}
