import type { Random } from '../../../src/base/index.ts';
import { type Micros, ms, randomBetween } from '../virtual/index.ts';

/** Message latency between hosts and within a host. */
const LATENCY: readonly [Micros, Micros] = [ms(0.2), ms(1.2)];
const LOCAL_LATENCY: readonly [Micros, Micros] = [20, 60];

/** The current state of a host's network link. Faults modify it, and it affects every message. */
export interface Link {
  readonly name: string;
  /** Extra latency added to each message. */
  extraLatency: Micros;
  /** The link is partitioned until this time. */
  partitionedUntil: Micros;
  /** Probability that a message is lost, along with all later messages on its connection. */
  lossProbability: number;
  /** Probability that a message is delivered twice. */
  duplicateProbability: number;
}

export function healthyLink(name: string): Link {
  return { name, extraLatency: 0, partitionedUntil: 0, lossProbability: 0, duplicateProbability: 0 };
}

/** Returns the arrival time of a message sent now. Network faults do not affect messages within a host. */
export function arrivalTime(from: Link, to: Link, now: Micros, random: Random): Micros {
  if (from === to) return now + randomBetween(random, LOCAL_LATENCY);
  const earliest = now + randomBetween(random, LATENCY) + from.extraLatency + to.extraLatency;
  return Math.max(earliest, from.partitionedUntil, to.partitionedUntil);
}
