import { setImmediate as nextTurn } from 'node:timers/promises';
import { baseError, type Cancel, wallTime } from '../../../../base/index.ts';
import { apiError } from '../../../errors.ts';
import { consistentView, requireManager } from '../../../manager/manager-access.ts';
import type { ApiEvent, ApiPorts } from '../../../ports.ts';
import { ChangeHistory, type Cursor } from './history.ts';
import { eventsOfCommit } from './swarm-events.ts';

/** Number of past events that `since` can replay. Docker retains the same number. */
const MAX_HISTORY_EVENTS = 256;

/** Maximum number of events queued for one slow reader. Beyond this, the stream fails instead of dropping events. */
export const MAX_QUEUED_EVENTS = 8192;

/** The number of events that a resumable stream takes from the change history in one event loop turn. */
const PAGE_EVENTS = 256;

/** How often an idle resumable stream checks that this node is still a manager and has missed no commit. */
const RECHECK_MS = 5_000;

interface Reader {
  /** If set, cluster events are read from the change history, and only engine events are queued as they occur. */
  cursor: Cursor | undefined;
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
  /** Makes the stream resumable, and adds the event types that Swarm does not have. `startOf` provides it. */
  readonly cursor?: Cursor | undefined;
  readonly signal: AbortSignal;
}

/** Collects cluster and engine events and delivers them to every reader. A slow reader does not block the others. */
export class EventJournal {
  readonly changes = new ChangeHistory();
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
        const manager = ports.swarm.manager();
        if (manager !== undefined) this.changes.record(commit, manager.view());
      }),
      ...(engine === undefined ? [] : [engine]),
    ];
  }

  /**
   * Returns the position at which a resumable stream starts.
   *
   * @throws {RucheError} `cursor-expired`, or the usual errors if this node is not a manager.
   */
  async startOf(from: Cursor | 'oldest' | 'head', signal: AbortSignal): Promise<Cursor> {
    if (typeof from === 'string') return this.changes[from](requireManager(this.#swarm).view());
    // The cursor may come from a manager that is ahead of this one.
    if (!this.changes.covers(await consistentView(this.#swarm, signal), from)) throw apiError('cursor-expired');
    return from;
  }

  /** Yields past events starting at `since`, then live events until `until` is reached or the signal aborts. */
  async *follow(options: FollowOptions): AsyncGenerator<ApiEvent> {
    const { since, cursor, signal } = options;
    const reader: Reader = { cursor, queue: [], wake: () => undefined, isOverrun: false };
    if (since !== undefined)
      reader.queue.push(...this.#history.filter((event) => isQueued(reader, event) && BigInt(event.timeNano) >= since));
    const onAbort = () => reader.wake();
    signal.addEventListener('abort', onAbort);
    this.#readers.add(reader);
    const unsubscribe = cursor && this.changes.onChange(() => reader.wake());
    try {
      yield* this.#read(reader, options);
    } finally {
      this.#readers.delete(reader);
      signal.removeEventListener('abort', onAbort);
      unsubscribe?.();
    }
  }

  /** Yields the events of a registered reader, and refills its queue whenever it is empty. */
  async *#read(reader: Reader, { matches, since, until, signal }: FollowOptions): AsyncGenerator<ApiEvent> {
    const untilMs = until === undefined ? undefined : Number(until / 1_000_000n);
    const isTooLate = (event: ApiEvent) => until !== undefined && BigInt(event.timeNano) > until;
    const isSelected = (event: ApiEvent) => !isTooLate(event) && matches(event);
    let isLast = false;
    while (!signal.aborted) {
      for (let event = reader.queue.shift(); event !== undefined; event = reader.queue.shift()) {
        if (isSelected(event)) yield event;
      }
      if (reader.isOverrun) throw baseError('queue-full', { what: 'events', limit: MAX_QUEUED_EVENTS });
      if (this.#readPage(reader, since)) {
        await nextTurn();
        // A busy cluster always has another page, so the stream ends at the first one that is too late.
        const [first] = reader.queue;
        if (first === undefined || !isTooLate(first)) continue;
      }
      if (isLast) return;
      isLast = untilMs !== undefined && wallTime(this.#clock) >= untilMs;
      // Writes acknowledged by another manager may not have been applied here yet. Without a leader the barrier
      // fails, and only engine events are available.
      if (isLast) await Promise.allSettled([this.#swarm.manager()?.readBarrier(signal)]);
      else if (reader.queue.length === 0 && !signal.aborted) await this.#waitForEvents(reader, untilMs);
    }
  }

  /** Waits until the reader is woken. One with a cursor or an end time also wakes at regular intervals. */
  async #waitForEvents(reader: Reader, untilMs: number | undefined): Promise<void> {
    // The remaining time is read again for each wait, because the clock may have been set.
    const waitMs = Math.min(RECHECK_MS, (untilMs ?? Number.POSITIVE_INFINITY) - wallTime(this.#clock));
    const needsRecheck = reader.cursor !== undefined || untilMs !== undefined;
    const cancelRecheck = needsRecheck ? this.#clock.after(waitMs, () => reader.wake()) : undefined;
    await new Promise<void>((wake) => {
      reader.wake = wake;
    });
    cancelRecheck?.();
  }

  close(): void {
    for (const cancel of this.#sources) cancel();
  }

  /** Queues the next cluster events of a resumable stream. Returns false if there are none. */
  #readPage(reader: Reader, since = 0n): boolean {
    if (reader.cursor === undefined) return false;
    if (!this.changes.covers(requireManager(this.#swarm).view(), reader.cursor)) throw apiError('cursor-expired');
    const { events, next } = this.changes.eventsAfter(reader.cursor, PAGE_EVENTS);
    reader.cursor = next;
    reader.queue.push(...events.filter(({ timeNano }) => BigInt(timeNano) >= since));
    return events.length > 0;
  }

  #publish(event: ApiEvent): void {
    this.#history.push(event);
    if (this.#history.length > MAX_HISTORY_EVENTS) this.#history.shift();
    for (const reader of this.#readers) {
      if (!isQueued(reader, event)) continue;
      if (reader.queue.length >= MAX_QUEUED_EVENTS) reader.isOverrun = true;
      else reader.queue.push(event);
      reader.wake();
    }
  }
}

function isQueued({ cursor }: Reader, { scope }: ApiEvent): boolean {
  return cursor === undefined || scope !== 'swarm';
}
