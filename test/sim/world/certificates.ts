import type { Random } from '../../../src/base/index.ts';
import type { CertificateInfo, StoredIdentity } from '../../../src/ca/index.ts';
import type { Manager, NewCertificate } from '../../../src/manager/index.ts';
import { type ClusterId, type NodeId, type NodeRole, newId } from '../../../src/model/index.ts';
import { rpcError } from '../../../src/rpc/index.ts';
import type { Host } from './host.ts';
import type { Seams } from './seams.ts';

/** Simulated certificates do not expire during a run. */
const VALIDITY = { validFrom: 0, validUntil: 2 ** 50 };

/** A certificate without keys or signatures. Its encoding is JSON. */
export interface SimulatedCertificate {
  readonly role: NodeRole;
  readonly fingerprint: string;
}

/** The counterpart of `NodeIdentity`. It stores the certificate on the host. */
export class SimulatedIdentity {
  readonly tlsInfo = undefined;
  /** Makes the certificate renewer replace the certificate. */
  isExposed = false;
  /** The number of further renewals that a `renew` fault has requested. */
  pendingRenewals = 0;
  readonly #host: Host;
  readonly #onRenewed: () => void;

  constructor(host: Host, onRenewed: () => void) {
    this.#host = host;
    this.#onRenewed = onRenewed;
  }

  get certificateInfo(): CertificateInfo {
    const { nodeId, certificate } = this.#host;
    return { nodeId, clusterId: 'cluster' as ClusterId, ...certificate, ...VALIDITY };
  }

  identity(): StoredIdentity {
    return { nodeId: this.#host.nodeId, certificate: '', privateKey: '', ...(this.isExposed && { isExposed: true }) };
  }

  async renew({ certificate }: Pick<StoredIdentity, 'certificate'>): Promise<void> {
    this.#host.certificate = JSON.parse(certificate);
    this.isExposed = false;
    this.#onRenewed();
  }

  /** Does nothing, because autolock is not simulated. */
  unlock(): Promise<void> {
    return Promise.resolve();
  }
}

/** The counterpart of `CertificateIssuer.renew`. It issues a certificate for the node's role and records it in the store. */
export async function issueCertificate(
  manager: Manager,
  nodeId: NodeId,
  random: Random,
  { recordsRenewals }: Seams,
): Promise<NewCertificate> {
  const fingerprint = newId(random);
  const Certificates = [{ Fingerprint: fingerprint, ValidFrom: VALIDITY.validFrom, ValidUntil: VALIDITY.validUntil }];
  for (;;) {
    let role: NodeRole = 'worker';
    const { applied } = await manager.update((view) => {
      const node = view.get('node', nodeId);
      if (node === undefined) throw rpcError('peer-removed', { nodeId });
      role = node.Internal.Role;
      const object = recordsRenewals ? { ...node, Internal: { ...node.Internal, Certificates } } : node;
      return {
        preconditions: [{ kind: 'revision', table: 'node', id: nodeId, revision: node.Internal.Revision }],
        changes: [{ kind: 'put', table: 'node', object }],
      };
    });
    if (applied) return { certificate: JSON.stringify({ role, fingerprint }), rootCertificates: [] };
  }
}
