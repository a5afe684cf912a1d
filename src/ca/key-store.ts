import { type Random, Semaphore } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import type { Lock, NodeKeys, StoredIdentity } from './key-file.ts';

/** The key rotation methods that the key store needs from a manager's encrypted Raft log. */
export interface RekeyableLog {
  rotateKey(dataKey: Uint8Array): Promise<void>;
  needsOlderKeys(): Promise<boolean>;
}

export interface KeyStoreOptions {
  /** The keys from `readKeyFile`, which the log was opened with. */
  readonly keys: NodeKeys;
  /** Replaces the key file atomically and durably, as `writeKeyFile` does. */
  readonly save: (keys: NodeKeys) => Promise<void>;
  /** Absent on a worker. See `useLog`. */
  readonly log?: RekeyableLog;
  readonly random: Random;
}

/**
 * The only writer of a running node's key file. It serializes changes to the certificate, the lock and the data keys,
 * so that none overwrites another.
 *
 * A new key is saved before the Raft log uses it, and an old key is removed only when no log file needs it. The key
 * file can therefore always open the log after a crash.
 */
export class KeyStore {
  readonly #options: KeyStoreOptions;
  #keys: NodeKeys;
  #log: RekeyableLog | undefined;
  readonly #mutex = new Semaphore(1);

  constructor(options: KeyStoreOptions) {
    this.#options = options;
    this.#keys = options.keys;
    this.#log = options.log;
  }

  /** The keys that are currently saved in the file. */
  get keys(): NodeKeys {
    return this.#keys;
  }

  /** Sets the Raft log when the node becomes a manager. The log must have been opened with the saved keys. */
  useLog(log: RekeyableLog): void {
    this.#log = log;
  }

  /** Saves a new certificate and its key. The certificate may be used once this resolves. */
  renewIdentity(identity: StoredIdentity): Promise<void> {
    return this.#mutex.run(() => this.#write({ ...this.#keys, identity }));
  }

  /**
   * Locks or unlocks the file to match the cluster's setting (see `desiredLock`). Call it at startup, after replaying
   * the Raft log, and whenever the cluster object changes.
   *
   * If `keys.olderDataKeys` is set afterward, the caller should write a snapshot soon and then call `onSnapshot`.
   */
  applyLock(lock: Lock): Promise<void> {
    return this.#mutex.run(async () => {
      const { random } = this.#options;
      const { dataKey } = this.#keys;
      const desired = relock(this.#keys, lock, () => random.bytes(dataKey.length));
      if (desired === this.#keys) return;
      await this.#write(desired);
      if (desired.dataKey !== dataKey) await this.#log?.rotateKey(desired.dataKey);
    });
  }

  /**
   * Removes the lock after a demotion, because workers start without an unlock key. The data keys are discarded too,
   * since they could decrypt a leftover copy of the Raft log.
   */
  unlock(): Promise<void> {
    return this.#mutex.run(async () => {
      const { lock, ...keys } = withoutOlderKeys(this.#keys);
      if (lock !== undefined) await this.#write({ ...keys, dataKey: this.#options.random.bytes(keys.dataKey.length) });
    });
  }

  /** Discards the older data keys if the Raft log no longer needs them. Call it after each snapshot. */
  onSnapshot(): Promise<void> {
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

/** Returns the lock that the cluster requires on manager key files. */
export function desiredLock({ Version, Internal: { UnlockKey } }: Pick<Cluster, 'Version' | 'Internal'>): Lock {
  return { version: Version.Index, ...(UnlockKey !== undefined && { unlockKey: UnlockKey }) };
}

/**
 * Returns a manager's keys with the lock `desired` applied, or the same object if nothing changes.
 *
 * If the file was unencrypted until now, its keys count as exposed. It gets a new data key to re-encrypt the Raft log
 * with, and the node needs a new certificate.
 */
export function relock(keys: NodeKeys, desired: Lock, newDataKey: () => Uint8Array): NodeKeys {
  const { lock, identity } = keys;
  // A manager sees outdated settings while it replays its Raft log.
  if (lock !== undefined && desired.version <= lock.version) return keys;
  if (lock?.unlockKey === desired.unlockKey) return keys;
  if (lock?.unlockKey !== undefined || desired.unlockKey === undefined) return { ...keys, lock: desired };
  return {
    ...keys,
    lock: desired,
    dataKey: newDataKey(),
    olderDataKeys: [keys.dataKey, ...(keys.olderDataKeys ?? [])],
    ...(identity && { identity: { ...identity, isExposed: true } }),
  };
}

/** Returns the keys without the older data keys. */
export function withoutOlderKeys({ olderDataKeys: _older, ...keys }: NodeKeys): NodeKeys {
  return keys;
}
