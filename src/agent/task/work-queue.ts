import { baseError, type Clock } from '../../base/index.ts';
import { agentError } from '../errors.ts';

/** The kinds of engine operation. Starts take priority over creates, so that tasks already in progress finish first. */
export type WorkKind = 'stop' | 'start' | 'create' | 'remove' | 'inspect' | 'pull' | 'network';

/** Maximum number of operations waiting in one pool. Further operations are rejected, and their tasks retry. */
const MAX_WAITING = 20_000;
/** Inspects are cheap reads. This many keep the engine's socket busy without flooding it. */
const MAX_CONCURRENT_INSPECTS = 16;
/** Pulls share the network bandwidth, and each pull already downloads layers in parallel. */
const MAX_CONCURRENT_PULLS = 3;
/**
 * Tasks that join their networks together share the commands of one change, so the limit is higher than for starts. A
 * much larger change would delay the endpoint updates that wait behind it.
 */
const MAX_CONCURRENT_NETWORK_JOINS = 20;
/**
 * Ratio of concurrent stops to concurrent starts. A stop mostly waits for its process, so more stops can run in
 * parallel. With twice this ratio, Docker Engine took 20% longer to stop 50 containers (`lifecycle` benchmark). With
 * half, stops would be delayed by the grace periods of others.
 */
const STOPS_PER_START = 4;
/** A stop releases its slot after this time, because waiting out the grace period puts no load on the engine. */
const STOP_SLOT_TIMEOUT_MS = 500;
/** A start releases its slot after this time, because an image can make its own start hang. */
const START_SLOT_TIMEOUT_MS = 10_000;
const SLOT_TIMEOUTS_MS: Readonly<Partial<Record<WorkKind, number>>> = {
  stop: STOP_SLOT_TIMEOUT_MS,
  start: START_SLOT_TIMEOUT_MS,
};
/**
 * Maximum operations in flight per pool, with or without a slot. This is half of the limit on concurrent Docker Engine
 * requests, which leaves capacity for other requests.
 */
const MAX_IN_FLIGHT = 500;

interface Waiter {
  readonly start: () => void;
}

/**
 * A concurrency pool. Operations start in FIFO order, urgent ones first. The queues are sets because any of thousands
 * of entries may be canceled.
 */
interface Pool {
  readonly limit: number;
  /** Number of operations that occupy one of the `limit` slots. */
  running: number;
  /** Number of operations that have released their slot but have not finished. */
  withoutSlot: number;
  readonly urgent: Set<Waiter>;
  readonly normal: Set<Waiter>;
}

const createPool = (limit: number): Pool => ({
  limit,
  running: 0,
  withoutSlot: 0,
  urgent: new Set(),
  normal: new Set(),
});

/**
 * Limits concurrent engine operations. Creates, starts and removals share a pool sized to the engine's best start
 * parallelism. Stops have their own pool, so they wait neither for those operations nor for the grace periods of other
 * stops.
 */
export class WorkQueue {
  readonly #engine: Pool;
  readonly #stops: Pool;
  readonly #inspects = createPool(MAX_CONCURRENT_INSPECTS);
  readonly #pulls = createPool(MAX_CONCURRENT_PULLS);
  readonly #networkJoins = createPool(MAX_CONCURRENT_NETWORK_JOINS);
  readonly #clock: Clock;

  constructor(startParallelism: number, clock: Clock) {
    this.#clock = clock;
    const limit = Math.max(1, startParallelism);
    this.#engine = createPool(limit);
    this.#stops = createPool(limit * STOPS_PER_START);
  }

  /**
   * Runs `work` when a slot is free.
   *
   * @param slotTimeoutMs The time after which `work` continues without a slot, because it is probably only waiting.
   * @throws {RucheError} `step-canceled` if `signal` aborts while waiting. In that case `work` never runs.
   */
  async run<T>(
    kind: WorkKind,
    signal: AbortSignal,
    work: () => Promise<T>,
    slotTimeoutMs: number | undefined = SLOT_TIMEOUTS_MS[kind],
  ): Promise<T> {
    const pool = this.#poolFor(kind);
    await this.#acquireSlot(pool, kind, signal);
    if (slotTimeoutMs !== undefined) return this.#runWithSlotTimeout(pool, slotTimeoutMs, work);
    try {
      return await work();
    } finally {
      releaseSlot(pool);
    }
  }

  async #runWithSlotTimeout<T>(pool: Pool, slotTimeoutMs: number, work: () => Promise<T>): Promise<T> {
    let isReleased = false;
    const cancel = this.#clock.after(slotTimeoutMs, () => {
      isReleased = true;
      pool.withoutSlot += 1;
      releaseSlot(pool);
    });
    try {
      return await work();
    } finally {
      cancel();
      if (isReleased) {
        pool.withoutSlot -= 1;
        startNext(pool);
      } else releaseSlot(pool);
    }
  }

  #poolFor(kind: WorkKind): Pool {
    if (kind === 'stop') return this.#stops;
    if (kind === 'inspect') return this.#inspects;
    if (kind === 'network') return this.#networkJoins;
    return kind === 'pull' ? this.#pulls : this.#engine;
  }

  #acquireSlot(pool: Pool, kind: WorkKind, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (pool.urgent.size + pool.normal.size >= MAX_WAITING) {
        reject(baseError('queue-full', { what: 'the container engine', limit: MAX_WAITING }));
        return;
      }
      const queue = kind === 'start' ? pool.urgent : pool.normal;
      const onAbort = () => {
        queue.delete(waiter);
        reject(agentError('step-canceled', { what: kind, cause: signal.reason }));
      };
      const waiter: Waiter = {
        start: () => {
          signal.removeEventListener('abort', onAbort);
          pool.running += 1;
          resolve();
        },
      };
      queue.add(waiter);
      if (signal.aborted) onAbort();
      else signal.addEventListener('abort', onAbort, { once: true });
      startNext(pool);
    });
  }
}

function releaseSlot(pool: Pool): void {
  pool.running -= 1;
  startNext(pool);
}

function startNext(pool: Pool): void {
  for (const queue of [pool.urgent, pool.normal])
    for (const next of queue) {
      if (pool.running >= pool.limit || pool.running + pool.withoutSlot >= MAX_IN_FLIGHT) return;
      queue.delete(next);
      next.start();
    }
}
