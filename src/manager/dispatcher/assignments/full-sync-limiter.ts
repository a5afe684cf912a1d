import type { Cancel, Clock } from '../../../base/index.ts';
import type { Session } from '../sessions/session.ts';

/** Shortest time between two complete sets that an agent asked for, ms. One costs as much as all that its node runs. */
const PAUSE_MS = 1000;

export interface CompleteAnswersOptions {
  readonly clock: Clock;
  /** Sends the session everything that its node should run. */
  readonly send: (session: Session) => void;
}

interface Asked {
  /** The newest of the agent's requests. */
  request: number;
  /** It has no answer yet: it came too soon after the one before. */
  isOwed: boolean;
  pause: Cancel | undefined;
}

/** Answers agents that ask for a complete set: each request once, and no faster than the node can bear. */
export class CompleteAnswers {
  readonly #options: CompleteAnswersOptions;
  /** Only of sessions that asked. */
  readonly #asked = new Map<Session, Asked>();

  constructor(options: CompleteAnswersOptions) {
    this.#options = options;
  }

  /** At once, or after a pause together with others of the session. A request that came before is not answered again. */
  answer(session: Session, request: number): void {
    const asked = this.#asked.get(session) ?? { request: 0, isOwed: false, pause: undefined };
    if (request <= asked.request) return;
    asked.request = request;
    this.#asked.set(session, asked);
    if (asked.pause === undefined) this.#send(session, asked);
    else asked.isOwed = true;
  }

  forget(session: Session): void {
    this.#asked.get(session)?.pause?.();
    this.#asked.delete(session);
  }

  clear(): void {
    for (const { pause } of this.#asked.values()) pause?.();
    this.#asked.clear();
  }

  #send(session: Session, asked: Asked): void {
    asked.isOwed = false;
    asked.pause = this.#options.clock.after(PAUSE_MS, () => {
      asked.pause = undefined;
      if (asked.isOwed) this.#send(session, asked);
    });
    this.#options.send(session);
  }
}
