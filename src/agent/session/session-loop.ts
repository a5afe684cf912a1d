import { messageOf, sleep } from '../../base/index.ts';
import type { SessionRetry } from '../../rpc/index.ts';
import { reconnectDelay, withDeadline } from '../deadline.ts';
import {
  RPC_TIMEOUT_MS,
  rpcTimeoutMs,
  Session,
  type SessionEnd,
  type SessionOptions,
  type SessionTiming,
} from './session.ts';

/** Maintains a session with a manager, and reconnects with backoff whenever the session ends. */
export class SessionLoop {
  readonly #options: SessionOptions;
  #current: Session | undefined;
  #timing: SessionTiming = { periodMs: RPC_TIMEOUT_MS, extraTimeoutMs: 0 };
  /** The instruction with which the last attempt ended. */
  #retry: SessionRetry | undefined;
  #problem: string | undefined = 'no session has been opened yet';

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  /** The reason that the last session ended or was rejected, or `undefined` while a session is open. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Runs until `signal` aborts or the node is removed. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, random, onLost, onRemoved } = this.#options;
    let attempt = 0;
    while (!signal.aborted) {
      const end = await this.#runSession(signal, () => {
        attempt = 0;
        this.#problem = undefined;
      });
      this.#problem = end.reason;
      if (signal.aborted) return;
      log.info({ reason: end.reason }, 'session ended');
      if (end.wasOpen) onLost(end.reason, end.retry !== undefined);
      if (end.removed) {
        onRemoved(end.reason);
        return;
      }
      this.#retry = end.retry;
      await sleep(clock, end.retry?.afterMs ?? reconnectDelay(random, attempt++), signal);
    }
  }

  /** Sends the node description to the manager now if it has changed. */
  checkDescription(): void {
    this.#current?.checkDescription();
  }

  async #runSession(signal: AbortSignal, onOpened: () => void): Promise<SessionEnd> {
    const { clock, describe, transport } = this.#options;
    const limit = { what: 'connecting to a manager', timeoutMs: rpcTimeoutMs(this.#options, this.#timing), signal };
    try {
      const description = await describe(signal);
      const connection = await withDeadline(clock, limit, (inner) => transport.connect(inner, this.#retry?.manager));
      this.#current = new Session(this.#options, connection, this.#timing, onOpened);
      return await this.#current.run(description, signal);
    } catch (error) {
      return { reason: messageOf(error), removed: false, wasOpen: false };
    } finally {
      this.#timing = this.#current?.timing ?? this.#timing;
      this.#current = undefined;
    }
  }
}
