import { markPortClaims, markVolumeClaims, type Permissions, type ServiceSpec } from '../../../model/index.ts';

/**
 * Marks the volumes and ports that a user takes without a privilege, because only the nodes can tell whether they have another owner.
 *
 * @param permissions They are `undefined` for a caller with full access.
 * @param current The stored spec that `spec` replaces.
 */
export function markClaims(
  spec: ServiceSpec,
  permissions: Permissions | undefined,
  current?: ServiceSpec,
): ServiceSpec {
  const marked = markVolumeClaims(spec, permissions, current);
  return markPortClaims(marked, permissions, current);
}
