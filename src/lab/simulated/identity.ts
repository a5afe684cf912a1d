import { assert } from '../../base/index.ts';
import { type CertificateInfo, nodeTlsInfo, parseNodeCertificate, type StoredIdentity } from '../../ca/index.ts';
import type { Cluster } from '../../model/index.ts';

/** The certificate and trusted roots of a simulated worker. */
export class SimulatedIdentity {
  readonly #onChange: (isRenewed: boolean) => void;
  #stored: StoredIdentity;
  certificateInfo: CertificateInfo;
  tlsInfo: Cluster['TLSInfo'];

  /** @param onChange Called after each change. `isRenewed` is true if the certificate changed. */
  constructor(stored: StoredIdentity, onChange: (isRenewed: boolean) => void) {
    this.#onChange = onChange;
    this.#stored = stored;
    this.certificateInfo = certificateInfoOf(stored);
    this.tlsInfo = nodeTlsInfo(stored.certificate, this.roots());
  }

  identity(): StoredIdentity {
    return this.#stored;
  }

  roots(): readonly string[] {
    return this.#stored.rootCertificates ?? [];
  }

  trust(rootCertificates: readonly string[]): void {
    if (rootCertificates.length === 0 || rootCertificates.join('') === this.roots().join('')) return;
    this.#replace({ ...this.#stored, rootCertificates });
    this.#onChange(false);
  }

  async renew(renewed: Omit<StoredIdentity, 'nodeId' | 'isExposed'>): Promise<void> {
    this.#replace({ nodeId: this.#stored.nodeId, ...renewed });
    this.#onChange(true);
  }

  #replace(stored: StoredIdentity): void {
    this.#stored = stored;
    this.certificateInfo = certificateInfoOf(stored);
    this.tlsInfo = nodeTlsInfo(stored.certificate, this.roots());
  }
}

function certificateInfoOf({ certificate }: StoredIdentity): CertificateInfo {
  const info = parseNodeCertificate(certificate);
  assert(info !== undefined, 'a manager must issue a node certificate');
  return info;
}
