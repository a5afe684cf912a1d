import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';
import { Semaphore } from '../../base/index.ts';
import { waitForLock } from '../../os/index.ts';

/** Provides mutual exclusion per key. */
export interface KeyedLock {
  withLock<T>(key: string, signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T>;
}

/** A no-op lock for an unshared store, whose single process already serializes its own work. */
export const noopLock: KeyedLock = { withLock: (_key, _signal, work) => work() };

/** Creates a lock for the callers in one process. */
export function createMemoryLock(): KeyedLock {
  const locks = new Map<string, { readonly semaphore: Semaphore; callers: number }>();
  return {
    withLock: async (key, signal, work) => {
      const lock = locks.get(key) ?? { semaphore: new Semaphore(1), callers: 0 };
      locks.set(key, lock);
      lock.callers += 1;
      try {
        return await lock.semaphore.run(work, signal);
      } finally {
        lock.callers -= 1;
        if (lock.callers === 0) locks.delete(key);
      }
    },
  };
}

/** Creates a lock for processes that share a directory. The kernel releases the file locks when a process exits. */
export function createFileLock(directory: string): KeyedLock {
  return {
    withLock: async (key, signal, work) => {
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
