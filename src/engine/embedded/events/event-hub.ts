import { type Clock, wallTime } from '../../../base/index.ts';
import { timestampFromNanos } from '../../../model/index.ts';
import type { ContainerEvent } from '../../interface/container.ts';
import type { EngineMessage } from '../../interface/local.ts';
import type { EngineLogger } from '../../logger.ts';
import type { ContainerRecord } from '../containers/record.ts';
import { embeddedError } from '../errors.ts';

/** The maximum backlog per watcher. Starting and stopping a thousand containers produces a few thousand events. */
const MAX_BACKLOG = 20_000;

/** Maps Engine API actions to the event kinds that the agent receives. */
const kinds: Readonly<Record<string, ContainerEvent['kind']>> = {
  create: 'created',
  start: 'started',
  kill: 'signaled',
  die: 'died',
  oom: 'oom',
  destroy: 'removed',
};

function toEventKind(action: string): ContainerEvent['kind'] | undefined {
  return action.startsWith('health_status') ? 'healthChanged' : kinds[action];
}

/** Publishes container events to the agent and to `docker events`. */
export class EventHub {
  readonly #clock: Clock;
  readonly #listeners: Listeners<[EngineMessage, ContainerRecord]>;
  #lastNs = 0n;

  constructor(clock: Clock, log: Pick<EngineLogger, 'error'>) {
    this.#clock = clock;
    this.#listeners = new Listeners(log);
  }

  /** Publishes an event. `atNs` is the time of the event in nanoseconds and defaults to now. */
  emit(
    record: ContainerRecord,
    action: string,
    attributes: Readonly<Record<string, string>> = {},
    atNs?: bigint,
  ): void {
    const nowNs = atNs ?? BigInt(Math.round(wallTime(this.#clock) * 1000)) * 1000n;
    // Timestamps increase strictly, so that resuming with `--since` loses no events.
    this.#lastNs = nowNs > this.#lastNs ? nowNs : this.#lastNs + 1n;
    const image = record.image.reference;
    const message: EngineMessage = {
      status: action,
      id: record.id,
      from: image,
      Type: 'container',
      Action: action,
      Actor: { ID: record.id, Attributes: { ...record.create.Labels, ...attributes, image, name: record.name } },
      scope: 'local',
      time: Number(this.#lastNs / 1_000_000_000n),
      timeNano: this.#lastNs,
    };
    this.#listeners.notify({ container: record.id, action }, message, record);
  }

  subscribe(listener: (message: EngineMessage, record: ContainerRecord) => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Yields `listening` first, and every event from then on. Throws if the consumer falls too far behind. */
  async *watch(signal: AbortSignal): AsyncGenerator<'listening' | ContainerEvent> {
    const queue: ContainerEvent[] = [];
    let isOverrun = false;
    let wake: (() => void) | undefined;
    const unsubscribe = this.subscribe((message, record) => {
      const kind = toEventKind(message.Action);
      if (kind === undefined) return;
      if (queue.length >= MAX_BACKLOG) isOverrun = true;
      else
        queue.push({
          kind,
          id: record.id,
          labels: record.create.Labels ?? {},
          at: timestampFromNanos(message.timeNano),
        });
      wake?.();
    });
    const onAbort = (): void => wake?.();
    signal.addEventListener('abort', onAbort);
    try {
      yield 'listening';
      while (!signal.aborted) {
        if (isOverrun) throw embeddedError('engine-events-lost');
        const next = queue.shift();
        if (next !== undefined) yield next;
        else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    } finally {
      signal.removeEventListener('abort', onAbort);
      unsubscribe();
    }
  }
}

/** A set of event listeners. An exception from one is logged and affects neither the others nor the emitter. */
export class Listeners<T extends readonly unknown[]> {
  readonly #log: Pick<EngineLogger, 'error'>;
  readonly #listeners = new Set<(...message: T) => void>();

  constructor(log: Pick<EngineLogger, 'error'>) {
    this.#log = log;
  }

  /** Adds a listener and returns a function that removes it. */
  add(listener: (...message: T) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Calls every listener. `logFields` identify the message in the log if a listener throws. */
  notify(logFields: Readonly<Record<string, unknown>>, ...message: T): void {
    for (const listener of [...this.#listeners]) {
      try {
        listener(...message);
      } catch (cause) {
        this.#log.error({ ...logFields, cause }, 'engine event listener failed');
      }
    }
  }
}
