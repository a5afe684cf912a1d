import {
  type Cluster,
  featureLevels,
  isFeatureLevelHeld,
  type Node,
  type NodeId,
  type RucheVersion,
  releaseOfLevel,
  rucheVersionOf,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { type Loop, MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { affectsMembership } from '../members/index.ts';
import { findInheritedAccess } from './inherited-access.ts';

/**
 * Creates the loop that raises the cluster's feature level to the newest one supported by all managers, reachable or
 * not, and all workers that are not down. The level stays as it is while an administrator holds it.
 *
 * A state from before the previous release is raised to `featureLevels.OldestLevel` at once, even if it is held, because this
 * version cannot write the formats of a lower level.
 *
 * A worker that returns with an older version is rejected until it is upgraded. The loop scans all nodes at the start
 * of a leadership term, and afterward only those that change.
 */
export function featureLevelLoop(): Loop {
  const marked = new Set<NodeId>();
  /** The versions of the nodes that count toward the level. */
  const versions = new Map<NodeId, RucheVersion>();
  const managers = new Set<NodeId>();
  /** Number of counted nodes by their newest supported level. There are only ever a few distinct levels. */
  const newest = new Map<number, number>();
  let isStarting = false;

  const count = ({ NewestLevel }: RucheVersion, change: 1 | -1) => {
    const total = (newest.get(NewestLevel) ?? 0) + change;
    if (total === 0) newest.delete(NewestLevel);
    else newest.set(NewestLevel, total);
  };

  const updateNode = (id: NodeId, node: Node | undefined) => {
    const before = versions.get(id);
    if (before !== undefined) count(before, -1);
    versions.delete(id);
    managers.delete(id);
    if (node === undefined) return;
    if (affectsMembership(node)) managers.add(id);
    else if (node.Status.State === 'down') return;
    const version = rucheVersionOf(node.Description);
    versions.set(id, version);
    count(version, 1);
  };

  return {
    name: 'feature-level',
    start() {
      for (const collection of [marked, versions, managers, newest]) collection.clear();
      isStarting = true;
      return undefined;
    },
    dependsOn: ({ table }) => table === 'node' || table === 'cluster',
    mark(commit) {
      for (const changed of commit.changes) if (affectsLevel(changed)) marked.add(changed.id as NodeId);
    },
    reconcile(view, { work = { objectsLeft: MAX_OBJECTS_PER_PASS } }) {
      const cluster = view.cluster();
      if (cluster !== undefined && cluster.Internal.FeatureLevel < featureLevels.OldestLevel)
        return [raiseToOldest(view, cluster)];
      if (isStarting) for (const { ID } of view.list('node')) marked.add(ID);
      isStarting = false;
      for (const id of marked) {
        if (work.objectsLeft-- <= 0) return [];
        marked.delete(id);
        updateNode(id, view.get('node', id));
      }
      const level = Math.min(...newest.keys());
      if (cluster === undefined || managers.size === 0) return [];
      if (isFeatureLevelHeld(cluster) || level <= cluster.Internal.FeatureLevel) return [];
      return [raise(view, cluster, level, [...managers])];
    },
    nextDeadline: () => (marked.size > 0 || isStarting ? Number.NEGATIVE_INFINITY : undefined),
  };
}

/** Most node writes change none of these fields. */
function affectsLevel({ table, before, after }: Changed): boolean {
  if (table !== 'node') return false;
  if (before === undefined || after === undefined) return true;
  return (
    before.Description?.Internal !== after.Description?.Internal ||
    before.Status.State !== after.Status.State ||
    affectsMembership(before) !== affectsMembership(after)
  );
}

/** Such a state is older than the defaults of version 0.7, so it keeps what they would take away. */
function raiseToOldest(view: View, cluster: Cluster): Transaction {
  const FeatureLevel = featureLevels.OldestLevel;
  const FeatureVersion = `${releaseOfLevel[FeatureLevel]}.0`;
  const Internal = { ...cluster.Internal, FeatureLevel, FeatureVersion, InheritedAccess: findInheritedAccess(view) };
  return putIfUnchanged('cluster', { ...cluster, Internal });
}

/** The preconditions fail if a manager reports another version, or the level is held, before the change commits. */
function raise(view: View, cluster: Cluster, FeatureLevel: number, managers: readonly NodeId[]): Transaction {
  const managerNodes = managers.map((id) => view.get('node', id)).filter((node) => node !== undefined);
  const versions = managerNodes.map(({ Description }) => rucheVersionOf(Description));
  const FeatureVersion =
    versions.find(({ NewestLevel }) => NewestLevel === FeatureLevel)?.Version ?? versions[0]?.Version;
  const Internal = {
    ...cluster.Internal,
    FeatureLevel,
    ...(FeatureVersion !== undefined && { FeatureVersion }),
  };
  const preconditions = [unchanged('cluster', cluster), ...managerNodes.map((node) => unchanged('node', node))];
  return { preconditions, changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }] };
}
