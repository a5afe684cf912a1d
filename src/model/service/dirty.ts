import { equalCanonical } from '../json/canonical.ts';
import { matchesConstraints, parseConstraints } from '../node/constraint.ts';
import type { Node } from '../node/node.ts';
import type { TaskTemplate } from '../task-template/task-template.ts';

/** How two task templates of a service differ. `placement` means that they differ in placement only. */
export type TemplateDifference = 'none' | 'placement' | 'other';

/** Compares the parts of two templates that affect tasks. The service's name and labels are ignored. */
export function templateDifference(old: TaskTemplate, current: TaskTemplate): TemplateDifference {
  if (!equalCanonical(old.EndpointSpec, current.EndpointSpec)) return 'other';
  const { Placement: oldPlacement, ...oldRest } = old.Spec;
  const { Placement, ...rest } = current.Spec;
  if (!equalCanonical(oldRest, rest)) return 'other';
  return equalCanonical(oldPlacement, Placement) ? 'none' : 'placement';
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
