/** Decides whether the replicas of a Compose service share their data on one node, as they do under Compose. */
import {
  hasComposeStartup,
  hasOneReplica,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  spreadsReplicas,
  unsharedData,
  withCompanions,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { copiesOf, mayHaveData } from './placement.ts';
import { isLeftBehind } from './records.ts';

/**
 * Reports whether further replicas of a service belong on the node that has its data. They do not if several nodes have
 * their own copies already, because all but one of those would be left behind.
 */
export function canShareData(view: View, spec: ServiceSpec): boolean {
  const names = unsharedData(spec);
  if (spec.Mode?.Replicated === undefined || names.length === 0 || spreadsReplicas(spec)) return false;
  const stack = spec.Labels?.[STACK_LABEL];
  return names.every((name) => {
    const copies = copiesOf(view, { name, stack, isWritable: true });
    const used = copies.filter((record) => mayHaveData(view, record) && !isLeftBehind(record));
    return new Set(used.map(({ NodeID }) => NodeID)).size <= 1;
  });
}

export function withSharedData(spec: ServiceSpec): ServiceSpec {
  return withCompanions(spec, [spec.Name ?? '']);
}

/** Reports whether the replicas of a deployed service with one replica would share its data, if it got more. */
export function sharesDataWhenScaled(view: View, { Spec }: Service): boolean {
  return hasComposeStartup(Spec) && hasOneReplica(Spec) && canShareData(view, Spec);
}
