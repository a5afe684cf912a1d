import { baseError, type Cancel } from '../../../base/index.ts';
import type { ApiEvent, ApiPorts } from '../../ports.ts';
import { eventsOfCommit } from './swarm-events.ts';

/** Number of past events that `since` can replay. Docker retains the same number. */
const MAX_HISTORY_EVENTS = 256;

/** Maximum number of events queued for one slow reader. Beyond this, the stream fails instead of dropping events. */
export const MAX_QUEUED_EVENTS = 8192;

interface Reader {
  readonly queue: ApiEvent[];
  wake: () => void;
  isOverrun: boolean;
}

export interface FollowOptions {
  readonly matches: (event: ApiEvent) => boolean;
  /** Start time in nanoseconds since the Unix epoch. If absent, no past events are replayed. */
  readonly since?: bigint;
  /** End time of the stream, in nanoseconds since the Unix epoch. */
  readonly until?: bigint;
  readonly signal: AbortSignal;
}

/** Collects cluster and engine events and delivers them to every reader. A slow reader does not block the others. */
export class EventJournal {
  readonly #clock: ApiPorts['clock'];
  readonly #swarm: ApiPorts['swarm'];
  readonly #history: ApiEvent[] = [];
  readonly #readers = new Set<Reader>();
  readonly #sources: Cancel[];

  constructor(ports: ApiPorts) {
    this.#clock = ports.clock;
    this.#swarm = ports.swarm;
    const publish = (event: ApiEvent) => this.#publish(event);
    const engine = ports.engineInfo.watchEvents?.(publish);
    this.#sources = [
      ports.swarm.watchCommits((commit) => {
        for (const event of eventsOfCommit(commit)) publish(event);
      }),
      ...(engine === undefined ? [] : [engine]),
    ];
  }

  /** Yields past events starting at `since`, then live events until `until` is reached or the signal aborts. */
  async *follow(options: FollowOptions): AsyncGenerator<ApiEvent> {
    const { matches, since, until, signal } = options;
    const reader: Reader = { queue: [], wake: () => undefined, isOverrun: false };
    if (since !== undefined) reader.queue.push(...this.#history.filter((event) => BigInt(event.timeNano) >= since));
    const untilMs = until === undefined ? undefined : Number(until / 1_000_000n);
    const cancelTimer =
      untilMs === undefined ? undefined : this.#clock.after(untilMs - this.#clock.now(), () => reader.wake());
    const onAbort = () => reader.wake();
    signal.addEventListener('abort', onAbort);
    this.#readers.add(reader);
    let isLast = false;
    try {
      while (!signal.aborted) {
        for (let event = reader.queue.shift(); event !== undefined; event = reader.queue.shift()) {
          if (until !== undefined && BigInt(event.timeNano) > until) continue;
          if (matches(event)) yield event;
        }
        if (reader.isOverrun) throw baseError('queue-full', { what: 'events', limit: MAX_QUEUED_EVENTS });
        if (isLast) return;
        isLast = untilMs !== undefined && this.#clock.now() >= untilMs;
        // Writes acknowledged by another manager may not have been applied here yet. Without a leader the barrier
        // fails, and only engine events are available.
        if (isLast) await Promise.allSettled([this.#swarm.manager()?.readBarrier(signal)]);
        else if (reader.queue.length === 0 && !signal.aborted) {
          await new Promise<void>((wake) => {
            reader.wake = wake;
          });
        }
      }
    } finally {
      this.#readers.delete(reader);
      signal.removeEventListener('abort', onAbort);
      cancelTimer?.();
    }
  }

  close(): void {
    for (const cancel of this.#sources) cancel();
  }

  #publish(event: ApiEvent): void {
    this.#history.push(event);
    if (this.#history.length > MAX_HISTORY_EVENTS) this.#history.shift();
    for (const reader of this.#readers) {
      if (reader.queue.length >= MAX_QUEUED_EVENTS) reader.isOverrun = true;
      else reader.queue.push(event);
      reader.wake();
    }
  }
}
