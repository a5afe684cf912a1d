import type { EngineVolume } from '../../engine/index.ts';
import { claimingStack, type Mount, STACK_LABEL, VOLUME_CLAIM_LABEL } from '../../model/index.ts';
import { agentError } from '../errors.ts';

type DriverConfig = NonNullable<NonNullable<Mount['VolumeOptions']>['DriverConfig']>;

/** Returns the named volumes for which the spec sets a driver or driver options. Other mounts accept any volume. */
export function configuredVolumes(mounts: readonly Mount[]): ReadonlyArray<readonly [name: string, DriverConfig]> {
  return mounts.flatMap(({ Type, Source = '', VolumeOptions: { DriverConfig: config = {} } = {} }) =>
    Type === 'volume' && Source !== '' && Object.keys(config).length > 0 ? [[Source, config] as const] : [],
  );
}

/**
 * Throws if an existing volume differs from the spec. Engines apply a driver and its options only when they create a
 * volume, so the task would otherwise use the old storage without any notice. The error names the options but not their
 * values, which can contain passwords.
 */
export function checkExistingVolume(name: string, { Name, Options }: DriverConfig, existing: EngineVolume): void {
  const withoutTag = (driver: string) => driver.replace(/:latest$/, '');
  if (Name !== undefined && withoutTag(Name) !== withoutTag(existing.driver))
    throw agentError('volume-config-changed', { name, difference: `the driver ${existing.driver} instead of ${Name}` });
  // An engine does not know the options of a plugin's volume that another node created.
  const areOptionsKnown = existing.driver === 'local' || Object.keys(existing.options).length > 0;
  if (Options === undefined || !areOptionsKnown) return;
  const changed = Object.keys({ ...Options, ...existing.options }).filter(
    (option) => Options[option] !== existing.options[option],
  );
  if (changed.length > 0)
    throw agentError('volume-config-changed', { name, difference: `different driver options (${changed.join(', ')})` });
}

/** Returns the named volumes that a stack declares as its own. An external volume has no label in the spec. */
export function stackVolumes(mounts: readonly Mount[]): readonly Mount[] {
  return mounts.filter(({ Source, VolumeOptions }) => Source && VolumeOptions?.Labels?.[STACK_LABEL] !== undefined);
}

/** Throws if an existing volume would give a stack more than its spec declares: another stack's data, or a host path. */
export function checkStackVolume(mount: Mount, existing: EngineVolume): void {
  const { Source: name = '', VolumeOptions = {} } = mount;
  const { Labels = {} } = VolumeOptions;
  const owner = existing.labels?.[STACK_LABEL];
  const isClaim = claimingStack(mount) !== undefined;
  // The operators of a stack can mount the names that start with it. Stacks can share any other name, as in Swarm, because
  // that takes a privilege on both sides.
  if (owner !== undefined && owner !== Labels[STACK_LABEL] && (isClaim || name.startsWith(`${owner}_`)))
    throw agentError('volume-not-of-stack', { name, reason: 'belongs to another stack' });
  if (!isClaim) return;
  // A plugin can expose any path or remote storage, and naming its driver requires a privilege.
  if (existing.driver !== 'local' && !VolumeOptions.DriverConfig?.Name)
    throw agentError('volume-not-of-stack', {
      name,
      reason: `has the driver ${existing.driver}, which the service does not declare`,
    });
  const { device, type = '' } = existing.options;
  if (device !== undefined && !/^(nfs4?|cifs|tmpfs)$/.test(type) && VolumeOptions.DriverConfig?.Options === undefined)
    throw agentError('volume-not-of-stack', { name, reason: 'mounts a host path that the service does not declare' });
  // An engine does not know the labels of a plugin's volume that another node created.
  if (owner === undefined && existing.driver === 'local' && Labels[VOLUME_CLAIM_LABEL] !== undefined)
    throw agentError('volume-not-of-stack', { name, reason: 'belongs to no stack' });
}

const PLUGIN_SLOT_TIMEOUT_MS = 100;
/** A bind mount or a volume with a device may be on a file server. This is several times the duration of a normal start. */
const HOST_PATH_SLOT_TIMEOUT_MS = 250;
/** A volume that the spec only names may also belong to a plugin, but it is usually local. */
const VOLUME_SLOT_TIMEOUT_MS = 2_000;

/**
 * Returns how long an engine operation for a task with these mounts may occupy a slot of the work queue, or `undefined`
 * if there is no limit. The limit keeps a volume plugin or a file server that hangs from blocking other tasks.
 */
export function volumeSlotTimeoutMs(mounts: readonly Mount[] = []): number | undefined {
  if (mounts.some(({ VolumeOptions }) => (VolumeOptions?.DriverConfig?.Name || 'local') !== 'local'))
    return PLUGIN_SLOT_TIMEOUT_MS;
  const hasDevice = ({ VolumeOptions }: Mount) => VolumeOptions?.DriverConfig?.Options?.device !== undefined;
  if (mounts.some((mount) => mount.Type === 'bind' || hasDevice(mount))) return HOST_PATH_SLOT_TIMEOUT_MS;
  return mounts.some(({ Type, Source }) => Type === 'volume' && Source) ? VOLUME_SLOT_TIMEOUT_MS : undefined;
}
