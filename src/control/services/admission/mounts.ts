import { COMMAND, dataNameOf, isIgnoredMount, projectDirectories, type ServiceSpec } from '../../../model/index.ts';
import {
  implicitMounts,
  keepDeclaredLocations,
  keepImplicitVolumes,
  mountsOf,
  targetOf,
} from '../../volumes/records/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

/**
 * Finds a host path that is mounted in place of the volume of a directory such as `./uploads`. The docker CLI sends that
 * line as a path on its own machine, which does not have the data.
 */
export function replacedDirectories({ live, spec }: ProposedWrite): Violation[] {
  if (live === undefined) return [];
  const binds = mountsOf(spec).filter((mount) => mount.Type === 'bind' && !isIgnoredMount(spec, mount));
  return projectDirectories(live.Spec.TaskTemplate).flatMap(({ Kind, Path, Volume }) => {
    const mounts = mountsOf(live.Spec).filter(({ Source }) => Source === Volume);
    const bind = binds.find((mount) => mounts.map(targetOf).includes(targetOf(mount)));
    if (Kind !== 'data' || bind === undefined) return [];
    const fact = `the data of ${Path} is in the volume ${Volume}, and not in the host path ${bind.Source}`;
    const optOut = `to run without that data, list ${bind.Target} in the label ruche.volume.ignore`;
    return { code: 'data-at-risk', problem: `${fact}; deploy the project with "${COMMAND.deploy}", or, ${optOut}` };
  });
}

/** Finds the volumes that a deployment has mounted in place of anonymous ones, and that the spec lacks. */
export function droppedImplicitVolumes({ view, live, spec }: ProposedWrite): Violation[] {
  const keep = (next: ServiceSpec) => keepImplicitVolumes(view, next, live?.Spec);
  return describeKeptVolumes(spec, keep(spec)).map((keptNote) => ({ code: 'volume-kept', keep, keptNote }));
}

/** Names the implicit volumes that a service keeps although the requested spec lacks them. */
export function describeKeptVolumes(requested: ServiceSpec, stored: ServiceSpec): string[] {
  const requestedNames = implicitMounts(requested).map(dataNameOf);
  return implicitMounts(stored)
    .filter((mount) => !requestedNames.includes(dataNameOf(mount)))
    .map(
      ({ Source, Target }) =>
        `the service keeps the volume ${Source}, which has the data in ${Target}: to run without it, list that path in the label ruche.volume.ignore`,
    );
}

/** Finds a dropped `ruche.volume.nodes` that is still the only thing to say where the data of a replica is. */
export function droppedLocations({ view, live, spec }: ProposedWrite): Violation[] {
  if (live === undefined) return [];
  const keep = (next: ServiceSpec) => keepDeclaredLocations(view, live, next);
  const keptNote =
    'the label ruche.volume.nodes was kept, because a replica has not run on the node with its data yet: set it to an empty value to allow any node';
  return keep(spec) === spec ? [] : [{ code: 'volume-nodes-kept', keep, keptNote }];
}
