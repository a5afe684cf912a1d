import type { RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { managerError } from '../../errors.ts';
import type { SessionSource } from '../logs/task-logs.ts';
import type { Session } from './session.ts';

/** The open sessions, by node, and who waits for the next one of a node. */
export class SessionTable implements SessionSource {
  readonly #sessions = new Map<NodeId, Session>();
  readonly #waiting = new Map<NodeId, Set<PromiseWithResolvers<Session>>>();

  get size(): number {
    return this.#sessions.size;
  }

  get(nodeId: NodeId): Session | undefined {
    return this.#sessions.get(nodeId);
  }

  has(nodeId: NodeId | undefined): boolean {
    return nodeId !== undefined && this.#sessions.has(nodeId);
  }

  keys(): Iterable<NodeId> {
    return this.#sessions.keys();
  }

  values(): Iterable<Session> {
    return this.#sessions.values();
  }

  /** In place of the one before. */
  set(session: Session): void {
    this.#sessions.set(session.nodeId, session);
    for (const waiter of this.#waitersOf(session.nodeId)) waiter.resolve(session);
  }

  /** The node keeps its time to open the next. */
  delete(nodeId: NodeId): void {
    this.#sessions.delete(nodeId);
  }

  /** The node is down or removed: nobody waits for it any more. */
  giveUp(nodeId: NodeId): void {
    for (const waiter of this.#waitersOf(nodeId)) waiter.reject(unavailable(nodeId));
  }

  clear(): void {
    this.#sessions.clear();
    for (const nodeId of this.#waiting.keys()) this.giveUp(nodeId);
  }

  now(nodeId: NodeId): Session {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) throw unavailable(nodeId);
    return session;
  }

  async next(nodeId: NodeId, signal: AbortSignal): Promise<Session> {
    const open = this.#sessions.get(nodeId);
    if (open !== undefined && !open.isEnded) return open;
    const waiter = Promise.withResolvers<Session>();
    const waiters = this.#waiting.get(nodeId) ?? new Set();
    this.#waiting.set(nodeId, waiters.add(waiter));
    const abort = (): void => waiter.reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    try {
      return await waiter.promise;
    } finally {
      signal.removeEventListener('abort', abort);
      waiters.delete(waiter);
      if (waiters.size === 0 && this.#waiting.get(nodeId) === waiters) this.#waiting.delete(nodeId);
    }
  }

  #waitersOf(nodeId: NodeId): Iterable<PromiseWithResolvers<Session>> {
    const waiters = this.#waiting.get(nodeId) ?? new Set();
    this.#waiting.delete(nodeId);
    return waiters;
  }
}

function unavailable(nodeId: NodeId): RucheError {
  return managerError('node-logs-unavailable', { nodeId });
}
