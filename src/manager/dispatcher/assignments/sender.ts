import { type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import type { EndpointRecord, TaskId } from '../../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../../replication/index.ts';
import type { Fence } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { RecordSet, Session } from '../sessions/session.ts';
import { FullSyncLimiter } from './full-sync-limiter.ts';

/**
 * The number of sessions updated per event loop turn. Each takes about 100 µs, including the write. The number grows with
 * the time that other work took since the previous turn. With a fixed number, a broadcast of a busy manager would take
 * many seconds, and every endpoint drain waits for it.
 */
const MIN_SESSIONS_PER_TURN = 32;
const MAX_SESSIONS_PER_TURN = 512;
const SESSIONS_PER_MS_OF_OTHER_WORK = 3;
/** A full chunk of a large transfer takes as long as the usual updates of this many sessions. */
const SESSIONS_PER_FULL_CHUNK = 100;
/** This many endpoint records take as long as the usual update of one session. */
const RECORDS_PER_SESSION = 50;

/**
 * After a broadcast of endpoint records, the next one waits this many milliseconds for each message that was sent.
 * Without the pause, a rolling update would keep a manager busy with tiny messages and their acknowledgments.
 */
const BROADCAST_PAUSE_MS_PER_MESSAGE = 2;
/** The longest usual pause, in milliseconds. It adds to the duration of an endpoint drain. */
const MAX_BROADCAST_PAUSE_MS = 4_000;
/**
 * Once this many broadcasts have followed each other without a break, the pause is longer. A message and its
 * acknowledgment cost about 0.3 ms, so a long rollout would otherwise spend a seventh of a core on them.
 */
const SUSTAINED_BROADCASTS = 4;
const SUSTAINED_PAUSE_MS_PER_MESSAGE = 6;
/** While the managers keep up, this reason alone never extends a pause beyond this many milliseconds. */
const MAX_SUSTAINED_PAUSE_MS = 2_000;
/**
 * While they are behind, that limit grows by their extra timeout, up to this many milliseconds. A broadcast costs the same
 * however few tasks a slowed rollout replaces, so only a longer pause relieves a manager with thousands of sessions.
 */
const MAX_OVERLOADED_PAUSE_MS = 8_000;
/** A manager with at most this many sessions does not pause. */
const MAX_UNPACED_SESSIONS = 32;

export interface AssignmentSenderOptions {
  readonly view: View;
  readonly sessions: { readonly size: number };
  readonly load: { readonly extraTimeoutMs: number };
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly fence: () => Fence;
  readonly log: ManagerLog;
  /** Returns the endpoint records for a session's complete set. */
  readonly recordsFor: (session: Session) => RecordSet;
  /** Called when a session's assignments cannot be sent. The session must not continue as if they had been. */
  readonly onFailed: (session: Session, reason: string) => void;
}

/**
 * Sends assignment changes to sessions. All entries applied in one event loop turn form one incremental update.
 *
 * A change to a node's own tasks is sent immediately. A change to an endpoint can affect every node, so those changes are
 * sent in broadcasts, which are spaced out in a large cluster.
 */
export class AssignmentSender {
  readonly #options: AssignmentSenderOptions;
  readonly #dirty = new Set<Session>();
  /** The sessions that the next broadcast updates. */
  readonly #stale = new Set<Session>();
  readonly #blocked = new WeakSet<Session>();
  readonly #fullSyncLimiter: FullSyncLimiter;
  #isFlushing = false;
  #isBroadcasting = false;
  #cancelPause: Cancel | undefined;
  /** The number of consecutive pauses at whose end another broadcast was due. */
  #busyPauses = 0;

  constructor(options: AssignmentSenderOptions) {
    this.#options = options;
    this.#fullSyncLimiter = new FullSyncLimiter({ ...options, send: (session) => this.sendComplete(session) });
  }

  markTask(session: Session, taskId: TaskId): void {
    session.markTaskDirty(taskId);
    this.#dirty.add(session);
  }

  /** Marks a record for the next broadcast. `record` is `undefined` if the node should delete it. */
  markRecord(session: Session, key: string, record: EndpointRecord | undefined): void {
    session.markRecordDirty(key, record, this.#options.view.index);
    this.#stale.add(session);
  }

  /** Sends a session's records with the next flush, without waiting for a broadcast. */
  expedite(session: Session): void {
    this.#dirty.add(session);
  }

  markTemplate(session: Session, key: string): void {
    if (session.markTemplateDirty(key)) this.#dirty.add(session);
  }

  /** Schedules a flush. Call it after marking all changes of a commit. */
  flushSoon(): void {
    this.#broadcastSoon();
    if (this.#dirty.size === 0 || this.#isFlushing) return;
    this.#isFlushing = true;
    // Defer to a microtask, so that all entries applied in this turn form one update.
    void Promise.resolve().then(() => this.#flush());
  }

  /** Sends the session its complete assignments. */
  sendComplete(session: Session): void {
    const { view, fence, recordsFor } = this.#options;
    this.#guard(session, () => session.sendComplete(view, fence(), recordsFor(session)));
    this.#scheduleIfPending(session);
  }

  /** Handles an agent's request for its complete assignments. */
  onFullSyncRequest(session: Session, requestId: number): void {
    this.#fullSyncLimiter.onRequest(session, requestId);
  }

  forget(session: Session): void {
    this.#fullSyncLimiter.forget(session);
    this.#dirty.delete(session);
    this.#stale.delete(session);
  }

  clear(): void {
    this.#fullSyncLimiter.clear();
    this.#dirty.clear();
    this.#stale.clear();
    this.#busyPauses = 0;
    this.#cancelPause?.();
    this.#cancelPause = undefined;
  }

  #broadcastSoon(): void {
    if (this.#stale.size === 0 || this.#isBroadcasting || this.#cancelPause !== undefined) return;
    this.#isBroadcasting = true;
    void Promise.resolve().then(() => this.#broadcast());
  }

  async #broadcast(): Promise<void> {
    const { clock } = this.#options;
    let sent = 0;
    let allowance = MIN_SESSIONS_PER_TURN;
    for (const session of [...this.#stale]) {
      if (!this.#stale.delete(session) || !session.hasPendingChanges || this.#isBlocked(session)) continue;
      allowance -= this.#sendChanges(session);
      this.#scheduleIfPending(session);
      sent++;
      if (allowance <= 0) allowance = await this.#nextAllowance();
    }
    // The pending changes went out with the nodes' own tasks, so no pause follows.
    if (sent === 0) this.#busyPauses = 0;
    const pauseMs = this.#pauseAfter(sent);
    if (pauseMs > 0)
      this.#cancelPause = clock.after(pauseMs, () => {
        this.#cancelPause = undefined;
        this.#busyPauses = this.#stale.size === 0 ? 0 : this.#busyPauses + 1;
        this.#broadcastSoon();
      });
    this.#isBroadcasting = false;
    this.#broadcastSoon();
  }

  /** Returns the pause after a broadcast of this many messages, in whole milliseconds. */
  #pauseAfter(messages: number): number {
    const { sessions, load } = this.#options;
    if (sessions.size <= MAX_UNPACED_SESSIONS) return 0;
    const usualMs = Math.min(MAX_BROADCAST_PAUSE_MS, BROADCAST_PAUSE_MS_PER_MESSAGE * messages);
    if (this.#busyPauses < SUSTAINED_BROADCASTS) return usualMs;
    const limitMs = Math.min(MAX_OVERLOADED_PAUSE_MS, MAX_SUSTAINED_PAUSE_MS + Math.ceil(load.extraTimeoutMs));
    return Math.max(usualMs, Math.min(limitMs, SUSTAINED_PAUSE_MS_PER_MESSAGE * messages));
  }

  async #flush(): Promise<void> {
    let allowance = MIN_SESSIONS_PER_TURN;
    for (const session of this.#dirty) {
      this.#dirty.delete(session);
      if (this.#isBlocked(session)) continue;
      allowance -= this.#sendChanges(session);
      // Requeue the session, so that its remaining chunks are sent after all other sessions.
      if (session.hasPendingChanges) this.#dirty.add(session);
      if (allowance <= 0) allowance = await this.#nextAllowance();
    }
    this.#isFlushing = false;
  }

  /** Sends a session's next message, and returns its cost as a number of usual updates. */
  #sendChanges(session: Session): number {
    const { view, fence, sessions } = this.#options;
    const records = session.dirtyRecordCount;
    session.broadcastPauseMs = this.#pauseAfter(sessions.size);
    this.#guard(session, () => session.sendChanges(view, fence()));
    const wasFullChunk = session.hasPendingChanges;
    return wasFullChunk ? SESSIONS_PER_FULL_CHUNK : 1 + Math.floor(records / RECORDS_PER_SESSION);
  }

  /** Yields to the event loop, and returns the number of sessions that may be updated before the next yield. */
  async #nextAllowance(): Promise<number> {
    const { clock, nextTurn } = this.#options;
    const yieldedAt = clock.now();
    await nextTurn();
    const earned = Math.floor((clock.now() - yieldedAt) * SESSIONS_PER_MS_OF_OTHER_WORK);
    return Math.min(MAX_SESSIONS_PER_TURN, Math.max(MIN_SESSIONS_PER_TURN, earned));
  }

  /**
   * Applies backpressure from the connection. A node's configs can exceed the send buffer limit, and heartbeat
   * acknowledgments would be queued behind them.
   */
  #isBlocked(session: Session): boolean {
    if (this.#blocked.has(session)) return true;
    const backlog = session.backlog();
    if (backlog === undefined) return false;
    this.#blocked.add(session);
    void backlog.then(() => {
      this.#blocked.delete(session);
      this.#scheduleIfPending(session);
    });
    return true;
  }

  #scheduleIfPending(session: Session): void {
    if (!session.hasPendingChanges) return;
    this.#dirty.add(session);
    this.flushSoon();
  }

  /**
   * Reports a send failure through `onFailed`, so that the agent either resynchronizes or sees its session end. A
   * failure must never be dropped silently.
   */
  #guard(session: Session, send: () => void): void {
    try {
      send();
    } catch (error) {
      this.#options.log.error({ nodeId: session.nodeId, error: messageOf(error) }, 'failed to send assignments');
      this.#options.onFailed(session, `failed to send assignments to this node: ${messageOf(error)}`);
    }
  }
}
