import {
  dataMounts,
  drainPolicy,
  hasFixedHostPort,
  isExclusive,
  labelValue,
  maxUnavailable,
  restartPolicy,
  type Service,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isUp, replicasOf } from '../../replicas/state/index.ts';
import { isLive, isOutdated, isPaused, isReplicated, isRolling, needsPrimary } from '../../replicas/tasks/index.ts';
import { RuleGraph } from '../groups/index.ts';

/** Why the tasks of a service must stay where they are. */
export interface Obstacle {
  /** A clause about the service, such as `it has a local volume`. */
  readonly reason: string;
  /** Whether the obstacle is a state of the service, as opposed to a part of its spec. */
  readonly isTemporary: boolean;
}

/**
 * Returns why a service cannot start a rebalancing now, if there is a reason. It reads the service's tasks.
 *
 * @param rules A graph to share between the calls for many services.
 */
export function findObstacle(view: View, service: Service, rules = new RuleGraph(view)): Obstacle | undefined {
  const lasting = obstacleInSpec(rules, service);
  if (lasting !== undefined) return { reason: lasting, isTemporary: false };
  const temporary = obstacleInState(view, service);
  return temporary === undefined ? undefined : { reason: temporary, isTemporary: true };
}

function obstacleInSpec(rules: RuleGraph, service: Service): string | undefined {
  const { Spec } = service;
  if (!isReplicated(service)) return 'it is not a replicated service';
  if (labelValue(Spec, 'ruche.rebalance') === 'never') return 'it has the label ruche.rebalance=never';
  if (restartPolicy(Spec.TaskTemplate ?? {}).condition === 'none') return 'its restart condition is none';
  if (isExclusive(Spec.Labels)) return 'it has the label ruche.unreachable.action=stop';
  if (needsPrimary(service)) return 'it has a primary';
  // A rebalancing starts the new task first, which a budget forbids.
  if (maxUnavailable(Spec) !== undefined) return 'it has the label ruche.max-unavailable';
  if (dataMounts(Spec).length > 0) return 'it has a local volume';
  const writable = (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(({ ReadOnly }) => ReadOnly !== true);
  // The default type of a mount is `bind`.
  if (writable.some(({ Type = 'bind' }) => Type === 'bind')) return 'it has a writable bind mount';
  if (hasFixedHostPort(Spec)) return 'it publishes a fixed port on its nodes';
  if (labelValue(Spec, 'ruche.drain.order') === 'stop-first') return 'it has the label ruche.drain.order=stop-first';
  const hasSharedVolume = writable.some(({ Type, Source }) => Type !== 'tmpfs' && Boolean(Source));
  if (hasSharedVolume && drainPolicy(Spec).order === 'stop-first')
    return 'its old and new task would both write to a shared volume, and its update order is stop-first';
  const relations = rules.relationsOf(service);
  const isFollowed = relations?.incoming.some(({ rule }) => rule.kind === 'with') === true;
  if (isFollowed || (relations?.groups.length ?? 0) > 0) return 'ruche.placement.with keeps other tasks beside it';
  return undefined;
}

function obstacleInState(view: View, service: Service): string | undefined {
  if (service.Internal.Rebalance?.State === 'moving') return 'it is being rebalanced';
  if (isPaused(service)) return 'its update is paused';
  const live = [...view.tasksOfService(service.ID)].filter(isLive);
  if (isRolling(service) || live.some((task) => isOutdated(view, service, task))) return 'it is being updated';
  const { storeTime: now } = view;
  const { replicas, desired } = replicasOf(view, service, { since: now, now, version: 'any' });
  const isSteady = live.length === desired && replicas.every(isUp);
  return isSteady ? undefined : 'some of its tasks are starting, stopping, missing or not ready';
}
