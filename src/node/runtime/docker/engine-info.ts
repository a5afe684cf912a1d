import type { EngineInfo } from '../../../api/index.ts';
import { type Clock, type Instant, messageOf } from '../../../base/index.ts';

/**
 * How long who asks for `GET /info` waits for the engine, ms. A busy engine answers in a tenth of it; clients ask before most of what
 * they do, so that an engine that hangs must not keep people from their cluster.
 */
export const PATIENCE_MS = 2_000;

export interface EngineFactsParts {
  readonly clock: Clock;
  /** Asks the engine; ends at some time, also when the engine hangs. */
  readonly ask: () => Promise<EngineInfo>;
  /** The error of an engine that has not answered within so many ms. */
  readonly hang: (waitedMs: number) => Error;
}

/**
 * What an engine says of itself, asked each time. While it is away or hangs, what it said last stands in, with a warning that says
 * what is wrong. Whoever asks while a question is under way shares it, and the time since it was asked counts.
 */
export class EngineFacts {
  readonly #parts: EngineFactsParts;
  #last: { readonly info: EngineInfo; readonly at: Instant };
  #question: { readonly answer: Promise<EngineInfo>; readonly askedAt: Instant } | undefined;

  /** `first`: what it said when the daemon started. */
  constructor(first: EngineInfo, parts: EngineFactsParts) {
    this.#parts = parts;
    this.#last = { info: first, at: parts.clock.now() };
  }

  /** Resolves within `PATIENCE_MS`; rejects only with the caller's reason. */
  async current(signal: AbortSignal): Promise<EngineInfo> {
    try {
      return await this.#patiently(signal);
    } catch (error) {
      signal.throwIfAborted();
      return this.#remembered(error);
    }
  }

  #patiently(signal: AbortSignal): Promise<EngineInfo> {
    signal.throwIfAborted();
    const { clock, hang } = this.#parts;
    const { answer, askedAt } = this.#ask();
    return new Promise((resolve, reject) => {
      const late = () => reject(hang(PATIENCE_MS));
      const cancel = clock.after(Math.max(0, askedAt + PATIENCE_MS - clock.now()), late);
      const giveUp = () => reject(signal.reason);
      signal.addEventListener('abort', giveUp, { once: true });
      answer.then(resolve, reject).finally(() => {
        cancel();
        signal.removeEventListener('abort', giveUp);
      });
    });
  }

  #ask(): { readonly answer: Promise<EngineInfo>; readonly askedAt: Instant } {
    if (this.#question !== undefined) return this.#question;
    const { clock, ask } = this.#parts;
    const answer = ask();
    this.#question = { answer, askedAt: clock.now() };
    answer.then(
      (info) => {
        this.#last = { info, at: clock.now() };
        this.#question = undefined;
      },
      () => {
        // Those who wait for it are told; the next one asks anew.
        this.#question = undefined;
      },
    );
    return this.#question;
  }

  #remembered(error: unknown): EngineInfo {
    const { info, at } = this.#last;
    const now = this.#parts.clock.now();
    const since = new Date(at).toISOString();
    const warning = `WARNING: ${messageOf(error)} What is shown of the engine is what it said at ${since}.`;
    return { ...info, SystemTime: new Date(now).toISOString(), Warnings: [warning, ...(info.Warnings ?? [])] };
  }
}
