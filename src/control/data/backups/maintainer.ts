/**
 * Tracks which manager holds restic's exclusive lock, so that another leader can remove the lock if that manager dies.
 *
 * A lock in the repository names only a hostname and a process ID. restic removes it when it is 30 minutes old, and no
 * backup can run until then. Removing it earlier is safe only if the process has exited, because a prune that is still
 * running could delete data that a new backup refers to.
 */
import { equalCanonical, type NodeId } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { findRepository, requireRepository } from './state.ts';

/**
 * Returns the transaction that records a manager as the one that is about to check or prune the repository.
 *
 * @param Hostname The kernel's hostname on that manager, which restic writes into its locks.
 * @throws {RucheError} `backup-repository-missing`
 */
export function maintainerUpdate(view: View, NodeID: NodeId, Hostname: string): Transaction {
  const repository = requireRepository(view);
  const SessionID = view.get('node', NodeID)?.Internal.SessionID;
  const Maintainer = { NodeID, Hostname, ...(SessionID !== undefined && { SessionID }) };
  if (equalCanonical(Maintainer, repository.Internal.Maintainer)) return allOf([]);
  return putIfUnchanged('backupRepository', { ...repository, Internal: { ...repository.Internal, Maintainer } });
}

/** Returns the transaction that forgets the maintainer, whose restic has removed its lock. */
export function maintainerRelease(view: View): Transaction {
  const repository = findRepository(view);
  if (repository?.Internal.Maintainer === undefined) return allOf([]);
  const { Maintainer: _released, ...Internal } = repository.Internal;
  return putIfUnchanged('backupRepository', { ...repository, Internal });
}

/**
 * Reports whether an exclusive lock with this hostname was left by a former leader whose restic is no longer running.
 * The caller must be the leader, and must not be running any maintenance itself.
 *
 * That is the case if the node has been removed, or has opened a new session. A new session means that its daemon has
 * restarted, which kills restic, or that it has reconnected as a follower, which aborts its leader jobs. A node that is
 * merely down may be frozen in the middle of a prune, so its lock stays.
 */
export function isLockAbandoned(view: View, hostname: string): boolean {
  const maintainer = findRepository(view)?.Internal.Maintainer;
  if (maintainer?.Hostname !== hostname) return false;
  const node = view.get('node', maintainer.NodeID);
  if (node === undefined) return true;
  const { SessionID } = node.Internal;
  return SessionID !== undefined && SessionID !== maintainer.SessionID;
}
