import type { Instant } from '../../base/index.ts';
import type { Cluster, Node, NodeId, RootRotation } from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_ACT } from '../runtime/loop.ts';
import { earliest } from '../runtime/worklist.ts';

/**
 * Nodes that renew at the same time: each costs a manager a signature and an entry of the log. Swarm asks as many every 3 s; here the next
 * is asked when one is done.
 */
const MAX_ASKED = 30;

/** A node that was asked and has not renewed after this long gives its place to the next, ms of store time. */
const PATIENCE_MS = 10_000;

/** A node that is down for this long holds up no rotation; its tasks are given up then, too. It is led to the new root when it is back. */
const AWAY_MS = 24 * 3_600_000;

/**
 * Asks nodes that show the certificate of another root for one of the cluster's, a few at a time, and ends a rotation when all that count
 * show the new one. Walks all nodes when the cluster's issuer changes; else only those that change.
 */
export function rootRotationLoop(): Loop {
  const marked = new Set<NodeId>();
  /** Those that a rotation waits for. */
  const behind = new Set<NodeId>();
  const toAsk = new Set<NodeId>();
  const asked = new Map<NodeId, Instant>();
  const away = new Deadlines<NodeId>();
  /** Of the root that the sets are about. */
  let issuer: string | undefined;

  const forget = (id: NodeId) => {
    for (const set of [behind, toAsk, asked]) set.delete(id);
    away.delete(id);
  };

  const markAll = (view: View) => {
    for (const set of [marked, behind, toAsk, asked, away]) set.clear();
    for (const { ID } of view.list('node')) marked.add(ID);
  };

  const place = (cluster: Cluster, node: Node, now: Instant) => {
    const askedUntil = asked.get(node.ID);
    forget(node.ID);
    if (showsIssuer(node, cluster) || (!cluster.RootRotationInProgress && !showsAny(node))) return;
    if (node.Status.State === 'down') {
      const until = (node.Internal.DownSince ?? now) + AWAY_MS;
      if (now >= until) return;
      away.set(node.ID, until);
    }
    behind.add(node.ID);
    if (node.Internal.WantedIssuer === cluster.TLSInfo.CertIssuerPublicKey) {
      if (askedUntil !== undefined) asked.set(node.ID, askedUntil);
    } else if (node.Status.State === 'ready') toAsk.add(node.ID);
  };

  const ask = (cluster: Cluster, view: View, now: Instant): readonly Transaction[] => {
    const transactions: Transaction[] = [];
    for (const id of toAsk) {
      if (asked.size >= MAX_ASKED) break;
      toAsk.delete(id);
      const node = view.get('node', id);
      if (node === undefined) continue;
      asked.set(id, now + PATIENCE_MS);
      transactions.push(askNode(node, cluster));
    }
    return transactions;
  };

  return {
    name: 'root-rotation',
    start() {
      // The first act marks all nodes then.
      issuer = undefined;
      return undefined;
    },
    mark(commit) {
      for (const changed of commit.changes) if (concerns(changed)) marked.add(changed.id as NodeId);
    },
    act(view, { now, work = { objectsLeft: MAX_OBJECTS_PER_ACT } }: LoopContext) {
      const cluster = view.cluster();
      if (cluster === undefined) {
        marked.clear();
        return [];
      }
      if (issuer !== issuerOf(cluster)) {
        markAll(view);
        issuer = issuerOf(cluster);
      }
      for (const id of away.takeDue(now)) marked.add(id);
      for (const [id, until] of asked) if (now >= until) asked.delete(id);
      for (const id of marked) {
        if (work.objectsLeft-- <= 0) break;
        marked.delete(id);
        const node = view.get('node', id);
        if (node === undefined) forget(id);
        else place(cluster, node, now);
      }
      const { RootRotation } = cluster.Internal;
      if (RootRotation === undefined || marked.size + behind.size > 0) return ask(cluster, view, now);
      return [putCluster(cluster, finishRotation(cluster, RootRotation))];
    },
    nextDeadline() {
      if (marked.size > 0) return Number.NEGATIVE_INFINITY;
      return earliest(away.next(), toAsk.size > 0 ? earliest(...asked.values()) : undefined);
    },
  };
}

function issuerOf({ TLSInfo, RootRotationInProgress }: Cluster): string {
  return `${RootRotationInProgress} ${TLSInfo.CertIssuerSubject} ${TLSInfo.CertIssuerPublicKey}`;
}

function showsAny({ Description }: Node): boolean {
  return (Description?.TLSInfo?.CertIssuerPublicKey ?? '') !== '';
}

function showsIssuer({ Description }: Node, { TLSInfo }: Cluster): boolean {
  const shown = Description?.TLSInfo;
  return (
    shown?.CertIssuerPublicKey === TLSInfo.CertIssuerPublicKey && shown.CertIssuerSubject === TLSInfo.CertIssuerSubject
  );
}

/** Most writes of a node are none of its certificate. */
function concerns({ table, before, after }: Changed): boolean {
  if (table !== 'node') return false;
  return (
    before?.Description?.TLSInfo !== after?.Description?.TLSInfo ||
    before?.Status.State !== after?.Status.State ||
    before?.Internal.WantedIssuer !== after?.Internal.WantedIssuer
  );
}

function askNode(node: Node, { TLSInfo }: Cluster): Transaction {
  const object = { ...node, Internal: { ...node.Internal, WantedIssuer: TLSInfo.CertIssuerPublicKey } };
  return {
    preconditions: [{ kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision }],
    changes: [{ kind: 'put', table: 'node', object }],
  };
}

function putCluster(cluster: Cluster, object: Cluster): Transaction {
  const { ID: id, Internal } = cluster;
  return {
    preconditions: [{ kind: 'revision', table: 'cluster', id, revision: Internal.Revision }],
    changes: [{ kind: 'put', table: 'cluster', object }],
  };
}

/**
 * Roots to which managers lead nodes that were away: each makes the handshakes of all managers half a kilobyte longer. Who missed more
 * rotations joins again.
 */
const MAX_FORMER_ROOTS = 4;

/** The cluster with the new root in force. Its join tokens take the place of the old ones, which name a root that is gone. */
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
