import type { EngineInfo } from '../../../api/index.ts';
import { type Clock, type Instant, messageOf, wallTime } from '../../../base/index.ts';

/**
 * How long a `GET /info` caller waits for the engine, in milliseconds. Even a busy engine responds in a tenth of this.
 * Clients request info before most commands, so a hung engine must not block access to the cluster.
 */
export const INFO_WAIT_MS = 2_000;

export interface EngineInfoCacheOptions {
  readonly clock: Clock;
  /** Requests info from the engine. The promise must settle eventually, even if the engine hangs. */
  readonly fetchInfo: () => Promise<EngineInfo>;
  /** Creates the error for an engine that has not responded within `waitedMs`. */
  readonly timeoutError: (waitedMs: number) => Error;
}

/**
 * Fetches the engine's info on every call, and falls back to the last response, with a warning, while the engine is
 * down or hung. Concurrent callers share one request, and their timeout counts from the start of that request.
 */
export class EngineInfoCache {
  readonly #options: EngineInfoCacheOptions;
  #last: { readonly info: EngineInfo; readonly at: Instant };
  #inFlight: { readonly response: Promise<EngineInfo>; readonly startedAt: Instant } | undefined;

  /** @param initial The info that the engine returned when the daemon started. */
  constructor(initial: EngineInfo, options: EngineInfoCacheOptions) {
    this.#options = options;
    this.#last = { info: initial, at: wallTime(options.clock) };
  }

  /** Resolves within `INFO_WAIT_MS`. Rejects only if the caller's signal aborts. */
  async current(signal: AbortSignal): Promise<EngineInfo> {
    try {
      return await this.#fetchWithTimeout(signal);
    } catch (error) {
      signal.throwIfAborted();
      return this.#cachedWithWarning(error);
    }
  }

  #fetchWithTimeout(signal: AbortSignal): Promise<EngineInfo> {
    signal.throwIfAborted();
    const { clock, timeoutError } = this.#options;
    const { response, startedAt } = this.#sharedRequest();
    return new Promise((resolve, reject) => {
      const onTimeout = () => reject(timeoutError(INFO_WAIT_MS));
      const cancel = clock.after(Math.max(0, startedAt + INFO_WAIT_MS - clock.now()), onTimeout);
      const onAbort = () => reject(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      response.then(resolve, reject).finally(() => {
        cancel();
        signal.removeEventListener('abort', onAbort);
      });
    });
  }

  #sharedRequest(): { readonly response: Promise<EngineInfo>; readonly startedAt: Instant } {
    if (this.#inFlight !== undefined) return this.#inFlight;
    const { clock, fetchInfo } = this.#options;
    const response = fetchInfo();
    this.#inFlight = { response, startedAt: clock.now() };
    response.then(
      (info) => {
        this.#last = { info, at: wallTime(clock) };
        this.#inFlight = undefined;
      },
      () => {
        // Waiting callers receive the error. The next caller starts a new request.
        this.#inFlight = undefined;
      },
    );
    return this.#inFlight;
  }

  #cachedWithWarning(error: unknown): EngineInfo {
    const { info, at } = this.#last;
    const now = wallTime(this.#options.clock);
    const since = new Date(at).toISOString();
    const warning = `WARNING: ${messageOf(error)} Showing engine information cached at ${since}.`;
    return { ...info, SystemTime: new Date(now).toISOString(), Warnings: [warning, ...(info.Warnings ?? [])] };
  }
}
