import { equalCanonical } from '../json/canonical.ts';
import { matchesConstraints, parseConstraints } from '../node/constraint.ts';
import type { Node } from '../node/node.ts';
import type { TaskTemplate } from '../task-template/task-template.ts';
import { hasViewerSocket } from './api-socket.ts';
import { normalPlacement, normalTask } from './equivalence.ts';

/** How two task templates of a service differ. `placement` means that they differ in placement only. */
export type TemplateDifference = 'none' | 'placement' | 'other';

/** Compares the normal forms of two templates. Of the service's name and labels, only `ruche.api.role` counts. */
export function templateDifference(old: TaskTemplate, current: TaskTemplate): TemplateDifference {
  if (hasViewerSocket(old.ServiceLabels) !== hasViewerSocket(current.ServiceLabels)) return 'other';
  if (!equalCanonical(normalTask(old.Spec, old.EndpointSpec), normalTask(current.Spec, current.EndpointSpec)))
    return 'other';
  return equalCanonical(normalPlacement(old.Spec.Placement), normalPlacement(current.Spec.Placement))
    ? 'none'
    : 'placement';
}

/**
 * Whether a task can keep running although its template differs from `current`. As in SwarmKit, it can if there is no
 * difference, or if only the placement changed and its node satisfies the new constraints. Preferences, platforms and
 * the per-node replica limit are ignored.
 */
export function canKeepTask(difference: TemplateDifference, current: TaskTemplate, node: Node | undefined): boolean {
  if (difference !== 'placement') return difference === 'none';
  return node !== undefined && matchesConstraints(parseConstraints(current.Spec.Placement?.Constraints ?? []), node);
}
