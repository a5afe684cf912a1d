import { backoffDelay, type Clock, type Random, type RucheError, sleep } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Session } from '../streams/session.ts';

/** The backoff between dials. Each delay is drawn from the upper half of its range, so that nodes do not all reconnect together. */
const DIAL_BACKOFF = { initialMs: 50, maxMs: 2_000 };
/** A connection that held for so long, ms, was a good one: the next attempt begins with short pauses. */
const GOOD_AFTER_MS = 10_000;
/** How long the other side may take to open a connection that it was asked for, ms. */
const ASKED_TIMEOUT_MS = 10_000;

export interface LaneOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Opens a connection and greets; absent where this side knows no address: then the other side has to dial. */
  readonly dialler: () => ((signal: AbortSignal) => Promise<Session>) | undefined;
  /** Asks the other side for a connection. Throws when it can't be asked. */
  readonly ask: () => void;
  /** Where both sides dialled at once, both keep using the same of the two. */
  readonly prefersDialled: boolean;
}

/** The connections of one kind to one node: one, or two for a while when both sides dialled at once. */
export class LaneState {
  readonly #options: LaneOptions;
  #dialled: Session | undefined;
  #accepted: Session | undefined;
  #openedAt = 0;
  #failures = 0;
  #connecting: { readonly session: Promise<Session>; readonly abort: AbortController } | undefined;
  #arrived: ((session: Session) => void) | undefined;

  constructor(options: LaneOptions) {
    this.#options = options;
  }

  /** What calls go over now. */
  get session(): Session | undefined {
    if (this.#dialled === undefined) return this.#accepted;
    return this.#accepted === undefined || this.#options.prefersDialled ? this.#dialled : this.#accepted;
  }

  /** The one that the other side opened. */
  get accepted(): Session | undefined {
    return this.#accepted;
  }

  get sessions(): readonly Session[] {
    return [this.#dialled, this.#accepted].filter((session) => session !== undefined);
  }

  /** Nothing is known here that the next attempt needs. */
  get isForgettable(): boolean {
    return this.session === undefined && this.#connecting === undefined && this.#failures === 0;
  }

  /** The connection that is there, or a new one after the pause that is due. All who ask meanwhile get the same. */
  connect(): Promise<Session> {
    const { session } = this;
    if (session !== undefined) return Promise.resolve(session);
    if (this.#connecting === undefined) {
      const abort = new AbortController();
      this.#connecting = { abort, session: this.#begin(abort.signal) };
    }
    return this.#connecting.session;
  }

  /** A connection that the other side opened. It takes the place of an older one: whoever dials again has given that up. */
  accept(session: Session, replaced: RucheError): void {
    const older = this.#accepted;
    this.#accepted = session;
    this.#openedAt = this.#options.clock.now();
    this.#arrived?.(session);
    older?.close(replaced);
  }

  drop(session: Session): void {
    if (this.#accepted === session) this.#accepted = undefined;
    if (this.#dialled !== session) return;
    this.#dialled = undefined;
    if (this.#options.clock.now() - this.#openedAt >= GOOD_AFTER_MS) this.#failures = 0;
    this.#failures++;
  }

  /** Ends an attempt that is under way, and what is open. */
  close(why: RucheError): void {
    this.#connecting?.abort.abort(why);
    for (const session of this.sessions) session.close(why);
  }

  async #begin(signal: AbortSignal): Promise<Session> {
    try {
      // Its own turn: who asked has set `#connecting` then.
      await undefined;
      const dial = this.#options.dialler();
      if (dial === undefined) return await this.#awaitOther(signal);
      await this.#backOff(signal);
      const session = await dial(signal);
      // It may have greeted only to say why it wants no connection.
      if (session.why !== undefined)
        throw rpcError('peer-unreachable', { reason: session.why.message, cause: session.why });
      this.#dialled = session;
      this.#openedAt = this.#options.clock.now();
      return session;
    } catch (error) {
      this.#failures++;
      throw error;
    } finally {
      this.#connecting = undefined;
    }
  }

  #awaitOther(signal: AbortSignal): Promise<Session> {
    const { clock, ask } = this.#options;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        cancel();
        signal.removeEventListener('abort', onAbort);
        this.#arrived = undefined;
      };
      const fail = (why: unknown): void => {
        end();
        reject(why);
      };
      const onAbort = (): void => fail(signal.reason);
      const cancel = clock.after(ASKED_TIMEOUT_MS, () =>
        fail(rpcError('peer-unreachable', { reason: 'it did not open the connection that it was asked for' })),
      );
      signal.addEventListener('abort', onAbort, { once: true });
      this.#arrived = (session) => {
        end();
        resolve(session);
      };
      try {
        ask();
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
