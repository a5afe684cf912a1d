import { systemRandom } from '../../src/daemon/system.ts';
import { newId } from '../../src/model/index.ts';
import { median, percentile } from '../runner/statistics.ts';
import type { Members } from './members.ts';

const VALUE = Buffer.alloc(256, 'v');
/** The keys, written round-robin. They are IDs because managers store objects by ID. */
const KEYS = Array.from({ length: 1_000 }, () => newId(systemRandom));

/**
 * Unmeasured ramp-up time, in milliseconds. It lets the load build up and the previous measurement's background work
 * finish.
 */
const RAMP_UP_MS = 300;

export interface Measurement {
  /** Writes per second. */
  readonly writes: number;
  /** Write latency, in milliseconds. */
  readonly median: number;
  readonly p99: number;
  /** CPU time of all members per write, in milliseconds. */
  readonly cpuMs: number;
}

/** Runs `clients` clients for `durationMs`. Each client has one put in flight at a time. */
export async function load(members: Members, clients: number, durationMs: number): Promise<Measurement> {
  const times: number[] = [];
  const cpuBefore = members.cpuMs();
  const startsAt = performance.now() + RAMP_UP_MS;
  const endsAt = startsAt + durationMs;
  let puts = 0;
  const write = async (): Promise<void> => {
    for (let sentAt = performance.now(); sentAt < endsAt;) {
      await members.client.put(KEYS[puts++ % KEYS.length] ?? '', VALUE);
      const now = performance.now();
      if (now >= startsAt && now < endsAt) times.push(now - sentAt);
      sentAt = now;
    }
  };
  await Promise.all(Array.from({ length: clients }, write));
  return {
    writes: (times.length / durationMs) * 1_000,
    median: median(times),
    p99: percentile(times, 0.99),
    cpuMs: (members.cpuMs() - cpuBefore) / puts,
  };
}
