import type { Instant } from '../../base/index.ts';
import type { Node, ServiceId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { entryOf, failedAt, specKey } from './node-set.ts';
import { Candidate, FAILURES_TO_AVOID } from './candidate.ts';
import { type Reason, reasonsOf } from './reasons.ts';
import { requestKey, ServiceAccounts } from './request.ts';

/** What a node says to one more task of a spec. */
export interface NodeAnswer {
  readonly reasons: readonly Reason[];
  /** Tasks that shall run there, and those of the service among them. */
  readonly tasks: number;
  readonly tasksOfService: number;
  /** Tasks of the spec that failed there in the last minutes, as far as they are not deleted yet. */
  readonly failures: number;
  /** They are so many that other nodes come first. */
  readonly isAvoided: boolean;
}

/**
 * Why a node would take one more task of a spec at store time `now`, or would not, from the store alone; `undefined` for a spec that is
 * gone. Walks the node's tasks.
 */
export function explainNode(
  view: View,
  node: Node,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
  now: Instant,
): NodeAnswer | undefined {
  const template = view.template(spec.serviceId, spec.specVersion);
  if (template === undefined) return undefined;
  const candidate = new Candidate(node);
  const services = new ServiceAccounts();
  for (const task of view.tasksOfNode(node.ID)) {
    const entry = entryOf(view, task, services);
    if (entry !== undefined) candidate.take(entry);
    const at = failedAt(task, now);
    if (at !== undefined) candidate.noteFailure(specKey(task), at);
  }
  const request = services.ofTemplate(view, template);
  const failures = candidate.failuresOf(requestKey(request), now);
  return {
    reasons: reasonsOf(candidate, request),
    tasks: candidate.activeTasks,
    tasksOfService: request.service.activeOn(candidate),
    failures,
    isAvoided: failures >= FAILURES_TO_AVOID,
  };
}
