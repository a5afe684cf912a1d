import type { Instant } from '../base/index.ts';
import type { Cluster, ClusterId, Node, NodeId, NodeRole } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS } from './authority.ts';
import type { CertificateFacts } from './certificate-info.ts';
import type { ShownByServer, ShownCertificate } from './handshake.ts';

/** What is asked of the store: its view has it. */
export interface Register {
  cluster(): Pick<Cluster, 'ID'> | undefined;
  get(table: 'node', id: NodeId): Node | undefined;
}

export interface Occasion {
  /** Wall time here. */
  readonly now: Instant;
  /** The role that is needed for what the peer wants; any when absent. */
  readonly needs?: NodeRole;
  /**
   * For renewal, and between managers that have no leader yet who could renew: what was off for longer than its certificates live comes
   * back by them. So does a manager by one from the future, which it gave itself while its clock was wrong. The handshake has shown that
   * the peer holds the key.
   */
  readonly isExpiryTolerated?: boolean;
  /**
   * The store was restored from a backup, or is that of the one survivor: nodes have newer certificates than it lists. Those count, too, if
   * a root signed them. Who was a manager could forge one, so this is for the time in which such nodes come back, not for always.
   */
  readonly isStoreOld?: boolean;
}

export type PeerRefusalReason =
  /** None was shown, or one that is not of a node. */
  | 'no-node-certificate'
  | 'other-cluster'
  /** It was removed, or never was. */
  | 'unknown-node'
  /** The node has another certificate by now, or this one was never issued here. */
  | 'unlisted-certificate'
  | 'not-yet-valid'
  | 'expired'
  | 'wrong-role';

/** Why a peer is refused: one structured log line. Times are wall time, ms. */
export interface PeerRefusal {
  readonly isAccepted: false;
  readonly why: PeerRefusalReason;
  readonly nodeId?: NodeId;
  readonly text: string;
}

export interface AcceptedPeer {
  readonly isAccepted: true;
  readonly nodeId: NodeId;
  /** What the store says now, whatever the certificate does. */
  readonly role: NodeRole;
  /** Its certificate names another role, or has ended: it should get a new one before anything else. */
  readonly mustRenew: boolean;
}

export type PeerJudgement = AcceptedPeer | PeerRefusal;

/**
 * Who a peer is that has shown a certificate, and its key, in a handshake: `shownByPeer`. The certificate is good because the store lists
 * it, whoever signed it. Judge again whenever the node changes, so that removal and demotion take effect at once. A manager that follows
 * may not know of a node or certificate yet: it reads the newest state before it refuses for `unknown-node` or `unlisted-certificate`.
 */
export function judgePeer(shown: ShownCertificate | undefined, store: Register, occasion: Occasion): PeerJudgement {
  if (shown === undefined) return refused('no-node-certificate', undefined, 'it shows no certificate of a node');
  const { nodeId, clusterId, fingerprint, validFrom } = shown;
  const { now, needs, isExpiryTolerated = false, isStoreOld = false } = occasion;
  if (clusterId !== store.cluster()?.ID) {
    return refused('other-cluster', nodeId, `its certificate is of the cluster ${clusterId}`);
  }
  const node = store.get('node', nodeId);
  if (node === undefined) return refused('unknown-node', nodeId, 'there is no such node, or no more');
  const { Role: role, Certificates = [] } = node.Internal;
  const isListed = Certificates.some(({ Fingerprint }) => Fingerprint === fingerprint);
  const isNewer = isStoreOld && shown.isSigned && isNewerThanListed(node, validFrom);
  if (!isListed && !isNewer) {
    return refused(
      'unlisted-certificate',
      nodeId,
      `the certificate ${fingerprint} is not, or no more, that of the node`,
    );
  }
  const times = timeProblem(shown, now);
  const isTolerated = isExpiryTolerated && (times?.why === 'expired' || role === 'manager');
  if (times !== undefined && !isTolerated) {
    return refused(times.why, nodeId, times.text);
  }
  if (needs !== undefined && needs !== role) return refused('wrong-role', nodeId, `it is a ${role}, not a ${needs}`);
  return { isAccepted: true, nodeId, role, mustRenew: role !== shown.role || times !== undefined };
}

/**
 * Whether a state that may be old can't know of this certificate yet: of a node that it never had, or newer than all that it lists for its
 * node. Whatever else it says of a node holds, whoever signed the certificate: that the node was removed, or is a worker now.
 */
export function mayBeNews(
  { nodeId, validFrom }: CertificateFacts,
  store: Pick<Register, 'get'> & { cluster(): Pick<Cluster, 'Internal'> | undefined },
): boolean {
  const node = store.get('node', nodeId);
  if (node !== undefined) return isNewerThanListed(node, validFrom);
  const { FormerManagers = [] } = store.cluster()?.Internal ?? {};
  return FormerManagers.every(({ ID }) => ID !== nodeId);
}

function isNewerThanListed({ Internal: { Certificates = [] } }: Node, validFrom: Instant): boolean {
  return Certificates.every((listed) => listed.ValidFrom < validFrom);
}

function refused(why: PeerRefusalReason, nodeId: NodeId | undefined, text: string): PeerRefusal {
  return { isAccepted: false, why, ...(nodeId !== undefined && { nodeId }), text };
}

/** Whether a certificate is out of its time, told with both clocks: mostly one of them is wrong. */
export function timeProblem(
  { validFrom, validUntil }: Pick<CertificateFacts, 'validFrom' | 'validUntil'>,
  now: Instant,
): { readonly why: 'expired' | 'not-yet-valid'; readonly text: string } | undefined {
  const here = `the clock here says ${timeText(now)}`;
  if (now > validUntil) return { why: 'expired', text: `its certificate ended at ${timeText(validUntil)}; ${here}` };
  if (now >= validFrom) return undefined;
  const issued = `its certificate was issued at ${timeText(validFrom + CLOCK_TOLERANCE_MS)}`;
  return { why: 'not-yet-valid', text: `${issued} by the clock of a manager; ${here}. Set the clock that is wrong` };
}

/** To the second, in UTC. */
function timeText(at: Instant): string {
  return `${new Date(at).toISOString().slice(0, 19)}Z`;
}

export type ManagerJudgement =
  | { readonly isAccepted: true; readonly nodeId: NodeId }
  | {
      readonly isAccepted: false;
      readonly why: 'untrusted' | 'other-cluster' | 'expired' | 'not-yet-valid';
      readonly text: string;
    };

/**
 * Whether a node without a store of its own may talk to this server as to a manager of its cluster; `clusterId` is unknown to one that
 * joins. Where the clocks disagree by too much it tells both times.
 */
export function judgeManager(shown: ShownByServer, clusterId: ClusterId | undefined, now: Instant): ManagerJudgement {
  const { facts, isTrusted, problem } = shown;
  if (!isTrusted || facts === undefined || facts.role !== 'manager') {
    const time = facts && timeProblem(facts, now);
    if (time !== undefined) return { isAccepted: false, ...time };
    return {
      isAccepted: false,
      why: 'untrusted',
      text: `no root that this node trusts certifies it as a manager (${problem ?? 'another role'})`,
    };
  }
  if (clusterId !== undefined && facts.clusterId !== clusterId) {
    return { isAccepted: false, why: 'other-cluster', text: `it is a manager of the cluster ${facts.clusterId}` };
  }
  return { isAccepted: true, nodeId: facts.nodeId };
}
