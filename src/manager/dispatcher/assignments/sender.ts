import { type Clock, messageOf } from '../../../base/index.ts';
import type { TaskId } from '../../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../../replication/index.ts';
import type { Fence } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';
import { CompleteAnswers } from './full-sync-limiter.ts';

/** Sessions that are sent increments between two turns of the event loop: 100 µs each, with what leaves the connection. */
const SESSIONS_PER_TURN = 32;

export interface AssignmentSenderOptions {
  readonly view: View;
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly fence: () => Fence;
  readonly log: ManagerLog;
  /** What the session's node should run can't be sent: it must not go on as if it had been. */
  readonly onFailed: (session: Session, reason: string) => void;
}

/** Sends sessions what changed. All entries that are applied in one turn make one increment. */
export class AssignmentSender {
  readonly #options: AssignmentSenderOptions;
  readonly #dirty = new Set<Session>();
  readonly #heldBack = new WeakSet<Session>();
  readonly #answers: CompleteAnswers;
  #isFlushing = false;

  constructor(options: AssignmentSenderOptions) {
    this.#options = options;
    this.#answers = new CompleteAnswers({ ...options, send: (session) => this.sendComplete(session) });
  }

  noteTask(session: Session, taskId: TaskId): void {
    session.noteTask(taskId);
    this.#dirty.add(session);
  }

  noteFact(session: Session, key: string, isOver = false): void {
    session.noteFact(key, this.#options.view.index, isOver);
    this.#dirty.add(session);
  }

  noteTemplate(session: Session, key: string): void {
    if (session.noteTemplate(key)) this.#dirty.add(session);
  }

  /** After the notes of a commit. */
  flushSoon(): void {
    if (this.#dirty.size === 0 || this.#isFlushing) return;
    this.#isFlushing = true;
    // In a later microtask: all entries that are applied in this turn make one increment.
    Promise.resolve().then(() => this.#flush());
  }

  /** Everything that the session's node should run. */
  sendComplete(session: Session): void {
    this.#guard(session, () => session.sendComplete(this.#options.view, this.#options.fence()));
    this.#goOn(session);
  }

  /** The session's agent asks for everything. */
  answer(session: Session, request: number): void {
    this.#answers.answer(session, request);
  }

  forget(session: Session): void {
    this.#answers.forget(session);
    this.#dirty.delete(session);
  }

  clear(): void {
    this.#answers.clear();
    this.#dirty.clear();
  }

  async #flush(): Promise<void> {
    const { view, nextTurn, fence } = this.#options;
    let sent = 0;
    for (const session of this.#dirty) {
      this.#dirty.delete(session);
      if (this.#isHeldBack(session)) continue;
      this.#guard(session, () => session.sendChanges(view, fence()));
      const isLarge = session.isDue;
      // The rest of it comes after all others had their turn.
      if (isLarge) this.#dirty.add(session);
      if (++sent % SESSIONS_PER_TURN === 0 || isLarge) await nextTurn();
    }
    this.#isFlushing = false;
  }

  /** Parts go as fast as the link takes them: the configs of a node can be more than may wait for it, and heartbeats are answered behind them. */
  #isHeldBack(session: Session): boolean {
    if (this.#heldBack.has(session)) return true;
    const backlog = session.backlog();
    if (backlog === undefined) return false;
    this.#heldBack.add(session);
    backlog.then(() => {
      this.#heldBack.delete(session);
      this.#goOn(session);
    });
    return true;
  }

  #goOn(session: Session): void {
    if (!session.isDue) return;
    this.#dirty.add(session);
    this.flushSoon();
  }

  /** What can't be sent must not be forgotten silently: the agent gets all anew, or at least an end. */
  #guard(session: Session, send: () => void): void {
    try {
      send();
    } catch (error) {
      this.#options.log.error({ nodeId: session.nodeId, error: messageOf(error) }, 'assignments not sent');
      this.#options.onFailed(session, `the assignments of this node can't be sent: ${messageOf(error)}`);
    }
  }
}
