import { baseError, type Clock } from '../../base/index.ts';
import { agentError } from '../errors.ts';

/** What waits for the engine. Starting comes before creating, so that what is begun is finished first. */
export type WorkKind = 'stop' | 'start' | 'create' | 'remove' | 'look' | 'pull';

/** Works that wait in one lane; more are refused and tried again by their tasks. */
const MAX_WAITING = 20_000;
/** Looks are cheap reads; as many at once keep an engine's socket busy without flooding it. */
const LOOKS_AT_ONCE = 16;
/** Pulls share one network; each is parallel in itself. */
const PULLS_AT_ONCE = 3;
/**
 * A stop mostly waits for its process, so that more of them go at once: so many per start that the engine does well. With twice as many a Docker
 * Engine took a fifth longer for fifty (bench `lifecycle`); with half as many those behind others' grace periods would wait long for their signal.
 */
const STOPS_PER_START = 4;
/** A stop that is not done by then, ms, waits for a process that uses its grace period, and no longer costs the engine anything. */
const STOP_PLACE_MS = 500;
/** Of a lane, with and without a place: half of the requests that a Docker Engine is sent at once, so that the others get through. */
const MAX_UNDER_WAY = 500;

interface Waiting {
  readonly begin: () => void;
}

/** Works are begun in the order of their coming, the urgent ones first. Sets, since any of thousands may be given up. */
interface Lane {
  readonly limit: number;
  /** Those that have one of the `limit` places. */
  running: number;
  /** Those that gave theirs back and are not done. */
  inGrace: number;
  readonly urgent: Set<Waiting>;
  readonly others: Set<Waiting>;
}

const laneOf = (limit: number): Lane => ({ limit, running: 0, inGrace: 0, urgent: new Set(), others: new Set() });

/**
 * Queues work on the engine: creations, starts and removals share as many places as the engine starts containers best at once;
 * stops have places of their own and never wait behind them, nor for the grace period of others.
 */
export class WorkQueue {
  readonly #engine: Lane;
  readonly #stops: Lane;
  readonly #looks = laneOf(LOOKS_AT_ONCE);
  readonly #pulls = laneOf(PULLS_AT_ONCE);
  readonly #clock: Clock;

  constructor(startParallelism: number, clock: Clock) {
    this.#clock = clock;
    const limit = Math.max(1, startParallelism);
    this.#engine = laneOf(limit);
    this.#stops = laneOf(limit * STOPS_PER_START);
  }

  /** Runs `work` when its turn has come. Given up while it waits, it never runs: `step-cancelled`. */
  async run<T>(kind: WorkKind, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const lane = this.#laneOf(kind);
    await this.#turn(lane, kind, signal);
    if (kind === 'stop') return this.#stop(work);
    try {
      return await work();
    } finally {
      leave(lane);
    }
  }

  /** Gives its place to the next while it waits for its process. */
  async #stop<T>(work: () => Promise<T>): Promise<T> {
    const lane = this.#stops;
    let isInGrace = false;
    const cancel = this.#clock.after(STOP_PLACE_MS, () => {
      isInGrace = true;
      lane.inGrace += 1;
      leave(lane);
    });
    try {
      return await work();
    } finally {
      cancel();
      if (isInGrace) {
        lane.inGrace -= 1;
        beginNext(lane);
      } else leave(lane);
    }
  }

  #laneOf(kind: WorkKind): Lane {
    if (kind === 'stop') return this.#stops;
    if (kind === 'look') return this.#looks;
    return kind === 'pull' ? this.#pulls : this.#engine;
  }

  #turn(lane: Lane, kind: WorkKind, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (lane.urgent.size + lane.others.size >= MAX_WAITING) {
        reject(baseError('queue-full', { what: 'the container engine', limit: MAX_WAITING }));
        return;
      }
      const queue = kind === 'start' ? lane.urgent : lane.others;
      const onAbort = () => {
        queue.delete(waiting);
        reject(agentError('step-cancelled', { what: kind, cause: signal.reason }));
      };
      const waiting: Waiting = {
        begin: () => {
          signal.removeEventListener('abort', onAbort);
          lane.running += 1;
          resolve();
        },
      };
      queue.add(waiting);
      if (signal.aborted) onAbort();
      else signal.addEventListener('abort', onAbort, { once: true });
      beginNext(lane);
    });
  }
}

function leave(lane: Lane): void {
  lane.running -= 1;
  beginNext(lane);
}

function beginNext(lane: Lane): void {
  for (const queue of [lane.urgent, lane.others])
    for (const next of queue) {
      if (lane.running >= lane.limit || lane.running + lane.inGrace >= MAX_UNDER_WAY) return;
      queue.delete(next);
      next.begin();
    }
}
