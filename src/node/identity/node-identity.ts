import { assert, type Random, Semaphore } from '../../base/index.ts';
import {
  type CertificateFacts,
  caError,
  certificateFacts,
  KeyKeeper,
  type Lock,
  type NodeKeys,
  type Resealable,
  readKeyFile,
  type StoredIdentity,
  shownTrust,
  writeKeyFile,
} from '../../ca/index.ts';
import type { Cluster } from '../../model/index.ts';
import type { Credentials } from './peers.ts';

/** What this node shows others and whom it trusts: durable in its key file before it is used. */
export class NodeIdentity implements Credentials {
  readonly #keeper: KeyKeeper;
  #listener: (isRenewed: boolean) => void = () => undefined;
  #stored: StoredIdentity;
  #facts: CertificateFacts;
  /** Unknown where a manager of an earlier version has its roots in its log alone. */
  #tlsInfo: Cluster['TLSInfo'] | undefined;
  readonly #mutex = new Semaphore(1);

  private constructor(keeper: KeyKeeper, stored: StoredIdentity) {
    this.#keeper = keeper;
    this.#stored = stored;
    this.#facts = factsOf(stored);
  }

  /** Of a node that is a member: it has a certificate. Rejects with `swarm-locked` where the file needs an unlock key. */
  static async open(file: string, random: Random, unlockKey?: string): Promise<NodeIdentity> {
    const keys = await readKeyFile(file, unlockKey);
    if (keys?.identity === undefined) {
      const reason = keys === undefined ? 'it is missing' : 'it has no certificate';
      throw caError('key-file-unreadable', { file, reason });
    }
    const keeper = new KeyKeeper({ keys, random, save: (changed) => writeKeyFile(file, changed) });
    const identity = new NodeIdentity(keeper, keys.identity);
    identity.#use(keys.identity);
    return identity;
  }

  get keys(): NodeKeys {
    return this.#keeper.keys;
  }

  get facts(): CertificateFacts {
    return this.#facts;
  }

  /** What its description says of it. */
  get tlsInfo(): Cluster['TLSInfo'] | undefined {
    return this.#tlsInfo;
  }

  identity(): StoredIdentity {
    return this.#stored;
  }

  roots(): readonly string[] {
    return this.#stored.rootCertificates ?? [];
  }

  /** Called after each change, of the certificate or of the roots alone. */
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

  /** The log of this node as a manager, which is sealed anew when its key changes. */
  useLog(log: Resealable): void {
    this.#keeper.useLog(log);
  }

  /** Locks what only this node may know as its cluster wants. A key that stood there in clear shows as exposed from then on. */
  lock(lock: Lock): Promise<void> {
    return this.#mutex.run(async () => {
      const before = this.#stored;
      try {
        await this.#keeper.follow(lock);
      } finally {
        this.#stored = this.#keeper.keys.identity ?? before;
      }
      if (this.#stored !== before) this.#listener(false);
    });
  }

  /** For a worker, which starts without an unlock key. */
  unlock(): Promise<void> {
    return this.#keeper.unlock();
  }

  /** After each snapshot of the log. */
  noteSnapshot(): Promise<void> {
    return this.#keeper.noteSnapshot();
  }

  #change(next: (stored: StoredIdentity) => StoredIdentity): Promise<void> {
    return this.#mutex.run(async () => {
      const before = this.#stored;
      const changed = next(before);
      if (changed === before) return;
      await this.#keeper.renewIdentity(changed);
      this.#use(changed);
      this.#listener(changed.certificate !== before.certificate);
    });
  }

  #use(stored: StoredIdentity): void {
    const { certificate, rootCertificates = [] } = stored;
    this.#tlsInfo = rootCertificates.length === 0 ? undefined : shownTrust(certificate, rootCertificates);
    this.#stored = stored;
    this.#facts = factsOf(stored);
  }
}

function factsOf({ certificate }: StoredIdentity): CertificateFacts {
  const facts = certificateFacts(certificate);
  assert(facts !== undefined, 'a node has the certificate of a node');
  return facts;
}
