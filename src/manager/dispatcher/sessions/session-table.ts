import type { RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { managerError } from '../../errors.ts';
import type { SessionSource } from '../logs/task-logs.ts';
import type { Session } from './session.ts';

/** Tracks the open session of each node, and the callers that are waiting for a node to reconnect. */
export class SessionTable implements SessionSource {
  readonly #sessions = new Map<NodeId, Session>();
  readonly #waiters = new Map<NodeId, Set<PromiseWithResolvers<Session>>>();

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

  /** Replaces the node's previous session and resolves its waiters. */
  set(session: Session): void {
    this.#sessions.set(session.nodeId, session);
    for (const waiter of this.#takeWaiters(session.nodeId)) waiter.resolve(session);
  }

  /** Removes the node's session. Waiters keep waiting, because the node may still reconnect. */
  delete(nodeId: NodeId): void {
    this.#sessions.delete(nodeId);
  }

  /** Rejects the callers that are waiting for a node. Called when the node is down or removed. */
  rejectWaiters(nodeId: NodeId): void {
    for (const waiter of this.#takeWaiters(nodeId)) waiter.reject(unavailable(nodeId));
  }

  clear(): void {
    this.#sessions.clear();
    for (const nodeId of this.#waiters.keys()) this.rejectWaiters(nodeId);
  }

  current(nodeId: NodeId): Session {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) throw unavailable(nodeId);
    return session;
  }

  async next(nodeId: NodeId, signal: AbortSignal): Promise<Session> {
    const open = this.#sessions.get(nodeId);
    if (open !== undefined && !open.isClosed) return open;
    const waiter = Promise.withResolvers<Session>();
    const waiters = this.#waiters.get(nodeId) ?? new Set();
    this.#waiters.set(nodeId, waiters.add(waiter));
    const abort = (): void => waiter.reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    try {
      return await waiter.promise;
    } finally {
      signal.removeEventListener('abort', abort);
      waiters.delete(waiter);
      if (waiters.size === 0 && this.#waiters.get(nodeId) === waiters) this.#waiters.delete(nodeId);
    }
  }

  #takeWaiters(nodeId: NodeId): Iterable<PromiseWithResolvers<Session>> {
    const waiters = this.#waiters.get(nodeId) ?? new Set();
    this.#waiters.delete(nodeId);
    return waiters;
  }
}

function unavailable(nodeId: NodeId): RucheError {
  return managerError('node-logs-unavailable', { nodeId });
}
