import type { EngineVolume } from '../../engine/index.ts';
import type { Mount } from '../../model/index.ts';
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
