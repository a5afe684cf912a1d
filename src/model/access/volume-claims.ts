/**
 * An operator can mount a volume without a privilege by claiming it for their stack. Managers do not know the volumes of a
 * node, so the node compares the claim with the label of a volume that already exists.
 */
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { STACK_LABEL } from './grant.ts';
import type { Permissions } from './permissions.ts';

/** This label on a mount means that an existing volume without a stack label must not be used. */
export const VOLUME_CLAIM_LABEL = 'ruche.volume.claimed';

/** Returns the stack that claims a volume: the mount has its label, and the name starts with `STACK_`. */
export function claimingStack({ Source = '', VolumeOptions }: Mount): string | undefined {
  const stack = VolumeOptions?.Labels?.[STACK_LABEL];
  return stack !== undefined && Source.startsWith(`${stack}_`) ? stack : undefined;
}

/**
 * Adds `VOLUME_CLAIM_LABEL` to the new claims of a user who lacks the privilege for the volume. A volume that the service
 * already has keeps the label or its absence, so that a deployment by another user does not replace the tasks.
 *
 * @param permissions They are `undefined` for a caller with full access.
 * @param current The stored spec that `spec` replaces.
 */
export function markVolumeClaims(
  spec: ServiceSpec,
  permissions: Permissions | undefined,
  current?: ServiceSpec,
): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec;
  const currentMounts = current?.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const currentClaims = new Map(
    currentMounts.filter(isVolumeClaim).map((mount) => [mount.Source, mount.VolumeOptions?.Labels] as const),
  );
  const needsLabel = (mount: Mount): boolean => {
    if (!isVolumeClaim(mount)) return false;
    const labels = currentClaims.get(mount.Source);
    // A service that has moved to another stack makes a new claim.
    if (labels?.[STACK_LABEL] === claimingStack(mount)) return labels?.[VOLUME_CLAIM_LABEL] !== undefined;
    return permissions !== undefined && !permissions.allowsIn(claimingStack(mount), `volume:${mount.Source}`);
  };
  if (!container?.Mounts?.some(needsLabel)) return spec;
  const Mounts = container.Mounts.map((mount) => (needsLabel(mount) ? withClaimLabel(mount) : mount));
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Mounts } } };
}

function isVolumeClaim(mount: Mount): boolean {
  return mount.Type === 'volume' && claimingStack(mount) !== undefined;
}

function withClaimLabel(mount: Mount): Mount {
  const Labels = { ...mount.VolumeOptions?.Labels, [VOLUME_CLAIM_LABEL]: 'true' };
  return { ...mount, VolumeOptions: { ...mount.VolumeOptions, Labels } };
}
