import { formatTimestamp, type Instant } from '../base/index.ts';
import type { Cluster, ClusterId, Node, NodeId, NodeRole } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS } from './authority.ts';
import type { CertificateInfo } from './certificate-info.ts';
import type { PeerCertificate, ServerCertificate } from './handshake.ts';

/** The part of a store view that peer verification needs. */
export interface NodeRegistry {
  cluster(): Pick<Cluster, 'ID'> | undefined;
  get(table: 'node', id: NodeId): Node | undefined;
}

export interface VerifyOptions {
  /** The local wall-clock time. */
  readonly now: Instant;
  /** The role that the request requires. If absent, any role is accepted. */
  readonly requiredRole?: NodeRole;
  /**
   * Accepts an expired certificate, so that a node that was offline for longer than its certificate's lifetime can
   * recover. It is set for renewal requests, and between managers that have no leader yet to renew with.
   *
   * It also accepts a manager's not-yet-valid certificate, which the manager may have issued to itself while its clock
   * was wrong. In both cases the handshake has proven possession of the key.
   */
  readonly isExpiryTolerated?: boolean;
  /**
   * Set after a restore or force-new-cluster, when nodes may have newer certificates than the store lists. Those are
   * accepted if a root signed them. A former manager could forge one, so set this only for the period in which nodes
   * reconnect.
   */
  readonly isStoreStale?: boolean;
}

export type PeerRejectionReason =
  /** The peer presented no certificate, or one that is not a node certificate. */
  | 'no-node-certificate'
  | 'other-cluster'
  /** The node was removed or never existed. */
  | 'unknown-node'
  /** The certificate has been replaced, or this cluster never issued it. */
  | 'unlisted-certificate'
  | 'not-yet-valid'
  | 'expired'
  | 'wrong-role';

const UNLISTED = 'was not issued to this node or has been replaced';

/** Recognizes an `unlisted-certificate` rejection by its text, which is all that the rejected node receives. */
export function isUnlistedRejection(message: string): boolean {
  return message.includes(UNLISTED);
}

/** Describes why a peer was rejected, for a structured log line. */
export interface PeerRejection {
  readonly isAccepted: false;
  readonly reason: PeerRejectionReason;
  readonly nodeId?: NodeId;
  readonly text: string;
}

export interface AcceptedPeer {
  readonly isAccepted: true;
  readonly nodeId: NodeId;
  /** The node's current role in the store, which overrides the role in the certificate. */
  readonly role: NodeRole;
  /** The certificate has an outdated role or is outside its validity period, so the peer should renew it first. */
  readonly mustRenew: boolean;
}

export type PeerVerdict = AcceptedPeer | PeerRejection;

/**
 * Authenticates and authorizes a peer by the certificate from `peerCertificate`. A certificate is accepted because the
 * store lists it, regardless of who signed it.
 *
 * Verify again whenever the node changes, so that removal and demotion take effect immediately. A follower may not have
 * the node or certificate yet, so it must catch up before it rejects with `unknown-node` or `unlisted-certificate`.
 */
export function verifyPeer(
  presented: PeerCertificate | undefined,
  store: NodeRegistry,
  options: VerifyOptions,
): PeerVerdict {
  if (presented === undefined)
    return rejection('no-node-certificate', undefined, 'the peer presented no node certificate');
  const { nodeId, clusterId, fingerprint, validFrom } = presented;
  const { now, requiredRole, isExpiryTolerated = false, isStoreStale = false } = options;
  if (clusterId !== store.cluster()?.ID) {
    return rejection('other-cluster', nodeId, `the certificate belongs to cluster ${clusterId}`);
  }
  const node = store.get('node', nodeId);
  if (node === undefined) return rejection('unknown-node', nodeId, 'the node does not exist or was removed');
  const { Role: role, Certificates = [] } = node.Internal;
  const isListed = Certificates.some(({ Fingerprint }) => Fingerprint === fingerprint);
  const isNewer = isStoreStale && presented.isSigned && isNewerThanListed(node, validFrom);
  if (!isListed && !isNewer) {
    const text = `certificate ${fingerprint} ${UNLISTED}`;
    return rejection('unlisted-certificate', nodeId, text);
  }
  const validityError = checkValidityPeriod(presented, now);
  const isTolerated = isExpiryTolerated && (validityError?.reason === 'expired' || role === 'manager');
  if (validityError !== undefined && !isTolerated) return rejection(validityError.reason, nodeId, validityError.text);
  if (requiredRole !== undefined && requiredRole !== role)
    return rejection('wrong-role', nodeId, `the node is a ${role}, not a ${requiredRole}`);
  return { isAccepted: true, nodeId, role, mustRenew: role !== presented.role || validityError !== undefined };
}

