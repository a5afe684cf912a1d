/** The leader runs an operation without a caller, so its handler authorizes everything that the operation can do. */
import type { Permissions, Service, StackOperation } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { authorityOf } from './stack-rules.ts';
import { checkAutomaticRollback, checkService } from './write-rules.ts';

/** Returns the stacks of an operation, with `undefined` for what is in none. */
function scopeOf({ Operation: { Stacks, HasOutsiders } }: StackOperation): Array<string | undefined> {
  return HasOutsiders || Stacks.length === 0 ? [...Stacks, undefined] : [...Stacks];
}

/** The status of an operation has the log of a failed task, which can contain the secret that was rotated. */
export function maySeeOperation(permissions: Permissions | undefined, operation: StackOperation): boolean {
  return permissions === undefined || scopeOf(operation).every((stack) => permissions.operates(stack));
}

export function authorizeRestart(view: View, permissions: Permissions | undefined, services: readonly Service[]): void {
  if (permissions === undefined || permissions.isAdmin) return;
  const authority = authorityOf(view, permissions);
  for (const service of services) {
    checkService(authority, `the current spec of service ${service.Spec.Name}`, service.Spec);
    checkAutomaticRollback(authority, service, service.Spec);
  }
}

/** Canceling a rotation updates its services again. */
export function authorizeCancellation(
  view: View,
  permissions: Permissions | undefined,
  operation: StackOperation,
): void {
  const changed = operation.Deployment.Services.filter(({ Action }) => Action !== 'none');
  authorizeRestart(
    view,
    permissions,
    changed.flatMap(({ Name }) => view.byName('service', Name)),
  );
}
