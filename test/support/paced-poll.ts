// vitest's `expect.poll` pauses for a fixed interval. A probe that starts the CLI then keeps most of a core busy for as long
// as the test waits. Loading this module makes the pause grow with the duration of the probe, as that of `waitFor` does.
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import { MAX_POLL_PAUSE_MS, PROBE_DURATION_FACTOR } from './timing.ts';

/** Returns a probe that first waits until the pause after its previous call has passed. */
function paced<Args extends unknown[], Value>(probe: (...args: Args) => Value): (...args: Args) => Promise<Value> {
  let nextCallAt = 0;
  return async (...args) => {
    const remainingMs = nextCallAt - performance.now();
    if (remainingMs > 0) await delay(remainingMs);
    const startedAt = performance.now();
    try {
      return await probe(...args);
    } finally {
      const now = performance.now();
      nextCallAt = now + Math.min(PROBE_DURATION_FACTOR * (now - startedAt), MAX_POLL_PAUSE_MS);
    }
  };
}

const { poll } = expect;
expect.poll = (probe, options) => poll(paced(probe), options);
