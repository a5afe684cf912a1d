import { dataNameOf, type ServiceSpec } from '../../../model/index.ts';
import { implicitMounts, keepDeclaredLocations, keepImplicitVolumes } from '../../volumes/records/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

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
