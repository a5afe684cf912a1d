import { type Clock, messageOf, RucheError } from '../../base/index.ts';
import {
  type CertificateInfo,
  certify,
  type KeyedCertificate,
  type Rate,
  RateLimit,
  recordCertificateUse,
  trustedRoots,
} from '../../ca/index.ts';
import type { Cluster, Node, NodeId } from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { storeError, type Transaction, type View } from '../../store/index.ts';
import { managerError } from '../errors.ts';
import type { Proposer } from '../proposer.ts';

/** The limit on write attempts. A heartbeat that changes the node's state conflicts with the write. */
const MAX_ATTEMPTS = 10;

/** Limits renewals per node, because each is a Raft write. The burst allows for several role or CA changes. */
const RENEWAL_RATE: Rate = { burst: 20, intervalMs: 60_000 };

export interface CertificateIssuerOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  /** The wall clock, used for certificate validity. */
  readonly wall: Pick<Clock, 'now'>;
  /** Returns this manager's certificate, which it presents to an external CA. */
  readonly credentials?: (() => KeyedCertificate) | undefined;
  readonly log: ManagerLog;
  /** Resolves once `view` reflects everything that was committed before the call. */
  readonly caughtUp: () => Promise<void>;
}

export interface NewCertificate {
  /** The certificate and its intermediates, in PEM format. */
  readonly certificate: string;
  readonly rootCertificates: readonly string[];
}

/** Renews the certificates of existing nodes. Any manager can sign, and the store records which ones are valid. */
export class CertificateIssuer {
  readonly #options: CertificateIssuerOptions;
  readonly #renewals = new RateLimit(RENEWAL_RATE);

  constructor(options: CertificateIssuerOptions) {
    this.#options = options;
  }

  /**
   * Issues a new certificate for the node's current role. `peerCertificate`, which authenticated the request, stays
   * valid until the node first presents the new one.
   *
   * @throws `renewals-too-many` if the node is rate-limited, `peer-removed` if the node does not exist,
   *   `certificate-rejected` if `peerCertificate` has been replaced, or the error of a failed Raft write.
   */
  async renew(nodeId: NodeId, request: string, peerCertificate: CertificateInfo): Promise<NewCertificate> {
    const { clock, wall, log, caughtUp } = this.#options;
    const waitMs = this.#renewals.take(nodeId, clock.now());
    if (waitMs > 0) throw managerError('renewals-too-many', { nodeId, seconds: Math.ceil(waitMs / 1000) });
    // This manager may be lagging and not know the node or its certificate yet.
    if (this.#find(nodeId, peerCertificate) instanceof RucheError) await caughtUp();
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const found = this.#find(nodeId, peerCertificate);
      if (found instanceof RucheError) throw found;
      const { cluster, before } = found;
      const { certificate, node } = await certify({
        cluster,
        node: before,
        request,
        presented: peerCertificate,
        client: this.#options.credentials?.(),
        now: wall.now(),
      });
      if (!(await this.#write(before, node))) continue;
      log.info({ nodeId, role: node.Internal.Role }, 'certificate renewed');
      return { certificate, rootCertificates: trustedRoots(cluster) };
    }
    throw storeError('concurrent-update', { object: `node ${nodeId}` });
  }

  /** Revokes a node's older certificates when it presents this one. A failed write is retried on the next use. */
  recordSeen(peerCertificate: CertificateInfo): void {
    const { view, log } = this.#options;
    const node = view.get('node', peerCertificate.nodeId);
    if (node === undefined || isReplaced(node, peerCertificate)) return;
    const next = recordCertificateUse(node, peerCertificate);
    if (next === node) return;
    this.#write(node, next).catch((error: unknown) =>
      log.info({ nodeId: node.ID, error: messageOf(error) }, "failed to revoke the node's older certificates"),
    );
  }

  /** Returns the requesting node and its cluster, or the error that denies the renewal. */
  #find(
    nodeId: NodeId,
    peerCertificate: CertificateInfo,
  ): { readonly cluster: Cluster; readonly before: Node } | RucheError {
    const { view } = this.#options;
    const [cluster, before] = [view.cluster(), view.get('node', nodeId)];
    if (cluster === undefined || before === undefined) return rpcError('peer-removed', { nodeId });
    // Without a leader, managers are authenticated by the root CA alone, so a replaced certificate can get this far. It
    // must not be renewed.
    return isReplaced(before, peerCertificate)
      ? rpcError('certificate-rejected', {
          problem: `the node's certificate ${peerCertificate.fingerprint} has been replaced`,
        })
      : { cluster, before };
  }

  /** Returns false if the node was modified concurrently. */
  async #write(before: Node, after: Node): Promise<boolean> {
    const { ID: id, Internal } = before;
    const transaction: Transaction = {
      preconditions: [{ kind: 'revision', table: 'node', id, revision: Internal.Revision }],
      changes: [{ kind: 'put', table: 'node', object: after }],
    };
    return (await this.#options.proposer.submit(transaction, 'request')).applied;
  }
}

/**
 * Whether a certificate has been superseded. An unlisted certificate that is newer than all listed ones has not been,
 * because the state may predate it.
 */
function isReplaced(
  { Internal: { Certificates: certificates = [] } }: Node,
  { fingerprint, validFrom }: CertificateInfo,
): boolean {
  const isListed = certificates.some(({ Fingerprint }) => Fingerprint === fingerprint);
  return !isListed && certificates.some(({ ValidFrom }) => ValidFrom >= validFrom);
}
