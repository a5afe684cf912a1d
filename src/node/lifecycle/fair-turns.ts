import type { Schedule } from '../../rpc/index.ts';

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
