import type { Clock, Instant } from '../../base/index.ts';
import {
  mayBeNewerThanStore,
  type NodeRegistry,
  type VerifyOptions,
  verifyManager,
  verifyPeer,
} from '../../ca/index.ts';
import { type Cluster, type ClusterId, certificateExpiryMs, type NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { type Authorizer, rpcError } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';

type WallClock = Pick<Clock, 'now'>;

/**
 * Authorizes peers against the current contents of a manager's store. `tolerance` reports whether expired certificates,
 * or certificates newer than those in the store, are currently accepted.
 */
export function storeAuthorizer(
  store: NodeRegistry,
  wall: WallClock,
  tolerance: () => Omit<VerifyOptions, 'now' | 'requiredRole'>,
): Authorizer {
  return (certificate, enforceNotBefore = false) => {
    const now = wall.now();
    const { isExpiryTolerated = false, ...options } = tolerance();
    const isTooEarly = enforceNotBefore && !isExpiryTolerated && now < certificate.validFrom;
    const result = verifyPeer(certificate, store, { ...options, now, isExpiryTolerated: !isTooEarly });
    const isWithinValidity = certificate.validFrom <= now && now <= certificate.validUntil;
    if (result.isAccepted) return isExpiryTolerated || isWithinValidity ? result.role : 'expired';
    if (result.reason === 'unknown-node' && certificate.isSigned) return 'removed';
    return rpcError('certificate-rejected', { problem: result.text });
  };
}

/** Authorizes peers by the root CA alone, for a node without a store. Only managers are accepted. */
export function rootAuthorizer(clusterId: ClusterId | undefined, wall: WallClock): Authorizer {
  return ({ isTrusted, problem, ...info }) => {
    const result = verifyManager({ isTrusted, info, ...(problem !== undefined && { problem }) }, clusterId, wall.now());
    return result.isAccepted ? 'manager' : rpcError('certificate-rejected', { problem: result.text });
  };
}

/**
 * How long after a leaderless period expired manager certificates are still accepted. The managers need each other to
 * keep quorum while they renew them.
 */
export const EXPIRY_GRACE_MS = 60_000;

/** The state that a manager uses to authorize peers. */
export interface AuthorizationState {
  /** Undefined until the manager has loaded the cluster state. */
  readonly store: (Pick<NodeRegistry, 'get'> & Pick<View, 'cluster'>) | undefined;
  /** Whether the store is up to date with the cluster. */
  readonly isCurrent: boolean;
  /** Whether managers may still have certificates that expired while there was no leader to renew them. */
  readonly isInExpiryGrace: boolean;
  /** Reports whether a node is a Raft member according to the local log, including unapplied entries. */
  readonly isRaftMember?: (nodeId: NodeId) => boolean;
}

/**
 * Authorizes peers for a node of either role.
 *
 * A manager with a stale store accepts unknown managers by the root CA. They may have joined or renewed their
 * certificates while it was offline, and it can only catch up from them. A node that the store records as removed or
 * demoted is not accepted as a manager, unless the Raft log has added it again since.
 */
export function nodeAuthorizer(
  getState: () => AuthorizationState | undefined,
  clusterId: ClusterId | undefined,
  wall: WallClock,
): Authorizer {
  const byRoot = rootAuthorizer(clusterId, wall);
  return (certificate, enforceNotBefore) => {
    const state = getState();
    if (state === undefined) return byRoot(certificate);
    const { store, isCurrent, isInExpiryGrace, isRaftMember } = state;
    const cluster = store?.cluster();
    const isExpiryTolerated = !isCurrent || (isInExpiryGrace && certificate.role === 'manager');
    const tolerance = () => ({ isExpiryTolerated, isStoreStale: mayMissCertificates(cluster, wall.now()) });
    const result =
      store === undefined || cluster === undefined
        ? replicationError('manager-starting')
        : storeAuthorizer(store, wall, tolerance)(certificate, enforceNotBefore);
    if (isCurrent || result === 'manager' || byRoot(certificate) !== 'manager') return result;
    const isPromotedAgain = result === 'worker' && isRaftMember?.(certificate.nodeId) === true;
    return store === undefined || isPromotedAgain || mayBeNewerThanStore(certificate, store) ? 'manager' : result;
  };
}

/**
 * Reports whether nodes may have certificates that are newer than those in the store. This is the case after
 * force-new-cluster or a restore, until all certificates issued before that have expired.
 */
function mayMissCertificates(cluster: Cluster | undefined, now: Instant): boolean {
  if (cluster === undefined) return false;
  // The epoch is the time of the recovery, in seconds. A cluster's first epoch is 1.
  return now < cluster.Internal.Epoch * 1_000 + certificateExpiryMs(cluster.Spec);
}
