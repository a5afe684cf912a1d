import type { Random } from '../../../src/base/index.ts';
import { between, type Micros, ms } from '../virtual/index.ts';

/** From one machine to another, and within one. */
const LATENCY: readonly [Micros, Micros] = [ms(0.2), ms(1.2)];
const LOCAL_LATENCY: readonly [Micros, Micros] = [20, 60];

/** How a machine hangs on the network now: faults set it, messages feel it. */
export interface Link {
  readonly name: string;
  /** Added to the way of each message. */
  lateness: Micros;
  /** Partitioned: nothing passes before this time. */
  heldUntil: Micros;
  /** Probability of a message to be lost, and with it all that follow on its connection. */
  lossShare: number;
  /** Probability of a message to arrive twice. */
  doubleShare: number;
}

export function calmLink(name: string): Link {
  return { name, lateness: 0, heldUntil: 0, lossShare: 0, doubleShare: 0 };
}

/** When something that leaves `from` now is at `to`. Within a machine no fault of the network is felt. */
export function arrival(from: Link, to: Link, now: Micros, random: Random): Micros {
  if (from === to) return now + between(random, LOCAL_LATENCY);
  const earliest = now + between(random, LATENCY) + from.lateness + to.lateness;
  return Math.max(earliest, from.heldUntil, to.heldUntil);
}
