import type { NetworkId, TaskId } from '../model/index.ts';
import type { KnownNetwork, KnownNetworks } from './plan/desired-state.ts';
import { isEncrypted } from './plan/wireguard.ts';

/** A task that can't begin before it is in its networks. */
export interface JoiningTask {
  readonly taskId: TaskId;
  readonly networks: readonly NetworkId[];
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Those who wait until the kernel has them in their networks. */
export class JoiningTasks {
  #waiting: readonly JoiningTask[] = [];

  /** As of now; it does not change. */
  get all(): readonly JoiningTask[] {
    return this.#waiting;
  }

  /** Resolves when the task is in the networks, in all if none are named; rejects when that can't be made, and when `signal` aborts. */
  async add(taskId: TaskId, networks: readonly NetworkId[], signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const task = { taskId, networks, resolve, reject };
    const giveUp = () => this.reject([task], signal?.reason);
    signal?.addEventListener('abort', giveUp, { once: true });
    this.#waiting = [...this.#waiting, task];
    try {
      await promise;
    } finally {
      signal?.removeEventListener('abort', giveUp);
    }
  }

  /** Takes those of `tasks` out who are in their networks by what the kernel holds; whoever takes them resolves them. */
  takeJoined(tasks: readonly JoiningTask[], held: KnownNetworks): readonly JoiningTask[] {
    const joined = tasks.filter((task) => isJoined(task, held));
    this.#remove(joined);
    return joined;
  }

  reject(tasks: readonly JoiningTask[], why: unknown): void {
    this.#remove(tasks);
    for (const { reject } of tasks) reject(why);
  }

  /** Rejects those of whom it is known that they can't be in their networks now. */
  refuse(isRefused: (task: JoiningTask) => boolean, why: unknown): void {
    this.reject(this.#waiting.filter(isRefused), why);
  }

  #remove(tasks: readonly JoiningTask[]): void {
    const gone = new Set(tasks);
    this.#waiting = this.#waiting.filter((task) => !gone.has(task));
  }
}

/**
 * Whether the node knew of the task in all its networks, had an address of its own there, and tunnels where they are encrypted. Of those that it has
 * for itself it needs to know no more than that.
 */
function isJoined({ taskId, networks }: JoiningTask, known: KnownNetworks): boolean {
  const isReady = (network: KnownNetwork) =>
    network.own.length > 0 && (!isEncrypted(network) || (known.tunnels ?? []).length > 0);
  return networks.every(
    (id) =>
      known.ofNode?.includes(id) === true ||
      known.networks.some(
        (network) => network.id === id && isReady(network) && network.tasks.some((task) => task.id === taskId),
      ),
  );
}
