import {
  type Constraint,
  hostNeedsOf,
  matchesConstraints,
  type Node,
  parseConstraints,
  type Service,
  type TaskSpec,
  unmetNeeds,
} from '../../../model/index.ts';

const NO_CONSTRAINTS: readonly Constraint[] = [];

/** Caches parsed constraints. Specs are immutable, so each list is parsed only once. */
const constraintCache = new WeakMap<readonly string[], readonly Constraint[]>();

export function constraintsOf(spec: TaskSpec | undefined): readonly Constraint[] {
  const expressions = spec?.Placement?.Constraints;
  if (expressions === undefined || expressions.length === 0) return NO_CONSTRAINTS;
  const cached = constraintCache.get(expressions);
  if (cached !== undefined) return cached;
  const constraints = parseConstraints(expressions);
  constraintCache.set(expressions, constraints);
  return constraints;
}

/** Reports whether a node changed in a way that affects which tasks may run on it. A new session does not count. */
export function placementChanged(before: Node | undefined, after: Node | undefined): boolean {
  return (
    before?.Spec !== after?.Spec ||
    before?.Description !== after?.Description ||
    before?.Status.State !== after?.Status.State ||
    before?.Status.Addr !== after?.Status.Addr ||
    before?.Internal.IsIsolated !== after?.Internal.IsIsolated ||
    before?.Internal.Role !== after?.Internal.Role
  );
}

/** A service that is only planned has no internal state. */
type GlobalService = Pick<Service, 'Spec'> & Partial<Pick<Service, 'Internal'>>;

/** Returns whether a node is up, is not drained and has what a global service requires. It may be paused. */
export function isEligibleForGlobal(service: GlobalService, node: Node): boolean {
  if (service.Internal?.SkippedRun === 'no-tasks') return false;
  if (node.Status.State === 'down' || node.Spec.Availability === 'drain') return false;
  const { TaskTemplate } = service.Spec;
  if (unmetNeeds(hostNeedsOf(TaskTemplate?.ContainerSpec, service.Spec.Labels), node).length > 0) return false;
  return matchesConstraints(constraintsOf(TaskTemplate), node);
}

/** Returns whether a global service may start a new task on this node. */
export function mayRunGlobal(service: GlobalService, node: Node | undefined): boolean {
  return node !== undefined && node.Spec.Availability !== 'pause' && isEligibleForGlobal(service, node);
}
