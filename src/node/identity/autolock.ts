import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import { type Lock, lockOf } from '../../ca/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { Cluster } from '../../model/index.ts';
import type { Log } from '../context.ts';
import type { NodeIdentity } from './node-identity.ts';

/** Until a key file that could not be written is tried again, ms: the disk may be full. */
const RETRY_MS = 5_000;

export interface LockFollowerOptions {
  readonly identity: Pick<NodeIdentity, 'lock'>;
  readonly manager: Pick<Manager, 'view' | 'watch'>;
  readonly clock: Clock;
  readonly log: Log;
}

/** Has a manager's key file locked as its cluster wants, from its start on and whenever that changes. */
export class LockFollower {
  readonly #options: LockFollowerOptions;
  readonly #leave: Cancel;
  #cancelRetry: Cancel = () => undefined;
  #seen: Cluster | undefined;
  #last: Promise<void> = Promise.resolve();

  constructor(options: LockFollowerOptions) {
    this.#options = options;
    this.#leave = options.manager.watch(() => this.#look());
    this.#look();
  }

  /** Resolves when the file says what was last wanted. */
  async stop(): Promise<void> {
    this.#leave();
    this.#cancelRetry();
    await this.#last;
    this.#cancelRetry();
  }

  #look(): void {
    const cluster = this.#options.manager.view().cluster();
    if (cluster === undefined || cluster === this.#seen) return;
    this.#seen = cluster;
    this.#last = this.#last.then(() => this.#follow(lockOf(cluster)));
  }

  async #follow(lock: Lock): Promise<void> {
    const { identity, clock, log } = this.#options;
    try {
      await identity.lock(lock);
    } catch (error) {
      log.error({ error: messageOf(error) }, 'key file not locked as the swarm wants');
      this.#cancelRetry();
      this.#cancelRetry = clock.after(RETRY_MS, () => {
        this.#seen = undefined;
        this.#look();
      });
    }
  }
}
