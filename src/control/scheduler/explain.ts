import type { Instant } from '../../base/index.ts';
import type { Node, ServiceId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import { createEntry, failedAt, specKey } from './node-set.ts';
import { type Reason, rejectionReasons } from './reasons.ts';
import { requestKey, ServiceStates } from './request.ts';

/** The result of evaluating a node for one more task of a spec. */
export interface NodeExplanation {
  readonly reasons: readonly Reason[];
  /** Number of active tasks on the node. `tasksOfService` counts those of this service. */
  readonly tasks: number;
  readonly tasksOfService: number;
  /** Number of recent failures of the spec on the node, counting only tasks that are still in the store. */
  readonly failures: number;
  /** Whether there are enough failures for the scheduler to prefer other nodes. */
  readonly isAvoided: boolean;
}

/**
 * Explains whether a node can take one more task of a spec at store time `now`, using only the store. Returns
 * `undefined` if the spec no longer exists. Scans the node's tasks.
 */
export function explainNode(
  view: View,
  node: Node,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
  now: Instant,
): NodeExplanation | undefined {
  const template = view.template(spec.serviceId, spec.specVersion);
  if (template === undefined) return undefined;
  const candidate = new Candidate(node);
  const services = new ServiceStates();
  for (const task of view.tasksOfNode(node.ID)) {
    const entry = createEntry(view, task, services);
    if (entry !== undefined) candidate.reserve(entry);
    const at = failedAt(task, now);
    if (at !== undefined) candidate.recordFailure(specKey(task), at);
  }
  const request = services.requestForTemplate(view, template);
  const failures = candidate.recentFailures(requestKey(request), now);
  return {
    reasons: rejectionReasons(candidate, request),
    tasks: candidate.activeTasks,
    tasksOfService: request.service.activeOn(candidate),
    failures,
    isAvoided: failures >= FAILURE_THRESHOLD,
  };
}
