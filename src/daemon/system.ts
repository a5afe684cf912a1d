import { randomBytes, randomFillSync, randomInt } from 'node:crypto';
import type { Clock, Random } from '../base/index.ts';
import type { NodeEnvironment } from '../node/index.ts';
import { systemClock } from '../os/index.ts';
import type { Schedule } from '../rpc/index.ts';

/** The host's wall clock, which can jump when the time is set. */
export const wallClock: Pick<Clock, 'now'> = { now: () => Date.now() };

/** The size of the pool for small random values. Filling it costs about as much as one request for 17 bytes. */
const POOL_BYTES = 2048;
const pool = Buffer.alloc(POOL_BYTES);
let used = POOL_BYTES;

/** The system's cryptographically secure random source. */
export const systemRandom: Random = {
  below: (below) => randomInt(below),
  bytes: (length) => (length > POOL_BYTES / 16 ? randomBytes(length) : bytesFromPool(length)),
};

/** Takes bytes from the pool. Each byte is returned once and then erased from the pool. */
function bytesFromPool(length: number): Uint8Array {
  if (used + length > POOL_BYTES) {
    randomFillSync(pool);
    used = 0;
  }
  const result = Uint8Array.prototype.slice.call(pool, used, used + length);
  pool.fill(0, used, used + length);
  used += length;
  return result;
}

/** The time budget for message deliveries in one event loop iteration. After that, I/O and timers run first. */
const DELIVERY_BUDGET_MS = 5;
let budgetStartedAt: number | undefined;

/**
 * Delivers messages as microtasks for low latency until the time budget is spent, and then yields to the event loop.
 * This keeps a busy pair of peers from starving other work.
 */
export const fairSchedule: Schedule = (deliver) => {
  const now = performance.now();
  if (budgetStartedAt === undefined) {
    budgetStartedAt = now;
    setImmediate(() => {
      budgetStartedAt = undefined;
    });
  }
  if (now - budgetStartedAt < DELIVERY_BUDGET_MS) void Promise.resolve().then(deliver);
  else setImmediate(deliver);
};

/** Returns the real clocks, randomness and scheduling for a node. */
export function systemEnvironment(): NodeEnvironment {
  return {
    clock: systemClock(),
    wall: wallClock,
    random: systemRandom,
    schedule: fairSchedule,
  };
}
