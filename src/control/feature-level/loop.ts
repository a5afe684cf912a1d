import { type Cluster, type Node, type NodeId, type RucheVersion, rucheVersionOf } from '../../model/index.ts';
import type { Changed, Precondition, Transaction, View } from '../../store/index.ts';
import { type Loop, MAX_OBJECTS_PER_ACT } from '../runtime/loop.ts';

/**
 * Raises the cluster's feature level to the newest that all managers can take part in, whether they are there or not, and all workers that are not
 * down: a worker that comes back with an older version is refused until it is upgraded. Looks at all nodes when a leadership begins; else only at
 * those that change.
 */
export function featureLevelLoop(): Loop {
  const marked = new Set<NodeId>();
  /** What those can do that count. */
  const counting = new Map<NodeId, RucheVersion>();
  const managers = new Set<NodeId>();
  /** How many of those that count have a level as their newest: there are never more than a few. */
  const newest = new Map<number, number>();
  let isStarting = false;

  const count = ({ NewestLevel }: RucheVersion, change: 1 | -1) => {
    const total = (newest.get(NewestLevel) ?? 0) + change;
    if (total === 0) newest.delete(NewestLevel);
    else newest.set(NewestLevel, total);
  };

  const look = (id: NodeId, node: Node | undefined) => {
    const before = counting.get(id);
    if (before !== undefined) count(before, -1);
    counting.delete(id);
    managers.delete(id);
    if (node === undefined) return;
    if (isManager(node)) managers.add(id);
    else if (node.Status.State === 'down') return;
    const version = rucheVersionOf(node.Description);
    counting.set(id, version);
    count(version, 1);
  };

  return {
    name: 'feature-level',
    start() {
      for (const known of [marked, counting, managers, newest]) known.clear();
      isStarting = true;
      return undefined;
    },
    mark(commit) {
      for (const changed of commit.changes) if (concerns(changed)) marked.add(changed.id as NodeId);
    },
    act(view, { work = { objectsLeft: MAX_OBJECTS_PER_ACT } }) {
      if (isStarting) for (const { ID } of view.list('node')) marked.add(ID);
      isStarting = false;
      for (const id of marked) {
        if (work.objectsLeft-- <= 0) return [];
        marked.delete(id);
        look(id, view.get('node', id));
      }
      const cluster = view.cluster();
      const level = Math.min(...newest.keys());
      if (cluster === undefined || managers.size === 0 || level <= cluster.Internal.FeatureLevel) return [];
      return [raise(view, cluster, level, [...managers])];
    },
    nextDeadline: () => (marked.size > 0 || isStarting ? Number.NEGATIVE_INFINITY : undefined),
  };
}

/** By its role, by the wish for one, or by its place in the log, which it has for some time before and after. */
function isManager({ Spec, Internal, ManagerStatus }: Node): boolean {
  return Spec.Role === 'manager' || Internal.Role === 'manager' || ManagerStatus !== undefined;
}

/** Most writes of a node are of none of these. */
function concerns({ table, before, after }: Changed): boolean {
  if (table !== 'node') return false;
  if (before === undefined || after === undefined) return true;
  return (
    before.Description?.Internal !== after.Description?.Internal ||
    before.Status.State !== after.Status.State ||
    isManager(before) !== isManager(after)
  );
}

/** A manager that is started with another version meanwhile says so before it takes part: then this comes to nothing. */
function raise(view: View, cluster: Cluster, FeatureLevel: number, managers: readonly NodeId[]): Transaction {
  const found = managers.map((id) => view.get('node', id)).filter((node) => node !== undefined);
  const able = found.map(({ Description }) => rucheVersionOf(Description));
  const FeatureVersion = able.find(({ NewestLevel }) => NewestLevel === FeatureLevel)?.Version ?? able[0]?.Version;
  const Internal = { ...cluster.Internal, FeatureLevel, ...(FeatureVersion !== undefined && { FeatureVersion }) };
  const preconditions = [
    { kind: 'revision', table: 'cluster', id: cluster.ID, revision: cluster.Internal.Revision } as const,
    ...found.map(
      ({ ID: id, Internal: { Revision } }): Precondition => ({
        kind: 'revision',
        table: 'node',
        id,
        revision: Revision,
      }),
    ),
  ];
  return { preconditions, changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }] };
}
