import { hasHttpRoutes } from '../ingress/routes.ts';
import { equalCanonical } from '../json/canonical.ts';
import type { Labels } from '../labels/lookup.ts';
import { matchesConstraints, parseConstraints } from '../node/constraint.ts';
import type { Node } from '../node/node.ts';
import type { TaskTemplate } from '../task-template/task-template.ts';
import { hasViewerSocket } from './api-socket.ts';
import { normalPlacement, normalTask } from './equivalence.ts';
import { isExclusive } from './exclusive.ts';
import { isSameImage } from './image.ts';
import { hasStandby } from './local-volumes.ts';

/** How two task templates of a service differ. `placement` means that they differ in placement only. */
export type TemplateDifference = 'none' | 'placement' | 'other';

/** Whether two sets of service labels call for the same tasks. Most labels are policies, which affect no task. */
export function haveSameTaskEffects(a: Labels | undefined, b: Labels | undefined): boolean {
  return (
    hasViewerSocket(a) === hasViewerSocket(b) &&
    hasHttpRoutes(a) === hasHttpRoutes(b) &&
    isExclusive(a) === isExclusive(b) &&
    hasStandby({ Labels: a }) === hasStandby({ Labels: b })
  );
}

/** Compares the normal forms of two templates. The service's name does not count, and neither do most of its labels. */
export function templateDifference(old: TaskTemplate, current: TaskTemplate): TemplateDifference {
  if (!haveSameTaskEffects(old.ServiceLabels, current.ServiceLabels)) return 'other';
  if (!isSameImage(old.Image, current.Image)) return 'other';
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