/**
 * Reports whether a lagging store might not have this certificate yet: the store has never had the node, or the
 * certificate is newer than all that it lists. Otherwise the store is authoritative, for example that the node was
 * removed or demoted, regardless of who signed the certificate.
 */
export function mayBeNewerThanStore(
  { nodeId, validFrom, validUntil }: CertificateInfo,
  store: Pick<NodeRegistry, 'get'> & { cluster(): Pick<Cluster, 'Internal'> | undefined },
): boolean {
  const node = store.get('node', nodeId);
  if (node !== undefined) {
    // cfssl rounds times to the minute, so a promoted node's certificate can start together with its worker certificate.
    const { Role, ManagerCertExpiry = 0, Certificates = [] } = node.Internal;
    if (Role === 'manager' && validUntil > ManagerCertExpiry)
      return Certificates.every(({ ValidFrom }) => ValidFrom <= validFrom);
    return isNewerThanListed(node, validFrom);
  }
  const { FormerManagers = [] } = store.cluster()?.Internal ?? {};
  return FormerManagers.every(({ ID }) => ID !== nodeId);
}

function isNewerThanListed({ Internal: { Certificates = [] } }: Node, validFrom: Instant): boolean {
  return Certificates.every((listed) => listed.ValidFrom < validFrom);
}

function rejection(reason: PeerRejectionReason, nodeId: NodeId | undefined, text: string): PeerRejection {
  return { isAccepted: false, reason, ...(nodeId !== undefined && { nodeId }), text };
}

/** Checks a certificate's validity period. The message includes the local time, because the clock may be wrong. */
function checkValidityPeriod(
  { validFrom, validUntil }: Pick<CertificateInfo, 'validFrom' | 'validUntil'>,
  now: Instant,
): { readonly reason: 'expired' | 'not-yet-valid'; readonly text: string } | undefined {
  const localTime = `the local time is ${formatTimestamp(now)}`;
  if (now > validUntil)
    return { reason: 'expired', text: `the certificate expired at ${formatTimestamp(validUntil)}; ${localTime}` };
  if (now >= validFrom) return undefined;
  const issued = `the certificate was issued at ${formatTimestamp(validFrom + CLOCK_TOLERANCE_MS)}`;
  return {
    reason: 'not-yet-valid',
    text: `${issued} according to a manager's clock; ${localTime}. Correct the clock that is wrong`,
  };
}

export type ManagerVerdict =
  | { readonly isAccepted: true; readonly nodeId: NodeId }
  | {
      readonly isAccepted: false;
      readonly reason: 'untrusted' | 'other-cluster' | 'expired' | 'not-yet-valid';
      readonly text: string;
    };

/**
 * Verifies that a server is a manager of the cluster, for nodes that have no store. A joining node passes no
 * `clusterId`. If clock skew causes the rejection, the message includes both times.
 */
export function verifyManager(
  presented: ServerCertificate,
  clusterId: ClusterId | undefined,
  now: Instant,
): ManagerVerdict {
  const { info, isTrusted, problem } = presented;
  if (!isTrusted || info === undefined || info.role !== 'manager') {
    const validityError = info && checkValidityPeriod(info, now);
    if (validityError !== undefined) return { isAccepted: false, ...validityError };
    const text = `the server has no manager certificate from a trusted root (${problem ?? 'wrong role'})`;
    return { isAccepted: false, reason: 'untrusted', text };
  }
  if (clusterId !== undefined && info.clusterId !== clusterId) {
    const text = `the server is a manager of another cluster (${info.clusterId})`;
    return { isAccepted: false, reason: 'other-cluster', text };
  }
  return { isAccepted: true, nodeId: info.nodeId };
}
