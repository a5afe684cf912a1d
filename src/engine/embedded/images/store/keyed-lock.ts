import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';

/** Lets one at a time do what concerns a key. */
export interface Turns {
  take<T>(key: string, signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T>;
}

/** For a store of one process, which keeps its own order. */
export const alone: Turns = { take: (_key, _signal, work) => work() };

/** The descriptor under which `flock` finds the file. */
const CHILD_FD = 3;

/** Between processes that share a directory. The kernel keeps the locks, with open files: whoever ends gives up its turn. */
export function turnsIn(directory: string): Turns {
  return {
    take: async (key, signal, work) => {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const file = await open(join(directory, key.replaceAll(/[^a-z0-9]/g, '-')), 'w', 0o600);
      try {
        await lock(file.fd, signal);
        return await work();
      } finally {
        await file.close();
      }
    },
  };
}

/** Node.js has no call for it. The lock belongs to the open file that the child inherits, and stays when the child has ended. */
async function lock(fd: number, signal: AbortSignal | undefined): Promise<void> {
  const child = spawn('flock', ['-x', String(CHILD_FD)], {
    stdio: ['ignore', 'ignore', 'ignore', fd],
    ...(signal && { signal }),
  });
  const [status, by]: unknown[] = await once(child, 'close').catch((error: unknown) => {
    signal?.throwIfAborted();
    throw error;
  });
  if (status !== 0) throw new Error(`flock ended with ${String(status ?? by)}`);
}
