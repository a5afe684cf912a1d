/**
 * Passes the builds of a release from its rehearsal to its deployment.
 *
 * A build on a manager has only a tag in that manager's engine, until a revision pins it. The other managers copy the image
 * during the rehearsal, but the tag is lost with its manager, and a second lookup of it would then fail.
 */
import {
  type ImagePin,
  imageReferenceOf,
  pinDigest,
  type RehearsedBuild,
  type RevisionContent,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { clonesOf } from './records.ts';
import { nameOfService } from './selection.ts';

export function buildsOf({ Services }: RevisionContent): RehearsedBuild[] {
  return Services.flatMap((service) => {
    const { Spec, Pin } = service;
    if (Pin?.Source !== 'cluster' || Pin.Origin === undefined) return [];
    return { Service: nameOfService(service), Reference: imageReferenceOf(Spec), Pin };
  });
}

/** Returns the image that a service had in the rehearsal of a plan, if it is a build that the managers still have. */
export function findRehearsedBuild(
  view: View,
  stack: string,
  fingerprint: string,
  spec: ServiceSpec,
): ImagePin | undefined {
  const rehearsal = clonesOf(view, stack).findLast(({ Spec }) => Spec.Release?.Fingerprint === fingerprint);
  const build = rehearsal?.Spec.Release?.Builds.find(
    ({ Service, Reference }) => Service === spec.Name && Reference === imageReferenceOf(spec),
  );
  return build && view.get('replicatedImage', pinDigest(build.Pin)) ? build.Pin : undefined;
}
