import { randomBytes, randomFillSync, randomInt } from 'node:crypto';
import type { Clock, Random } from '../base/index.ts';
import type { NodeEnvironment } from '../node/index.ts';
import type { Schedule } from '../rpc/index.ts';

/** Node's longest timer; longer delays would fire at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** The machine's clock: milliseconds since the Unix epoch, never going back within this process. */
export function systemClock(): Clock {
  const offset = Date.now() - performance.now();
  const now = () => Math.round(offset + performance.now());
  return {
    now,
    after: (delayMs, wake) => {
      const due = now() + delayMs;
      let timer: NodeJS.Timeout;
      // Node's timers may be a millisecond early: who looks at this clock then would find that it is not time yet, and wait for ever.
      const arm = (): void => {
        timer = setTimeout(() => (now() < due ? arm() : wake()), Math.min(Math.max(0, due - now()), MAX_TIMER_MS));
      };
      arm();
      return () => clearTimeout(timer);
    },
  };
}

/** What the machine says the time is, also when somebody sets it: certificates go by it, and nothing else. */
export const wallClock: Pick<Clock, 'now'> = { now: () => Date.now() };

/** Bytes drawn at once for many small requests: a call costs as much for 17 of them as for all. */
const STOCK_BYTES = 2048;
const stock = Buffer.alloc(STOCK_BYTES);
let used = STOCK_BYTES;

/** The system's random source, fit for keys. */
export const systemRandom: Random = {
  below: (below) => randomInt(below),
  bytes: (length) => (length > STOCK_BYTES / 16 ? randomBytes(length) : fromStock(length)),
};

/** Each byte is given out once, and is not kept here. */
function fromStock(length: number): Uint8Array {
  if (used + length > STOCK_BYTES) {
    randomFillSync(stock);
    used = 0;
  }
  const taken = Uint8Array.prototype.slice.call(stock, used, used + length);
  stock.fill(0, used, used + length);
  used += length;
  return taken;
}

/** Deliveries take so long of a turn of the event loop at most, ms; then sockets, files and timers have their turn. */
const TURN_MS = 5;
let turnBegan: number | undefined;

/** In this turn of the event loop while it is young, so that a message costs no wait; two ends that never stop talking starve nobody. */
export const inFairTurns: Schedule = (deliver) => {
  const now = performance.now();
  if (turnBegan === undefined) {
    turnBegan = now;
    setImmediate(() => {
      turnBegan = undefined;
    });
  }
  if (now - turnBegan < TURN_MS) Promise.resolve().then(deliver);
  else setImmediate(deliver);
};

/** Returns the real clocks, randomness and scheduling for a node. */
export function systemEnvironment(): NodeEnvironment {
  return {
    clock: systemClock(),
    wall: wallClock,
    random: systemRandom,
    schedule: inFairTurns,
  };
}
