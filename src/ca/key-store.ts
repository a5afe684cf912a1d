import { type Random, Semaphore } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import type { Lock, NodeKeys, StoredIdentity } from './key-file.ts';

/** What is asked of a manager's log: `SealedLog` of `wal/` has it. */
export interface Resealable {
  changeKey(dataKey: Uint8Array): Promise<void>;
  needsOlderKeys(): Promise<boolean>;
}

export interface KeyKeeperOptions {
  /** As `readKeyFile` gave them, and as the log was opened with. */
  readonly keys: NodeKeys;
  /** `writeKeyFile`: replaces the file whole and durably. */
  readonly save: (keys: NodeKeys) => Promise<void>;
  /** Absent on a worker; see `useLog`. */
  readonly log?: Resealable;
  readonly random: Random;
}

/**
 * The one writer of a node's key file while it runs: certificates, locks and data keys change at the same time, and none may undo the
 * other. The file is written before the log uses a new key, and an old key leaves it after no file of the log needs it: whenever the node
 * stops, its keys open its log.
 */
export class KeyKeeper {
  readonly #options: KeyKeeperOptions;
  #keys: NodeKeys;
  #log: Resealable | undefined;
  readonly #mutex = new Semaphore(1);

  constructor(options: KeyKeeperOptions) {
    this.#options = options;
    this.#keys = options.keys;
    this.#log = options.log;
  }

  /** As they stand in the file. */
  get keys(): NodeKeys {
    return this.#keys;
  }

  /** The log of a node that manages from now on, opened with the keys that are in the file. */
  useLog(log: Resealable): void {
    this.#log = log;
  }

  /** Keeps a new certificate with its key; it may be used when this resolves. */
  renewIdentity(identity: StoredIdentity): Promise<void> {
    return this.#mutex.run(() => this.#write({ ...this.#keys, identity }));
  }

  /**
   * Locks or unlocks the file as the cluster wants (`lockOf`). To be called at the start, once the log is read to its end, and whenever the
   * cluster changes. If `keys.olderDataKeys` is there afterwards, a snapshot is to be written soon, and `noteSnapshot` called.
   */
  follow(lock: Lock): Promise<void> {
    return this.#mutex.run(async () => {
      const { random } = this.#options;
      const { dataKey } = this.#keys;
      const wanted = relock(this.#keys, lock, () => random.bytes(dataKey.length));
      if (wanted === this.#keys) return;
      await this.#write(wanted);
      if (wanted.dataKey !== dataKey) await this.#log?.changeKey(wanted.dataKey);
    });
  }

  /**
   * For a manager that is a worker from now on, and has no log any more: a worker starts without an unlock key. The keys of the log go
   * with the lock, for they would open a copy of it, or one that was moved away.
   */
  unlock(): Promise<void> {
    return this.#mutex.run(async () => {
      const { lock, ...keys } = withoutOlderKeys(this.#keys);
      if (lock !== undefined) await this.#write({ ...keys, dataKey: this.#options.random.bytes(keys.dataKey.length) });
    });
  }

  /** After each snapshot: forgets the data keys that the log needs no more. */
  noteSnapshot(): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#keys.olderDataKeys === undefined || (await this.#log?.needsOlderKeys())) return;
      await this.#write(withoutOlderKeys(this.#keys));
    });
  }

  async #write(keys: NodeKeys): Promise<void> {
    await this.#options.save(keys);
    this.#keys = keys;
  }
}

/** How this cluster wants its managers' key files locked. */
export function lockOf({ Version, Internal: { UnlockKey } }: Pick<Cluster, 'Version' | 'Internal'>): Lock {
  return { version: Version.Index, ...(UnlockKey !== undefined && { unlockKey: UnlockKey }) };
}

/**
 * The keys of a manager as it has to write them when it has applied `wanted`; the same object when its file is right. A file that was
 * readable until now gets a new data key, with which the log is to be sealed anew, and its node needs a new certificate.
 */
export function relock(keys: NodeKeys, wanted: Lock, newDataKey: () => Uint8Array): NodeKeys {
  const { lock, identity } = keys;
  // While it reads its log a manager sees keys of long ago.
  if (lock !== undefined && wanted.version <= lock.version) return keys;
  if (lock?.unlockKey === wanted.unlockKey) return keys;
  if (lock?.unlockKey !== undefined || wanted.unlockKey === undefined) return { ...keys, lock: wanted };
  return {
    ...keys,
    lock: wanted,
    dataKey: newDataKey(),
    olderDataKeys: [keys.dataKey, ...(keys.olderDataKeys ?? [])],
    ...(identity && { identity: { ...identity, isExposed: true } }),
  };
}

/** The keys once the log needs none but the current one. */
export function withoutOlderKeys({ olderDataKeys: _older, ...keys }: NodeKeys): NodeKeys {
  return keys;
}
