import type { Random } from '../../../base/index.ts';
import {
  advise,
  currentPinOf,
  type Explanation,
  haveSameContainers,
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  isUploadPin,
  labelValue,
  newId,
  normalImageTag,
  pinDigest,
  pinOf,
  type Service,
  type ServiceImage,
  type ServiceSpec,
  tagOfReference,
} from '../../../model/index.ts';
import { controlError } from '../../errors.ts';

/** What the caller of a write knows about the image tag of its spec. Both are ignored for a digest or an image ID. */
export interface KnownImage {
  /** The image to run. If it differs from the service's pin, the tasks are replaced even if the spec is unchanged. */
  readonly pin?: ImagePin | undefined;
  /** What the tag stands for now. It becomes the pin only if this write calls for a new resolution. */
  readonly latestPin?: ImagePin | undefined;
  /**
   * Resolves the tag again if the service runs an upload. A write needs this unless its caller has checked that the upload may
   * run with the privileges of the new spec.
   */
  readonly discardsUpload?: boolean;
}

/**
 * Decides which image a new spec runs. Unless the caller knows the pin, the tag is resolved for a new service, for
 * another reference and for a forced update. Any other update keeps the pin.
 *
 * @param service The stored service, or undefined if it is being created.
 * @throws {RucheError} If the spec has `ruche.image.watch`, but its image has no tag.
 */
export function chooseImage(
  service: Service | undefined,
  spec: ServiceSpec,
  known: KnownImage,
  random: Random,
): ServiceImage | undefined {
  const reference = imageReferenceOf(spec);
  if (labelValue(spec, 'ruche.image.watch') !== undefined && tagOfReference(reference) === undefined)
    throw controlError('image-watch-without-tag', { image: reference });
  if (!isMutableReference(reference)) return undefined;
  if (known.pin !== undefined) return { State: 'pinned', Pin: known.pin };
  const LastPin = service && lastPinOfTag(service, reference);
  // A resolution that fails falls back to the last pin, so that is left out too.
  if (known.discardsUpload && isUploadPin(LastPin)) return { State: 'resolving', Request: newId(random) };
  if (service !== undefined && !needsResolution(service, spec)) return service.Internal.Image;
  if (known.latestPin !== undefined) return { State: 'pinned', Pin: known.latestPin };
  return { State: 'resolving', Request: newId(random), ...(LastPin && { LastPin }) };
}

/** Reports whether an update to this spec resolves its tag again. */
export function needsResolution(service: Service, spec: ServiceSpec): boolean {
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
export function lastPinOfTag(service: Service, reference: string): ImagePin | undefined {
  const tag = tagOfReference(imageReferenceOf(service.Spec));
  if (tag === undefined || normalImageTag(tag) !== normalImageTag(reference)) return undefined;
  const { Image } = service.Internal;
  return Image?.State === 'resolving' ? Image.LastPin : currentPinOf(service);
}

/** Warns if an update keeps a pin although the tag has moved, because the user has probably just rebuilt the image. */
export function imageWarnings(
  name: string,
  spec: ServiceSpec,
  image: ServiceImage | undefined,
  known: KnownImage,
): readonly Explanation[] {
  const pin = pinOf(image);
  if (pin === undefined || known.latestPin === undefined || pinDigest(pin) === pinDigest(known.latestPin)) return [];
  return [
    advise`the tag ${imageReferenceOf(spec)} now refers to another image, but the service keeps the image that it was deployed with: to run the new one, use "${{ Kind: 'resolve-image', Service: name }}"`,
  ];
}
