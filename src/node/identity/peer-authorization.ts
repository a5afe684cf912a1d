import type { Clock, Instant } from '../../base/index.ts';
import { judgeManager, judgePeer, mayBeNews, type Occasion, type Register } from '../../ca/index.ts';
import { type Cluster, type ClusterId, certificateExpiryMs, type NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { type Judge, rpcError } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';

type WallClock = Pick<Clock, 'now'>;

/**
 * Judges other nodes as a manager does: by its store, in this moment. `occasion` says whether expired certificates, or newer ones than the
 * store lists, count in full just now.
 */
export function judgeByStore(store: Register, wall: WallClock, occasion: () => Omit<Occasion, 'now' | 'needs'>): Judge {
  return (shown, mustHaveBegun = false) => {
    const now = wall.now();
    const { isExpiryTolerated = false, ...more } = occasion();
    const isTooEarly = mustHaveBegun && !isExpiryTolerated && now < shown.validFrom;
    const judged = judgePeer(shown, store, { ...more, now, isExpiryTolerated: !isTooEarly });
    const isInTime = shown.validFrom <= now && now <= shown.validUntil;
    if (judged.isAccepted) return isExpiryTolerated || isInTime ? judged.role : 'expired';
    if (judged.why === 'unknown-node' && shown.isSigned) return 'removed';
    return rpcError('certificate-refused', { problem: judged.text });
  };
}

/** Judges managers as a node without a store does: by the root. It knows no others. */
export function judgeByRoot(clusterId: ClusterId | undefined, wall: WallClock): Judge {
  return ({ isTrusted, problem, ...facts }) => {
    const judged = judgeManager({ isTrusted, facts, ...(problem !== undefined && { problem }) }, clusterId, wall.now());
    return judged.isAccepted ? 'manager' : rpcError('certificate-refused', { problem: judged.text });
  };
}

/** After a time without a leader managers have so long to renew certificates that ended meanwhile, ms: none could lead without the others. */
export const SETTLING_MS = 60_000;

/** What a manager judges others by. */
export interface Knowledge {
  /** Absent until it has the cluster's state. */
  readonly store: (Pick<Register, 'get'> & Pick<View, 'cluster'>) | undefined;
  /** Whether that is the cluster's now, and not one of long ago. */
  readonly isCurrent: boolean;
  /** Whether managers may still have certificates that ended while there was no leader to renew them. */
  readonly isSettling: boolean;
  /** Whether the managers' log that is written here counts this node among those who share it, also by what is not applied yet. */
  readonly sharesLog?: (nodeId: NodeId) => boolean;
}

/**
 * Judges as a node does that may be a manager. One whose state may be old lets managers in by the root where it can't know of them: they may
 * have come, or got their certificates, while it was away, and it hears of that from them only. Who was removed or demoted by what it knows
 * stays out, unless its log has taken him in again since.
 */
export function judgeAsNode(
  knowledge: () => Knowledge | undefined,
  clusterId: ClusterId | undefined,
  wall: WallClock,
): Judge {
  const byRoot = judgeByRoot(clusterId, wall);
  return (shown, mustHaveBegun) => {
    const known = knowledge();
    if (known === undefined) return byRoot(shown);
    const { store, isCurrent, isSettling, sharesLog } = known;
    const cluster = store?.cluster();
    const isExpiryTolerated = !isCurrent || (isSettling && shown.role === 'manager');
    const occasion = () => ({ isExpiryTolerated, isStoreOld: isOld(cluster, wall.now()) });
    const judged =
      store === undefined || cluster === undefined
        ? replicationError('manager-starting')
        : judgeByStore(store, wall, occasion)(shown, mustHaveBegun);
    if (isCurrent || judged === 'manager' || byRoot(shown) !== 'manager') return judged;
    const isPromotedAgain = judged === 'worker' && sharesLog?.(shown.nodeId) === true;
    return store === undefined || isPromotedAgain || mayBeNews(shown, store) ? 'manager' : judged;
  };
}

/**
 * Whether nodes may have newer certificates than the state lists: it was taken up again by a survivor, or from a backup, while some that were
 * issued before that are still good.
 */
function isOld(cluster: Cluster | undefined, now: Instant): boolean {
  if (cluster === undefined) return false;
  // The epoch says when, in seconds; the first one is 1.
  return now < cluster.Internal.Epoch * 1_000 + certificateExpiryMs(cluster.Spec);
}
