import { reachable } from '../../../base/index.ts';
import { type Mount, type Node, type Service, volumeAffinityOf } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { dataMountsOn, localMountsOn, type Replica, replicasOf } from '../../volumes/records/index.ts';
import { RuleGraph } from './relations.ts';
import { directTies, findUnboundServices } from './ties.ts';

/** The members of a group that are on the source of a move. */
export interface MovingGroup {
  /** The replicas that the move stops and takes along. */
  readonly replicas: readonly Replica[];
  /** The replicas without data that the scheduler replaces afterward, because of their rules. */
  readonly followers: readonly Replica[];
  /** The replicas without data that stay, although the rules of other members require their node. */
  readonly unbound: readonly Replica[];
}

const sourceOf = ({ Source = '' }: Mount) => Source;

/**
 * Returns the group of a replica whose data moves to another node.
 *
 * A move differs from the other operations on a group in three ways. It takes a replica that only reads a volume even if no rule ties
 * it to the writer, because that replica would keep reading the old copy. It leaves the other replicas of the same service unless they
 * have a tie, because a move is how a user spreads replicas that have their own data. And it leaves a required service that already
 * has a replica on the target, because the rule holds there.
 *
 * @param neighbors The replicas on `source` that mount a volume.
 */
export function findMovingGroup(
  view: View,
  first: Replica,
  neighbors: readonly Replica[],
  { source, target }: Record<'source' | 'target', Node>,
): MovingGroup {
  const rules = new RuleGraph(view);
  const isMissingOnTarget = (service: Service) => replicasOf(view, service).every(({ nodeId }) => nodeId !== target.ID);
  const tiesOf = (service: Service) => {
    const { leaders, followers } = directTies(rules, service);
    return [...leaders.filter(isMissingOnTarget), ...followers];
  };
  const movable = [first, ...neighbors.filter(({ key, slot }) => slot !== undefined && key !== first.key)];
  const written = new Set(movable.flatMap((replica) => dataMountsOn(replica, source).map(sourceOf)));
  const volumesOf = new Map(movable.map((replica) => [replica, new Set(localMountsOn(replica, source).map(sourceOf))]));
  // The scheduler replaces a task with `ruche.volume.affinity=none` like one without volumes.
  const withData = movable.filter(
    (replica) => volumeAffinityOf(replica.service.Spec) !== 'none' && dataMountsOn(replica, source).length > 0,
  );
  const replicas = reachable([first], (replica) => {
    const shared = written.intersection(volumesOf.get(replica) ?? new Set<string>());
    const sharers = movable.filter((other) => volumesOf.get(other)?.isDisjointFrom(shared) === false);
    const tied = reachable(tiesOf(replica.service), tiesOf);
    return [...withData.filter(({ service }) => tied.has(service)), ...sharers];
  });

  const moved = new Set(Array.from(replicas, ({ service }) => service));
  const others = [...reachable(moved, tiesOf).difference(moved)];
  const unbound = findUnboundServices(view, others, moved);
  const onSource = (service: Service) => {
    const all = replicasOf(view, service);
    // A service whose tasks all wait for a node, as during a drain, needs room on the target too.
    return all.every(({ nodeId }) => nodeId === undefined) ? all : all.filter(({ nodeId }) => nodeId === source.ID);
  };
  return {
    replicas: [...replicas],
    followers: others.filter((service) => !unbound.includes(service)).flatMap(onSource),
    unbound: unbound.flatMap(onSource),
  };
}
