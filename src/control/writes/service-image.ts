import type { Random } from '../../base/index.ts';
import {
  hasFeatureLevel,
  haveSameContainers,
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  LEVEL_0_3,
  newId,
  normalImageTag,
  pinDigest,
  pinOf,
  type Service,
  type ServiceImage,
  type ServiceSpec,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** What the caller of a write knows about the image tag of its spec. Both are ignored for a digest or an image ID. */
export interface KnownImage {
  /** The image to run. If it differs from the service's pin, the tasks are replaced even if the spec is unchanged. */
  readonly pin?: ImagePin | undefined;
  /** What the tag stands for now. It becomes the pin only if this write calls for a new resolution. */
  readonly latestPin?: ImagePin | undefined;
}

/**
 * Decides which image a new spec runs. Unless the caller knows the pin, the tag is resolved for a new service, for
 * another reference and for a forced update. Any other update keeps the pin.
 *
 * @param service The stored service, or undefined if it is being created.
 */
export function chooseImage(
  view: View,
  service: Service | undefined,
  spec: ServiceSpec,
  known: KnownImage,
  random: Random,
): ServiceImage | undefined {
  if (!hasFeatureLevel(view, LEVEL_0_3) || !isMutableReference(imageReferenceOf(spec))) return undefined;
  if (known.pin !== undefined) return { State: 'pinned', Pin: known.pin };
  if (service !== undefined && !needsResolution(service, spec)) return service.Internal.Image;
  if (known.latestPin !== undefined) return { State: 'pinned', Pin: known.latestPin };
  const LastPin = service && lastPinOfTag(service, imageReferenceOf(spec));
  return { State: 'resolving', Request: newId(random), ...(LastPin && { LastPin }) };
}

function needsResolution(service: Service, spec: ServiceSpec): boolean {
  const before = service.Spec;
  if (imageReferenceOf(before) !== imageReferenceOf(spec)) return true;
  if ((before.TaskTemplate?.ForceUpdate ?? 0) !== (spec.TaskTemplate?.ForceUpdate ?? 0)) return true;
  // A service without a pin gets one when its tasks are replaced anyway. Nobody knows what its running tasks use, so
  // an earlier pin would have to replace them.
  const { Image } = service.Internal;
  const isUnpinned = Image === undefined || Image.State === 'unresolved';
  return isUnpinned && !haveSameContainers(before, spec);
}

/** Returns what a service last ran under the tag of `reference`, whether the cluster or the client pinned it. */
function lastPinOfTag({ Spec, Internal: { Image } }: Service, reference: string): ImagePin | undefined {
  const current = imageReferenceOf(Spec);
  if (normalImageTag(current) !== normalImageTag(reference)) return undefined;
  const Digest = /:[^/@]+@(sha256:[0-9a-f]{64})$/.exec(current)?.[1];
  if (Digest !== undefined) return { Source: 'registry', Digest };
  return Image?.State === 'resolving' ? Image.LastPin : pinOf(Image);
}

/** Warns if an update keeps a pin although the tag has moved, because the user has probably just rebuilt the image. */
export function imageWarnings(
  spec: ServiceSpec,
  image: ServiceImage | undefined,
  known: KnownImage,
): readonly string[] {
  const pin = pinOf(image);
  if (pin === undefined || known.latestPin === undefined || pinDigest(pin) === pinDigest(known.latestPin)) return [];
  return [
    `the tag ${imageReferenceOf(spec)} now refers to another image, but the service keeps the image that it was deployed with: to run the new one, use "docker service update --force ${spec.Name}"`,
  ];
}
