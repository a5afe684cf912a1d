import type { Cancel, Clock } from '../../../base/index.ts';
import type { Session } from '../sessions/session.ts';

/** The minimum interval between an agent's full syncs, whose cost grows with everything that the node runs. */
const COOLDOWN_MS = 1000;

export interface FullSyncLimiterOptions {
  readonly clock: Clock;
  /** Sends the session its complete assignments. */
  readonly send: (session: Session) => void;
}

interface FullSyncState {
  /** The ID of the agent's latest request. */
  requestId: number;
  /** Whether that request arrived during the cooldown and is waiting for a response. */
  isPending: boolean;
  cancelCooldown: Cancel | undefined;
}

/** Deduplicates and rate-limits agents' requests for their complete assignments. */
export class FullSyncLimiter {
  readonly #options: FullSyncLimiterOptions;
  /** Contains only sessions that have requested a full sync. */
  readonly #states = new Map<Session, FullSyncState>();

  constructor(options: FullSyncLimiterOptions) {
    this.#options = options;
  }

  /** Responds immediately, or once for all requests that arrive during the cooldown. Ignores repeated IDs. */
  onRequest(session: Session, requestId: number): void {
    const state = this.#states.get(session) ?? { requestId: 0, isPending: false, cancelCooldown: undefined };
    if (requestId <= state.requestId) return;
    state.requestId = requestId;
    this.#states.set(session, state);
    if (state.cancelCooldown === undefined) this.#send(session, state);
    else state.isPending = true;
  }

  forget(session: Session): void {
    this.#states.get(session)?.cancelCooldown?.();
    this.#states.delete(session);
  }

  clear(): void {
    for (const { cancelCooldown } of this.#states.values()) cancelCooldown?.();
    this.#states.clear();
  }

  #send(session: Session, state: FullSyncState): void {
    state.isPending = false;
    state.cancelCooldown = this.#options.clock.after(COOLDOWN_MS, () => {
      state.cancelCooldown = undefined;
      if (state.isPending) this.#send(session, state);
    });
    this.#options.send(session);
  }
}
