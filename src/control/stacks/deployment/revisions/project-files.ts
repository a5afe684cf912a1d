/**
 * A writable bind mount of a project directory becomes a volume. Before a task starts, its node updates the project's
 * files in that volume to the version in the task's spec. Services that share the volume must therefore have the same
 * version.
 */
import {
  type ProjectDirectory,
  projectDirectories,
  projectFileVersions,
  type ServiceSpec,
  type VolumeRecord,
  type VolumeReference,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { isLeftBehind, mountsOf } from '../../../volumes/records/index.ts';
import type { SpecChange } from './volume-handover.ts';

/** A volume that gets another version of the project's files. */
export interface ProjectFileUpdate {
  readonly directory: ProjectDirectory;
  readonly volume: VolumeReference;
  /** A spec that mounts the volume now, and one that will. */
  readonly current: ServiceSpec | undefined;
  readonly next: ServiceSpec;
  readonly copies: readonly VolumeRecord[];
}

/** Returns the versions that some services have of each volume, each with one of those specs. */
export function versionsByVolume(services: Iterable<SpecChange['live']>): Map<string, Map<string, ServiceSpec>> {
  const volumes = new Map<string, Map<string, ServiceSpec>>();
  for (const service of services)
    for (const [volume, version] of projectFileVersions(service?.Spec.TaskTemplate))
      volumes.set(volume, (volumes.get(volume) ?? new Map()).set(version, service?.Spec));
  return volumes;
}

/**
 * Returns the volumes that get another version of the project's files.
 *
 * @throws {RucheError} `stack-conflict` if two services would have different versions, as after a partial deployment.
 */
export function projectFileUpdates(view: View, changes: readonly SpecChange[]): ProjectFileUpdate[] {
  const before = versionsByVolume(changes.map(({ live }) => live));
  const after = versionsByVolume(changes.map(({ desired }) => desired));
  return [...after].flatMap(([Name, versions]) => {
    const [next, other] = versions.values();
    const directory = projectDirectories(next?.TaskTemplate).find(({ Volume }) => Volume === Name);
    if (next === undefined || directory === undefined) return [];
    if (other !== undefined) {
      const reason = `${next.Name} and ${other.Name} share ${directory.Path}, whose files have changed; deploy both services`;
      throw controlError('stack-conflict', { reason });
    }
    const current = [...(before.get(Name) ?? [])].find(([version]) => !versions.has(version))?.[1];
    if (before.has(Name) && current === undefined) return [];
    const Labels = mountsOf(next).find(({ Source }) => Source === Name)?.VolumeOptions?.Labels ?? {};
    const copies = [...view.find('volumeRecord', 'volume', Name)].filter((record) => !isLeftBehind(record));
    return { directory, volume: { Name, Labels }, current, next, copies };
  });
}
