/** Keeps the leader's checks and prunes from overlapping with its other uses of the repository. */
import { hostname } from 'node:os';
import { assert, type Clock, sleep } from '../../base/index.ts';
import {
  activeOperations,
  isLockAbandoned,
  maintainerRelease,
  maintainerUpdate,
  type RepositoryAccess,
  repositoryAccess,
} from '../../control/index.ts';
import { isReadingSnapshots, type NodeId } from '../../model/index.ts';
import { failed } from '../errors.ts';
import type { ManagerPort } from '../manager-port.ts';
import type { Restic } from './restic.ts';

const IDLE_POLL_MS = 1_000;

export interface RepositoryLockOptions {
  readonly clock: Clock;
  readonly manager: () => ManagerPort;
  readonly selfId: () => NodeId | undefined;
  readonly restic: Pick<Restic, 'requireUnlocked'>;
}

export class RepositoryLock {
  readonly #options: RepositoryLockOptions;
  readonly #running = { long: new Set<Promise<unknown>>(), brief: new Set<Promise<unknown>>() };
  /** Set while maintenance is running, and resolves when it has finished. It never rejects. */
  #maintenance: Promise<unknown> | undefined;

  constructor(options: RepositoryLockOptions) {
    this.#options = options;
  }

  /** Runs a backup as soon as no maintenance is running. Waiting maintenance does not delay it, because a backup can take hours. */
  shared<T>(work: () => Promise<T>): Promise<T> {
    return this.#run(this.#running.long, work);
  }

  /** Like `shared`, but it lets waiting maintenance go first. Many short backups could otherwise overlap forever. */
  briefly<T>(work: () => Promise<T>): Promise<T> {
    return this.#run(this.#running.brief, work);
  }

  async #run<T>(running: Set<Promise<unknown>>, work: () => Promise<T>): Promise<T> {
    while (this.#maintenance !== undefined) await this.#maintenance;
    const result = work();
    running.add(result);
    return await result.finally(() => running.delete(result));
  }

  /** Waits until no backup or restore uses the repository, and keeps backups from starting while `run` is running. */
  async exclusive<T>(signal: AbortSignal, run: (access: RepositoryAccess) => Promise<T>): Promise<T> {
    const { clock, manager } = this.#options;
    const isBusy = () =>
      this.#running.long.size > 0 ||
      this.#maintenance !== undefined ||
      activeOperations(manager().view()).some(isReadingSnapshots);
    while (!signal.aborted && isBusy()) await sleep(clock, IDLE_POLL_MS, signal);
    signal.throwIfAborted();
    const access = repositoryAccess(manager().view());
    const lockAndRun = async () => {
      await Promise.allSettled(this.#running.brief);
      await this.requireUnlocked(access, signal);
      await this.#becomeMaintainer(signal);
      const result = await run(access);
      // After a failure, the repository may still have the lock, so the store keeps naming its holder.
      await manager().update(maintainerRelease, signal);
      return result;
    };
    const work = lockAndRun();
    this.#maintenance = Promise.allSettled([work]).then(() => {
      this.#maintenance = undefined;
    });
    return await work;
  }

  /** Removes an exclusive lock that a former leader has left. Throws `restic-locked` if there is any other. */
  requireUnlocked(access: RepositoryAccess, signal: AbortSignal): Promise<void> {
    const { manager, restic } = this.#options;
    return restic.requireUnlocked(access, (holder) => isLockAbandoned(manager().view(), holder), signal);
  }

  /** Records this manager as the holder of the exclusive lock, so that the next leader can remove it after a crash. */
  async #becomeMaintainer(signal: AbortSignal): Promise<void> {
    const { manager, selfId } = this.#options;
    const nodeId = selfId();
    assert(nodeId !== undefined, 'the leader is a node of the cluster');
    const outcome = await manager().update((view) => maintainerUpdate(view, nodeId, hostname()), signal);
    if (!outcome.applied) throw failed('the settings of the backup repository have changed; try again');
  }
}
