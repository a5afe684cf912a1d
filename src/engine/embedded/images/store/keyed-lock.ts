import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';
import { waitForLock } from '../../../../os/index.ts';

/** Lets one at a time do what concerns a key. */
export interface Turns {
  take<T>(key: string, signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T>;
}

/** For a store of one process, which keeps its own order. */
export const alone: Turns = { take: (_key, _signal, work) => work() };

/** Between processes that share a directory. The kernel keeps the locks, with open files: whoever ends gives up its turn. */
export function turnsIn(directory: string): Turns {
  return {
    take: async (key, signal, work) => {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const file = await open(join(directory, key.replaceAll(/[^a-z0-9]/g, '-')), 'w', 0o600);
      try {
        await waitForLock(file.fd, signal);
        return await work();
      } finally {
        await file.close();
      }
    },
  };
}
