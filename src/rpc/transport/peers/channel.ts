import { backoffDelay, type Clock, type Random, type RucheError, sleep } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Session } from '../streams/session.ts';

/** Each delay is drawn from the upper half of its range, so that nodes do not all reconnect together. */
const DIAL_BACKOFF = { initialMs: 50, maxMs: 2_000 };
/** A connection that lasts this long, in milliseconds, resets the backoff. */
const BACKOFF_RESET_MS = 10_000;
/** How long the peer has to open a requested connection, in milliseconds. */
const DIAL_BACK_TIMEOUT_MS = 10_000;

export interface PeerChannelOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Returns a function that connects and exchanges hellos, or `undefined` if this side has no usable address. */
  readonly dialer: () => ((signal: AbortSignal) => Promise<Session>) | undefined;
  /** Asks the peer to open the connection. Throws if the request cannot be sent. */
  readonly requestDialBack: () => void;
  /** The tiebreaker that makes both sides use the same connection when they dial simultaneously. */
  readonly prefersDialed: boolean;
}

/** The control or bulk channel to one node. It has one connection, or briefly two if both sides dialed together. */
export class PeerChannel {
  readonly #options: PeerChannelOptions;
  #dialed: Session | undefined;
  #accepted: Session | undefined;
  #openedAt = 0;
  #failures = 0;
  #connecting: { readonly session: Promise<Session>; readonly abort: AbortController } | undefined;
  #onAccepted: ((session: Session) => void) | undefined;

  constructor(options: PeerChannelOptions) {
    this.#options = options;
  }

  /** The connection that new calls use. */
  get session(): Session | undefined {
    if (this.#dialed === undefined) return this.#accepted;
    return this.#accepted === undefined || this.#options.prefersDialed ? this.#dialed : this.#accepted;
  }

  get sessions(): readonly Session[] {
    return [this.#dialed, this.#accepted].filter((session) => session !== undefined);
  }

  /** Whether the channel has no connection, pending attempt or backoff state, so it can be discarded. */
  get isUnused(): boolean {
    return this.session === undefined && this.#connecting === undefined && this.#failures === 0;
  }

  /** Returns the current connection, or dials after the backoff delay. Concurrent callers share one attempt. */
  connect(): Promise<Session> {
    const { session } = this;
    if (session !== undefined) return Promise.resolve(session);
    if (this.#connecting === undefined) {
      const abort = new AbortController();
      this.#connecting = { abort, session: this.#establish(abort.signal) };
    }
    return this.#connecting.session;
  }

  /** Adopts a connection that the peer opened. It replaces the previous one, which the peer must have abandoned. */
  accept(session: Session, replaced: RucheError): void {
    const older = this.#accepted;
    this.#accepted = session;
    this.#openedAt = this.#options.clock.now();
    this.#onAccepted?.(session);
    older?.close(replaced);
  }

  drop(session: Session): void {
    if (this.#accepted === session) this.#accepted = undefined;
    if (this.#dialed !== session) return;
    this.#dialed = undefined;
    if (this.#options.clock.now() - this.#openedAt >= BACKOFF_RESET_MS) this.#failures = 0;
    // A renewal is not a failure. Backing off after several quick ones would cause elections and missed heartbeats.
    if (session.closeReason?.code !== 'peer-renewed') this.#failures++;
  }

  /** Aborts a pending attempt and closes all connections. */
  close(reason: RucheError): void {
    this.#connecting?.abort.abort(reason);
    for (const session of this.sessions) session.close(reason);
  }

  async #establish(signal: AbortSignal): Promise<Session> {
    try {
      // Yield first, so that the caller has set `#connecting`.
      await undefined;
      const dial = this.#options.dialer();
      if (dial === undefined) return await this.#waitForDialBack(signal);
      await this.#backOff(signal);
      const session = await dial(signal);
      // The peer may have rejected the connection right after its hello.
      if (session.closeReason !== undefined)
        throw rpcError('peer-unreachable', { reason: session.closeReason.message, cause: session.closeReason });
      this.#dialed = session;
      this.#openedAt = this.#options.clock.now();
      return session;
    } catch (error) {
      this.#failures++;
      throw error;
    } finally {
      this.#connecting = undefined;
    }
  }

  #waitForDialBack(signal: AbortSignal): Promise<Session> {
    const { clock, requestDialBack } = this.#options;
    return new Promise((resolve, reject) => {
      const cleanUp = (): void => {
        cancel();
        signal.removeEventListener('abort', onAbort);
        this.#onAccepted = undefined;
      };
      const fail = (reason: unknown): void => {
        cleanUp();
        reject(reason);
      };
      const onAbort = (): void => fail(signal.reason);
      const cancel = clock.after(DIAL_BACK_TIMEOUT_MS, () =>
        fail(rpcError('peer-unreachable', { reason: 'timed out waiting for it to open the requested connection' })),
      );
      signal.addEventListener('abort', onAbort, { once: true });
      this.#onAccepted = (session) => {
        cleanUp();
        resolve(session);
      };
      try {
        requestDialBack();
      } catch (error) {
        fail(error);
      }
    });
  }

  async #backOff(signal: AbortSignal): Promise<void> {
    if (this.#failures === 0) return;
    const { clock, random } = this.#options;
    const half = backoffDelay(DIAL_BACKOFF, this.#failures - 1) / 2;
    await sleep(clock, half + random.below(half + 1), signal);
    signal.throwIfAborted();
  }
}
