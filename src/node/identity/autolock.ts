import { type Cancel, type Clock, type Log, messageOf } from '../../base/index.ts';
import { desiredLock, type Lock } from '../../ca/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { Cluster } from '../../model/index.ts';
import type { NodeIdentity } from './node-identity.ts';

/** The delay before a failed key file write is retried, for example after the disk was full. */
const RETRY_MS = 5_000;

export interface AutolockReconcilerOptions {
  readonly identity: Pick<NodeIdentity, 'lock'>;
  readonly manager: Pick<Manager, 'view' | 'watch'>;
  readonly clock: Clock;
  readonly log: Log;
}

/** Keeps a manager's key file locked or unlocked according to the cluster's autolock setting. */
export class AutolockReconciler {
  readonly #options: AutolockReconcilerOptions;
  readonly #unwatch: Cancel;
  #cancelRetry: Cancel = () => undefined;
  #lastCluster: Cluster | undefined;
  #pending: Promise<void> = Promise.resolve();

  constructor(options: AutolockReconcilerOptions) {
    this.#options = options;
    this.#unwatch = options.manager.watch(() => this.#reconcile());
    this.#reconcile();
  }

  /** Stops watching the cluster and waits for the pending key file update. */
  async stop(): Promise<void> {
    this.#unwatch();
    this.#cancelRetry();
    await this.#pending;
    this.#cancelRetry();
  }

  #reconcile(): void {
    const cluster = this.#options.manager.view().cluster();
    if (cluster === undefined || cluster === this.#lastCluster) return;
    this.#lastCluster = cluster;
    this.#pending = this.#pending.then(() => this.#apply(desiredLock(cluster)));
  }

  async #apply(lock: Lock): Promise<void> {
    const { identity, clock, log } = this.#options;
    try {
      await identity.lock(lock);
    } catch (error) {
      log.error({ error: messageOf(error) }, 'failed to apply the autolock setting to the key file');
      this.#cancelRetry();
      this.#cancelRetry = clock.after(RETRY_MS, () => {
        this.#lastCluster = undefined;
        this.#reconcile();
      });
    }
  }
}
