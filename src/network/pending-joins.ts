import type { NetworkId, TaskId } from '../model/index.ts';
import type { DesiredNetwork, DesiredNetworks } from './plan/desired-state.ts';
import { isEncrypted } from './plan/wireguard.ts';

/** A task that cannot start until it is attached to its networks. */
export interface PendingJoin {
  readonly taskId: TaskId;
  readonly networks: readonly NetworkId[];
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Tracks the tasks that are waiting to be attached to their networks. */
export class PendingJoins {
  #waiting: readonly PendingJoin[] = [];

  /** A snapshot of the pending joins. Later changes do not affect it. */
  get all(): readonly PendingJoin[] {
    return this.#waiting;
  }

  /**
   * Resolves when the task is attached to the networks, or after the next pass if `networks` is empty. Rejects if the
   * setup fails or `signal` aborts.
   */
  async add(taskId: TaskId, networks: readonly NetworkId[], signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const task = { taskId, networks, resolve, reject };
    const onAbort = () => this.reject([task], signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#waiting = [...this.#waiting, task];
    try {
      await promise;
    } finally {
      signal?.removeEventListener('abort', onAbort);
    }
  }

  /** Removes and returns the joins among `tasks` that the applied state satisfies. The caller must resolve them. */
  takeJoined(tasks: readonly PendingJoin[], applied: DesiredNetworks): readonly PendingJoin[] {
    const joined = tasks.filter((task) => isJoined(task, applied));
    this.#remove(joined);
    return joined;
  }

  reject(tasks: readonly PendingJoin[], reason: unknown): void {
    this.#remove(tasks);
    for (const { reject } of tasks) reject(reason);
  }

  rejectWhere(predicate: (task: PendingJoin) => boolean, reason: unknown): void {
    this.reject(this.#waiting.filter(predicate), reason);
  }

  #remove(tasks: readonly PendingJoin[]): void {
    const removed = new Set(tasks);
    this.#waiting = this.#waiting.filter((task) => !removed.has(task));
  }
}

/**
 * Whether the state includes the task in all its networks, a node address in each of them, and a tunnel for those that
 * are encrypted. A node-local network only has to be listed.
 */
function isJoined({ taskId, networks }: PendingJoin, applied: DesiredNetworks): boolean {
  const isReady = (network: DesiredNetwork) =>
    network.nodeAddresses.length > 0 && (!isEncrypted(network) || (applied.tunnels ?? []).length > 0);
  return networks.every(
    (id) =>
      applied.nodeLocalNetworks?.includes(id) === true ||
      applied.networks.some(
        (network) => network.id === id && isReady(network) && network.tasks.some((task) => task.id === taskId),
      ),
  );
}
