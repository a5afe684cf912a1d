import {
  type ConditionType,
  conditionsOf,
  conditionTraits,
  conditionTypes,
  type Node,
  type NodeCondition,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** What decides whether a condition keeps a task off a node. */
export interface ConditionNeeds {
  /** Whether the task uses a swarm network or the routing mesh. */
  readonly usesDataPath: boolean;
  /** The conditions that the task accepts because it has no better node. */
  readonly tolerated?: readonly ConditionType[];
}

/** Returns the conditions of a node that keep a task off it. */
export function blockingConditions(node: Node, { usesDataPath, tolerated }: ConditionNeeds): readonly NodeCondition[] {
  const conditions = conditionsOf(node);
  if (conditions.length === 0) return conditions;
  return conditions.filter(({ Type }) => {
    const isRelevant = usesDataPath || conditionTraits[Type].affectsOnlyNetworks !== true;
    return isRelevant && tolerated?.includes(Type) !== true;
  });
}

/**
 * Returns the conditions that a task accepts if no healthy node can take it. It scans the nodes only if some have
 * conditions.
 *
 * A condition that most available nodes have probably has a shared cause or is a false alarm, so it must not stop all
 * scheduling. If most nodes have conditions of different types, those that let tasks start are accepted too.
 */
export function toleratedConditions(view: View): readonly ConditionType[] {
  const affected = [...view.find('node', 'has', 'conditions')].filter(isAvailable);
  if (affected.length === 0) return [];
  let available = 0;
  for (const node of view.list('node')) {
    if (isAvailable(node)) available++;
    if (affected.length <= available / 2) return [];
  }
  const counts = Map.groupBy(affected.flatMap(conditionsOf), ({ Type }) => Type);
  return conditionTypes.filter((type) => {
    const count = counts.get(type)?.length ?? 0;
    return count > available / 2 || (count > 0 && conditionTraits[type].mayStartTasks);
  });
}

const toleratedAtIndex = new WeakMap<View, { readonly index: number; readonly types: readonly ConditionType[] }>();

/** Like `toleratedConditions`, for callers that ask once per node. It may miss changes that are not committed yet. */
export function cachedToleratedConditions(view: View): readonly ConditionType[] {
  const cached = toleratedAtIndex.get(view);
  if (cached?.index === view.index) return cached.types;
  const types = toleratedConditions(view);
  toleratedAtIndex.set(view, { index: view.index, types });
  return types;
}

function isAvailable({ Status, Spec }: Node): boolean {
  return Status.State === 'ready' && (Spec.Availability ?? 'active') === 'active';
}
