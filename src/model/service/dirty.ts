import { hasHttpRoutes } from '../ingress/routes.ts';
import { equalCanonical } from '../json/canonical.ts';
import type { Labels } from '../labels/lookup.ts';
import { matchesConstraints, parseConstraints } from '../node/constraint.ts';
import type { Node } from '../node/node.ts';
import { hasViewerSocket } from '../spec/api-socket.ts';
import { isSameImage } from '../spec/image.ts';
import type { TaskTemplate } from '../spec/task-template.ts';
import { hasStandby } from '../volume/local-volumes.ts';
import { normalPlacement, normalTask } from './equivalence.ts';
import { isExclusive } from './exclusive.ts';

/** How two task templates of a service differ. `placement` means that they differ in placement only. */
export type TemplateDifference = 'none' | 'placement' | 'other';

/** Whether two sets of service labels call for the same tasks. Most labels are policies, which affect no task. */
export function haveSameTaskEffects(a: Labels | undefined, b: Labels | undefined): boolean {
  return (
    haveSameContainerEffects(a, b) &&
    isExclusive(a) === isExclusive(b) &&
    hasStandby({ Labels: a }) === hasStandby({ Labels: b })
  );
}

/**
 * Whether the tasks that were created with the labels `old` can keep running with the labels `current`.
 *
 * Turning on a standby replaces no task, because the conversion of its volumes restarts it anyway. The leader gives a
 * running task `HasStandby` and a `LeaseGrant` instead, which have the effects of the two labels.
 */
export function labelsKeepTasks(old: Labels | undefined, current: Labels | undefined): boolean {
  const gainsStandby = !hasStandby({ Labels: old }) && hasStandby({ Labels: current });
  if (!gainsStandby) return haveSameTaskEffects(old, current);
  const losesLease = isExclusive(old) && !isExclusive(current);
  return haveSameContainerEffects(old, current) && !losesLease;
}

function haveSameContainerEffects(a: Labels | undefined, b: Labels | undefined): boolean {
  return hasViewerSocket(a) === hasViewerSocket(b) && hasHttpRoutes(a) === hasHttpRoutes(b);
}

/** Compares the normal forms of two templates. The service's name does not count, and neither do most of its labels. */
export function templateDifference(old: TaskTemplate, current: TaskTemplate): TemplateDifference {
  if (!labelsKeepTasks(old.ServiceLabels, current.ServiceLabels)) return 'other';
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
