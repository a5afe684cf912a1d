/** Finds the database servers of a stack that would open one directory. */
import { equalCanonical } from '../json/canonical.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { dataNameOf, networkVolumeMounts, normalPath } from '../volume/local-volumes.ts';
import { databaseMountOf, databaseOf } from './database.ts';

/** Returns each service whose server has the same directory as that of an earlier one, which is `first`. */
export function findSharedDirectories(specs: readonly ServiceSpec[]): Array<{ spec: ServiceSpec; first: ServiceSpec }> {
  const servers = specs.filter(
    (spec) => spec.Mode?.Replicated?.Replicas !== 0 && storedDirectoryOf(spec) !== undefined,
  );
  return servers.flatMap((spec, at) => {
    const first = servers.slice(0, at).find((other) => shareDirectory(spec, other));
    return first === undefined ? [] : { spec, first };
  });
}

/** Returns the name of the volume or host path to which a database writes, followed by its directory in there. */
function storedDirectoryOf(spec: ServiceSpec): string | undefined {
  const [database, mount] = [databaseOf(spec), databaseMountOf(spec)];
  if (database === undefined || !mount?.Source || mount.ReadOnly || mount.Source.includes('{{')) return undefined;
  const inside = database.directory.slice(normalPath(mount.Target ?? '').length);
  return normalPath(`/${dataNameOf(mount)}/${mount.VolumeOptions?.Subpath ?? ''}/${inside}`);
}

/** A primary and a replica that the file places on different nodes can each use the same path. */
function shareDirectory(a: ServiceSpec, b: ServiceSpec): boolean {
  if (storedDirectoryOf(a) !== storedDirectoryOf(b)) return false;
  const placementOf = ({ TaskTemplate, Labels = {} }: ServiceSpec) => ({
    constraints: TaskTemplate?.Placement?.Constraints ?? [],
    node: Labels['ruche.placement.node'],
  });
  const areColocated = [a, b].every(({ Labels = {} }) => Labels['ruche.placement.with'] !== undefined);
  const areApart = [a, b].some(({ Labels = {} }) => Labels['ruche.placement.apart'] !== undefined);
  const isNetworkVolume = networkVolumeMounts(a).some((mount) => mount === databaseMountOf(a));
  return isNetworkVolume || (!areApart && (areColocated || equalCanonical(placementOf(a), placementOf(b))));
}
