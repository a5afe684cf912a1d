import { type Clock, messageOf, RucheError } from '../../base/index.ts';
import { type CertificateFacts, certificateSeen, certify, type Rate, RateLimit, trustedRoots } from '../../ca/index.ts';
import type { Cluster, Node, NodeId } from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { storeError, type Transaction, type View } from '../../store/index.ts';
import { managerError } from '../errors.ts';
import type { Proposer } from '../proposer.ts';

/** The node changes with every heartbeat that changes its state: so often it is read again. */
const MAX_ATTEMPTS = 10;

/** Certificates that one node gets: each is a write of the cluster. Its role may change some times in a row, and its root. */
const RENEWALS: Rate = { burst: 20, pauseMs: 60_000 };

export interface CertificatesOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  /** For certificates. */
  readonly wall: Pick<Clock, 'now'>;
  readonly log: ManagerLog;
  /** Resolves when `view` shows all that the cluster knew at the call. */
  readonly caughtUp: () => Promise<void>;
}

export interface NewCertificate {
  /** With its intermediates, PEM. */
  readonly certificate: string;
  readonly rootCertificates: readonly string[];
}

/** The certificates of nodes that there are. Any manager signs; all know from the log which are good. */
export class Certificates {
  readonly #options: CertificatesOptions;
  readonly #renewals = new RateLimit(RENEWALS);

  constructor(options: CertificatesOptions) {
    this.#options = options;
  }

  /**
   * A new certificate for a node, in the role that it has now. The one that it asks with, `shown`, is good until the new one is seen. Rejects
   * with `renewals-too-many` when it has had many lately, with `peer-removed` where there is no such node, with `certificate-refused` where
   * `shown` is good no more, and with what the log refuses.
   */
  async renew(nodeId: NodeId, request: string, shown: CertificateFacts): Promise<NewCertificate> {
    const { clock, wall, log, caughtUp } = this.#options;
    const waitMs = this.#renewals.take(nodeId, clock.now());
    if (waitMs > 0) throw managerError('renewals-too-many', { nodeId, seconds: Math.ceil(waitMs / 1000) });
    // This manager may be behind, and the node, or its certificate, news to it.
    if (this.#find(nodeId, shown) instanceof RucheError) await caughtUp();
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const found = this.#find(nodeId, shown);
      if (found instanceof RucheError) throw found;
      const { cluster, before } = found;
      const { certificate, node } = await certify({ cluster, node: before, request, shown, now: wall.now() });
      if (!(await this.#write(before, node))) continue;
      log.info({ nodeId, role: node.Internal.Role }, 'certificate renewed');
      return { certificate, rootCertificates: trustedRoots(cluster) };
    }
    throw storeError('changed-meanwhile', { object: `node ${nodeId}` });
  }

  /** A node has shown this certificate: those before it are good no more. What can't be written now is when it comes again. */
  noteSeen(shown: CertificateFacts): void {
    const { view, log } = this.#options;
    const node = view.get('node', shown.nodeId);
    if (node === undefined || isReplaced(node, shown)) return;
    const next = certificateSeen(node, shown);
    if (next === node) return;
    this.#write(node, next).catch((error: unknown) =>
      log.info({ nodeId: node.ID, error: messageOf(error) }, 'older certificates stay good'),
    );
  }

  /** The node that asks; or why it gets no certificate. */
  #find(nodeId: NodeId, shown: CertificateFacts): { readonly cluster: Cluster; readonly before: Node } | RucheError {
    const { view } = this.#options;
    const [cluster, before] = [view.cluster(), view.get('node', nodeId)];
    if (cluster === undefined || before === undefined) return rpcError('peer-removed', { nodeId });
    // While there is no leader managers are let in by the root: what was replaced must not lead to a new one.
    return isReplaced(before, shown)
      ? rpcError('certificate-refused', { problem: `the node has another one than ${shown.fingerprint}` })
      : { cluster, before };
  }

  /** False when the node was written meanwhile. */
  async #write(before: Node, after: Node): Promise<boolean> {
    const { ID: id, Internal } = before;
    const transaction: Transaction = {
      preconditions: [{ kind: 'revision', table: 'node', id, revision: Internal.Revision }],
      changes: [{ kind: 'put', table: 'node', object: after }],
    };
    return (await this.#options.proposer.submit(transaction, 'request')).applied;
  }
}

/** One that is newer than all that are listed is none of them: the state may be from before it was issued. */
function isReplaced({ Internal: { Certificates = [] } }: Node, { fingerprint, validFrom }: CertificateFacts): boolean {
  const isListed = Certificates.some(({ Fingerprint }) => Fingerprint === fingerprint);
  return !isListed && Certificates.some(({ ValidFrom }) => ValidFrom >= validFrom);
}
