import { type Constraint, type Node, parseConstraints, type TaskSpec } from '../../model/index.ts';

const none: readonly Constraint[] = [];

/** Specs are replaced, never changed, so each list is parsed once, however many tasks and nodes are held against it. */
const parsed = new WeakMap<readonly string[], readonly Constraint[]>();

/** The placement constraints of a spec. */
export function constraintsOf(spec: TaskSpec | undefined): readonly Constraint[] {
  const texts = spec?.Placement?.Constraints;
  if (texts === undefined || texts.length === 0) return none;
  const known = parsed.get(texts);
  if (known !== undefined) return known;
  const constraints = parseConstraints(texts);
  parsed.set(texts, constraints);
  return constraints;
}

/** Whether anything changed on a node that decides which tasks may be there. A new session does not count. */
export function placementChanged(before: Node | undefined, after: Node | undefined): boolean {
  return (
    before?.Spec !== after?.Spec ||
    before?.Description !== after?.Description ||
    before?.Status.State !== after?.Status.State ||
    before?.Status.Addr !== after?.Status.Addr ||
    before?.Internal.Role !== after?.Internal.Role
  );
}
