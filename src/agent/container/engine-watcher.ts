import { type Clock, messageOf, type Random, sleep } from '../../base/index.ts';
import type { ContainerEvent, ContainerInspect, Engine } from '../../engine/index.ts';
import { reconnectDelay, withDeadline } from '../deadline.ts';
import type { AgentLog } from '../dependencies.ts';
import { agentError } from '../errors.ts';

/** An engine that takes longer than this many milliseconds to open its event stream is considered hung. */
const LISTEN_TIMEOUT_MS = 15_000;
const LIST_TIMEOUT_MS = 30_000;
/** Interval between liveness checks. They are needed because a hung engine does not close its event stream. */
const CHECK_PERIOD_MS = 30_000;
/** An outage is reported only after this time, so that a quick engine restart does not change every task's status. */
const OUTAGE_REPORT_DELAY_MS = 2000;

export interface EngineWatcherOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: AgentLog;
  /** Only containers with this label are listed. */
  readonly label: string;
  readonly onList: (containers: readonly ContainerInspect[]) => void;
  readonly onEvent: (event: ContainerEvent) => void;
  /** Called once per outage when the engine stops responding. */
  readonly onLost: (reason: string) => void;
}

/**
 * Watches the engine's container events and lists all containers after every connection, so that no change is missed.
 * Reconnects with backoff if the engine closes the stream, is unreachable, or hangs.
 */
export class EngineWatcher {
  readonly #options: EngineWatcherOptions;
  #reconnect = new AbortController();

  constructor(options: EngineWatcherOptions) {
    this.#options = options;
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, random, log, onLost } = this.#options;
    let attempt = 0;
    let lostAt: number | undefined;
    let isReported = false;
    while (!signal.aborted) {
      const onListed = () => {
        attempt = 0;
        lostAt = undefined;
        isReported = false;
      };
      const reason = await this.#watch(signal, onListed);
      if (signal.aborted) return;
      if (lostAt === undefined) log.info({ reason }, 'reconnecting to the container engine');
      lostAt ??= clock.now();
      if (!isReported && clock.now() - lostAt >= OUTAGE_REPORT_DELAY_MS) {
        isReported = true;
        onLost(reason);
      }
      await sleep(clock, reconnectDelay(random, attempt++), signal);
    }
  }

  /** Reconnects and lists the containers again. Call this when an event may have been missed. */
  relist(reason: string): void {
    this.#reconnect.abort(agentError('engine-resync', { reason }));
  }

  /** Handles one connection until it ends, and returns the reason that it ended. */
  async #watch(signal: AbortSignal, onListed: () => void): Promise<string> {
    const { clock, engine, onEvent } = this.#options;
    this.#reconnect = new AbortController();
    const connection = this.#reconnect;
    const stop = () => connection.abort(signal.reason);
    signal.addEventListener('abort', stop, { once: true });
    const events = engine.watch(connection.signal)[Symbol.asyncIterator]();
    try {
      const limit = {
        what: 'subscribing to container engine events',
        timeoutMs: LISTEN_TIMEOUT_MS,
        signal: connection.signal,
      };
      await withDeadline(clock, limit, () => events.next());
      await this.#list(connection.signal);
      onListed();
      this.#scheduleCheck(connection);
      for (;;) {
        const next = await raceAbort(connection.signal, events.next());
        if (next.done === true) return 'the container engine closed its event stream';
        if (next.value !== 'listening') onEvent(next.value);
      }
    } catch (error) {
      return messageOf(error);
    } finally {
      connection.abort(agentError('step-canceled', { what: 'watching the engine' }));
      signal.removeEventListener('abort', stop);
    }
  }

  async #list(signal: AbortSignal): Promise<void> {
    const { clock, engine, label, onList } = this.#options;
    const limit = { what: 'listing containers', timeoutMs: LIST_TIMEOUT_MS, signal };
    onList(await withDeadline(clock, limit, (inner) => engine.listContainers(label, inner)));
  }

  /** Lists containers periodically to detect a hung engine and to recover from missed events. */
  #scheduleCheck(connection: AbortController): void {
    const { clock } = this.#options;
    const cancel = clock.after(CHECK_PERIOD_MS, () => {
      // A connection can last for months, so remove the listener to avoid leaking one per check.
      connection.signal.removeEventListener('abort', cancel);
      this.#list(connection.signal).then(
        () => this.#scheduleCheck(connection),
        (error: unknown) => connection.abort(error),
      );
    });
    connection.signal.addEventListener('abort', cancel, { once: true });
  }
}

/** Settles like `promise`, but rejects with the abort reason as soon as `signal` aborts. */
function raceAbort<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}
