/** Keeps the data of a deployed stack on one node, as under Compose, so that the loss of any other node does not break it. */

import { compareText } from '../../../base/index.ts';
import {
  dataMounts,
  hasOneReplica,
  type NodeId,
  rebuildsVolumes,
  runsOnAnyNode,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  staysOnOneNode,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Reports whether a service has one copy of its data, and its file leaves the choice of the node to the scheduler. */
function keepsOneCopy(spec: ServiceSpec): boolean {
  if (dataMounts(spec).length === 0 || volumeAffinityOf(spec) !== 'require') return false;
  const isSpread = runsOnAnyNode(spec) || rebuildsVolumes(spec) || spec.TaskTemplate?.Placement?.Preferences?.length;
  return !isSpread && (hasOneReplica(spec) || staysOnOneNode(spec));
}

/**
 * Returns the nodes to prefer for the new data of some services that run together. The node with the most volumes of their stack
 * comes first. A stack of the docker CLI has none, because its users expect Swarm to spread its services.
 */
export function nodesWithStackData(view: View, services: readonly Service[]): NodeId[] {
  const stack = services.find(({ Spec }) => keepsOneCopy(Spec))?.Spec.Labels?.[STACK_LABEL];
  if (stack === undefined || view.get('stack', stackId(stack)) === undefined) return [];
  const writers = [...view.find('service', 'stack', stack)].filter(({ Spec }) => keepsOneCopy(Spec));
  const records = new Set(writers.flatMap(({ ID }) => [...view.find('volumeRecord', 'service', ID)]));
  const local = [...records].filter(({ IsShared }) => !IsShared);
  const byNode = [...Map.groupBy(local, ({ NodeID }) => NodeID)];
  return byNode.sort(([a, ofA], [b, ofB]) => ofB.length - ofA.length || compareText(a, b)).map(([nodeId]) => nodeId);
}
