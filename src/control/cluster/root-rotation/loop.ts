import type { Instant } from '../../../base/index.ts';
import type { Cluster, Node, NodeId, RootRotation } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import { earliest } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';

/**
 * Maximum number of concurrent certificate renewals. Each costs a manager one signature and one Raft entry. SwarmKit
 * requests this many every 3 s; Ruche requests the next one as soon as one finishes.
 */
const MAX_CONCURRENT_RENEWALS = 30;

/** How long a requested renewal counts toward the concurrency limit, in milliseconds of store time. */
const RENEWAL_TIMEOUT_MS = 10_000;

/**
 * A node that has been down this long no longer blocks a rotation; its tasks are orphaned at the same time. It is moved
 * to the new root when it returns.
 */
const DOWN_NODE_TIMEOUT_MS = 24 * 3_600_000;

/**
 * Creates the loop that asks nodes with a certificate from another root CA to renew it, a few at a time. It completes a
 * rotation when all relevant nodes report the new issuer.
 *
 * The loop scans all nodes when the cluster's issuer changes, and otherwise only the nodes that change.
 */
export function rootRotationLoop(): Loop {
  const marked = new Set<NodeId>();
  /** The nodes that block the rotation from completing. */
  const outdated = new Set<NodeId>();
  const queued = new Set<NodeId>();
  const renewing = new Map<NodeId, Instant>();
  const downDeadlines = new Deadlines<NodeId>();
  /** The issuer for which the sets above were computed. */
  let issuer: string | undefined;

  const forget = (id: NodeId) => {
    for (const set of [outdated, queued, renewing]) set.delete(id);
    downDeadlines.delete(id);
  };

  const markAll = (view: View) => {
    for (const set of [marked, outdated, queued, renewing, downDeadlines]) set.clear();
    for (const { ID } of view.list('node')) marked.add(ID);
  };

  const classifyNode = (cluster: Cluster, node: Node, now: Instant) => {
    const renewalDeadline = renewing.get(node.ID);
    forget(node.ID);
    if (hasCurrentIssuer(node, cluster) || (!cluster.RootRotationInProgress && !reportsIssuer(node))) return;
    if (node.Status.State === 'down') {
      const until = (node.Internal.DownSince ?? now) + DOWN_NODE_TIMEOUT_MS;
      if (now >= until) return;
      downDeadlines.set(node.ID, until);
    }
    outdated.add(node.ID);
    if (node.Internal.DesiredIssuer === cluster.TLSInfo.CertIssuerPublicKey) {
      if (renewalDeadline !== undefined) renewing.set(node.ID, renewalDeadline);
    } else if (node.Status.State === 'ready') queued.add(node.ID);
  };

  const requestRenewals = (cluster: Cluster, view: View, now: Instant): readonly Transaction[] => {
    const transactions: Transaction[] = [];
    for (const id of queued) {
      if (renewing.size >= MAX_CONCURRENT_RENEWALS) break;
      queued.delete(id);
      const node = view.get('node', id);
      if (node === undefined) continue;
      renewing.set(id, now + RENEWAL_TIMEOUT_MS);
      transactions.push(requestRenewal(node, cluster));
    }
    return transactions;
  };

  return {
    name: 'root-rotation',
    start() {
      // This makes the first pass mark all nodes.
      issuer = undefined;
      return undefined;
    },
    dependsOn: ({ table }) => table === 'node' || table === 'cluster',
    mark(commit) {
      for (const changed of commit.changes) if (affectsRotation(changed)) marked.add(changed.id as NodeId);
    },
    reconcile(view, { now, work = { objectsLeft: MAX_OBJECTS_PER_PASS } }: LoopContext) {
      const cluster = view.cluster();
      if (cluster === undefined) {
        marked.clear();
        return [];
      }
      if (issuer !== issuerKey(cluster)) {
        markAll(view);
        issuer = issuerKey(cluster);
      }
      for (const id of downDeadlines.takeDue(now)) marked.add(id);
      for (const [id, until] of renewing) if (now >= until) renewing.delete(id);
      for (const id of marked) {
        if (work.objectsLeft-- <= 0) break;
        marked.delete(id);
        const node = view.get('node', id);
        if (node === undefined) forget(id);
        else classifyNode(cluster, node, now);
      }
      const { RootRotation } = cluster.Internal;
      if (RootRotation === undefined || marked.size + outdated.size > 0) return requestRenewals(cluster, view, now);
      return [putIfUnchanged('cluster', finishRotation(cluster, RootRotation))];
    },
    nextDeadline() {
      if (marked.size > 0) return Number.NEGATIVE_INFINITY;
      return earliest(downDeadlines.next(), queued.size > 0 ? earliest(...renewing.values()) : undefined);
    },
  };
}

function issuerKey({ TLSInfo, RootRotationInProgress }: Cluster): string {
  return `${RootRotationInProgress} ${TLSInfo.CertIssuerSubject} ${TLSInfo.CertIssuerPublicKey}`;
}

function reportsIssuer({ Description }: Node): boolean {
  return (Description?.TLSInfo?.CertIssuerPublicKey ?? '') !== '';
}

function hasCurrentIssuer({ Description }: Node, { TLSInfo }: Cluster): boolean {
  const reported = Description?.TLSInfo;
  return (
    reported?.CertIssuerPublicKey === TLSInfo.CertIssuerPublicKey &&
    reported.CertIssuerSubject === TLSInfo.CertIssuerSubject
  );
}

/** Most node writes do not affect its certificate or state. */
function affectsRotation({ table, before, after }: Changed): boolean {
  if (table !== 'node') return false;
  return (
    before?.Description?.TLSInfo !== after?.Description?.TLSInfo ||
    before?.Status.State !== after?.Status.State ||
    before?.Internal.DesiredIssuer !== after?.Internal.DesiredIssuer
  );
}

function requestRenewal(node: Node, { TLSInfo }: Cluster): Transaction {
  const object = { ...node, Internal: { ...node.Internal, DesiredIssuer: TLSInfo.CertIssuerPublicKey } };
  return putIfUnchanged('node', object);
}

/**
 * Number of former root CAs from which a returning node can still be migrated. Each adds about 500 bytes to every
 * manager's TLS handshake. A node that missed more rotations must rejoin.
 */
const MAX_FORMER_ROOTS = 4;

/** Returns the cluster with the new root CA in effect. The join tokens identify the root, so they change too. */
function finishRotation(cluster: Cluster, rotation: RootRotation): Cluster {
  const { RootRotation: _done, ...Internal } = cluster.Internal;
  const { CACert, CAKey, CrossSignedCACert, WorkerJoinToken, ManagerJoinToken } = rotation;
  const former = [{ CACert: Internal.RootCACert, CrossSignedCACert }, ...(Internal.FormerRoots ?? [])];
  return {
    ...cluster,
    TLSInfo: { ...cluster.TLSInfo, TrustRoot: CACert },
    RootRotationInProgress: false,
    Internal: {
      ...Internal,
      RootCACert: CACert,
      RootCAKey: CAKey,
      WorkerJoinToken,
      ManagerJoinToken,
      FormerRoots: former.slice(0, MAX_FORMER_ROOTS),
    },
  };
}
