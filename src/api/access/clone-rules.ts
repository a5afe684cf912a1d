import type { Permissions, RevisionService } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { serviceRequirements } from './privileges.ts';
import { requireHardenedRunc } from './runtime-rules.ts';
import { authorityOf } from './stack-rules.ts';
import { check } from './write-rules.ts';

/**
 * Requires what running a command in the original services would. A sealed copy needs fewer privileges, but it has their
 * secrets and their data.
 */
export function authorizeClone(
  view: View,
  permissions: Permissions | undefined,
  services: readonly RevisionService[],
): void {
  if (permissions === undefined || permissions.isAdmin) return;
  const authority = authorityOf(view, permissions);
  for (const { Spec } of services)
    check(authority, `service ${Spec.Name}`, Spec, serviceRequirements(authority, Spec, true, Spec));
  requireHardenedRunc(authority);
}
