import { assert, type Random, Semaphore } from '../../base/index.ts';
import {
  type CertificateInfo,
  caError,
  KeyStore,
  type Lock,
  type NodeKeys,
  nodeTlsInfo,
  parseNodeCertificate,
  type RekeyableLog,
  readKeyFile,
  type StoredIdentity,
  writeKeyFile,
} from '../../ca/index.ts';
import type { Cluster } from '../../model/index.ts';
import type { Credentials } from './peers.ts';

/** This node's certificate and trusted roots. Every change is persisted in the key file before it takes effect. */
export class NodeIdentity implements Credentials {
  readonly #keyStore: KeyStore;
  #listener: (isRenewed: boolean) => void = () => undefined;
  #stored: StoredIdentity;
  #certificateInfo: CertificateInfo;
  /** Undefined if the key file has no root certificates. */
  #tlsInfo: Cluster['TLSInfo'] | undefined;
  readonly #mutex = new Semaphore(1);

  private constructor(keyStore: KeyStore, stored: StoredIdentity) {
    this.#keyStore = keyStore;
    this.#stored = stored;
    this.#certificateInfo = parseCertificateInfo(stored);
  }

  /**
   * Loads the identity of a swarm member from its key file.
   *
   * @throws {RucheError} `swarm-locked` if the file requires an unlock key.
   */
  static async open(file: string, random: Random, unlockKey?: string): Promise<NodeIdentity> {
    const keys = await readKeyFile(file, unlockKey);
    if (keys?.identity === undefined) {
      const reason = keys === undefined ? 'it is missing' : 'it has no certificate';
      throw caError('key-file-unreadable', { file, reason });
    }
    const keyStore = new KeyStore({ keys, random, save: (changed) => writeKeyFile(file, changed) });
    const identity = new NodeIdentity(keyStore, keys.identity);
    identity.#activate(keys.identity);
    return identity;
  }

  get keys(): NodeKeys {
    return this.#keyStore.keys;
  }

  get certificateInfo(): CertificateInfo {
    return this.#certificateInfo;
  }

  /** The TLS information for the node's description. */
  get tlsInfo(): Cluster['TLSInfo'] | undefined {
    return this.#tlsInfo;
  }

  identity(): StoredIdentity {
    return this.#stored;
  }

  roots(): readonly string[] {
    return this.#stored.rootCertificates ?? [];
  }

  /** Sets the listener for changes. `isRenewed` is true if the certificate changed. */
  onChange(listener: (isRenewed: boolean) => void): void {
    this.#listener = listener;
  }

  trust(rootCertificates: readonly string[]): Promise<void> {
    return this.#change((stored) => {
      const isSame = rootCertificates.join('') === stored.rootCertificates?.join('');
      return isSame || rootCertificates.length === 0 ? stored : { ...stored, rootCertificates };
    });
  }

  renew(renewed: Omit<StoredIdentity, 'nodeId' | 'isExposed'>): Promise<void> {
    return this.#change(({ nodeId }) => ({ nodeId, ...renewed }));
  }

  /** Registers this manager's Raft log, which is re-encrypted when its data key changes. */
  useLog(log: RekeyableLog): void {
    this.#keyStore.useLog(log);
  }

  /** Applies the autolock setting to the key file. Locking marks a key that was stored in plaintext as exposed. */
  lock(lock: Lock): Promise<void> {
    return this.#mutex.run(async () => {
      const before = this.#stored;
      try {
        await this.#keyStore.applyLock(lock);
      } finally {
        this.#stored = this.#keyStore.keys.identity ?? before;
      }
      if (this.#stored !== before) this.#listener(false);
    });
  }

  /** Removes the lock from the key file, because a worker must start without an unlock key. */
  unlock(): Promise<void> {
    return this.#keyStore.unlock();
  }

  /** Must be called after each Raft snapshot. */
  onSnapshot(): Promise<void> {
    return this.#keyStore.onSnapshot();
  }

  #change(next: (stored: StoredIdentity) => StoredIdentity): Promise<void> {
    return this.#mutex.run(async () => {
      const before = this.#stored;
      const changed = next(before);
      if (changed === before) return;
      await this.#keyStore.renewIdentity(changed);
      this.#activate(changed);
      this.#listener(changed.certificate !== before.certificate);
    });
  }

  #activate(stored: StoredIdentity): void {
    const { certificate, rootCertificates = [] } = stored;
    this.#tlsInfo = rootCertificates.length === 0 ? undefined : nodeTlsInfo(certificate, rootCertificates);
    this.#stored = stored;
    this.#certificateInfo = parseCertificateInfo(stored);
  }
}

function parseCertificateInfo({ certificate }: StoredIdentity): CertificateInfo {
  const certificateInfo = parseNodeCertificate(certificate);
  assert(certificateInfo !== undefined, 'the stored certificate must be a node certificate');
  return certificateInfo;
}
