// Limits how many test files of a run are active together.
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

const RETRY_INTERVAL_MS = 200;

/** A semaphore that several processes share. */
export interface SlotPool {
  readonly name: string;
  readonly size: number;
}

/**
 * Waits for `count` slots, or for all of them if the pool is smaller, and returns a function that releases them.
 *
 * Each slot is an abstract Unix socket, so the kernel releases the slots of a process that dies.
 */
export async function acquireSlots({ name, size }: SlotPool, count: number): Promise<() => void> {
  // Only one caller collects slots at a time. Two that each hold a part of their slots could wait for each other forever.
  const turn = await lockAny([`${name}-turn`]);
  const slots = Array.from({ length: size }, (_, index) => `${name}-${index}`);
  const held: Server[] = [];
  while (held.length < Math.min(count, size)) held.push(await lockAny(slots));
  turn.close();
  return () => {
    for (const slot of held) slot.close();
  };
}

async function lockAny(names: readonly string[]): Promise<Server> {
  for (;;) {
    for (const name of names) {
      const lock = await tryLock(name);
      if (lock !== undefined) return lock;
    }
    await delay(RETRY_INTERVAL_MS);
  }
}

async function tryLock(name: string): Promise<Server | undefined> {
  const server = createServer().listen(`\0${name}`).unref();
  try {
    await once(server, 'listening');
    return server;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EADDRINUSE') return undefined;
    throw error;
  }
}
