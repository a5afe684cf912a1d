import { constants, type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/index.ts';
import { errorCode } from '../../os/index.ts';
import type { ConditionCheck } from './monitor.ts';

/** A sync can take several seconds while an image is being unpacked. */
const WRITE_TIMEOUT_MS = 15_000;

/** Linux's flag for a file without a name, which Node.js does not export. Such a file never needs a cleanup. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;

export interface DiskCheckOptions {
  /** The directories that the daemon writes to. */
  readonly own: readonly string[];
  /** The engine's directories. Those of a Docker Engine may be hidden from the daemon. */
  readonly engine: readonly string[];
}

/** Checks that a write reaches the disk in each directory. The directories take turns, so it needs one I/O thread. */
export function diskCheck({ own, engine }: DiskCheckOptions): ConditionCheck {
  let current = '';
  return {
    type: 'disk-unwritable',
    run: async () => {
      for (const directory of new Set([...own, ...engine])) {
        current = directory;
        try {
          await writeProbe(directory);
        } catch (error) {
          const code = errorCode(error);
          const isHidden = !own.includes(directory) && (code === 'ENOENT' || code === 'EACCES');
          // The system's message ends with the call and the path.
          if (!isHidden) return `cannot write to ${directory} (${messageOf(error).split(',')[0]})`;
        }
      }
      return undefined;
    },
    timeout: { ms: WRITE_TIMEOUT_MS, what: () => `a write to ${current}`, type: 'disk-stalled' },
  };
}

async function writeProbe(directory: string): Promise<void> {
  try {
    await writeAndClose(await open(directory, O_TMPFILE | constants.O_WRONLY, 0o600));
  } catch (error) {
    // Some file systems, such as NFS, have no files without names.
    if (errorCode(error) !== 'ENOTSUP') throw error;
    const path = join(directory, '.ruche-probe');
    await writeAndClose(await open(path, 'w', 0o600));
    await rm(path, { force: true });
  }
}

async function writeAndClose(file: FileHandle): Promise<void> {
  try {
    await file.write('probe');
    await file.datasync();
  } finally {
    await file.close();
  }
}
