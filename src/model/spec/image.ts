import { assert } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';
import type { ServiceSpec } from './service-spec.ts';

/** The content that an image tag stood for when the cluster resolved it. */
export type ImagePin =
  /**
   * `Digest` identifies a manifest or a multi-platform index in the registry that the tag names. `Images` has what the registry has
   * served to a manager under that digest, so that the nodes can get those images from each other while it is down.
   */
  | { readonly Source: 'registry'; readonly Digest: string; readonly Images?: readonly ClusterImage[] }
  /** The image was built or loaded in the cluster. `Images` has one entry for each architecture, and at least one. */
  | { readonly Source: 'cluster'; readonly Images: readonly ClusterImage[]; readonly Origin?: ImageOrigin };

/** The manager on which an image had its tag, and the wall-clock time in milliseconds at which it was tagged there. */
export interface ImageOrigin {
  readonly NodeID: NodeId;
  readonly TaggedAt: number;
}

export interface ClusterImage {
  /** The `sha256:…` digest of the image's configuration. */
  readonly ID: string;
  /** The CPU architecture in the OCI spelling, such as `amd64`. */
  readonly Architecture?: string;
}

/**
 * Which image the tasks of one service version run. It is stored beside the spec, so clients read back the reference
 * that they wrote.
 *
 * A version has none if its reference is an image ID, or a digest that no manager has looked up yet.
 */
export type ServiceImage =
  /**
   * The leader is resolving the tag, and tasks wait for it. `Request` is a random ID that all versions with the same
   * outcome share. `LastPin` is the pin that the same tag had before.
   */
  | { readonly State: 'resolving'; readonly Request: string; readonly LastPin?: ImagePin }
  /** `Warning` is set if the tag could not be resolved again, so that `Pin` is the last known one. */
  | { readonly State: 'pinned'; readonly Pin: ImagePin; readonly Warning?: string }
  /** No manager could resolve the tag, so each node resolves it itself. */
  | { readonly State: 'unresolved'; readonly Reason: string }
  /**
   * The reference has a digest, and `Pin` lists its images. The reference alone says what runs, so this state may arrive at
   * any time without replacing a task.
   */
  | { readonly State: 'listed'; readonly Pin: ImagePin };

/** The credentials for pulling a service's image: the unmodified value of the client's X-Registry-Auth header. */
export interface PullCredentials {
  readonly RegistryAuth: string;
}

/** Returns the image reference of a spec, as the client wrote it. */
export function imageReferenceOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? '';
}

/** Reports whether a reference can stand for different images over time, unlike a digest or a full image ID. */
export function isMutableReference(reference: string): boolean {
  return !reference.includes('@') && !/^(sha256:)?[0-9a-f]{64}$/.test(reference);
}

/** Returns the name and tag of a reference in one spelling: without a digest or Docker Hub's prefixes, and with a tag. */
export function normalImageTag(reference: string): string {
  const name = reference.replace(/@.*/, '').replace(/^((index\.)?docker\.io\/)?(library\/)?/, '');
  return /:[^/]+$/.test(name) ? name : `${name}:latest`;
}

/** Returns a reference without its digest, or undefined if it consists of a digest or an image ID and has no tag. */
export function tagOfReference(reference: string): string | undefined {
  return isMutableReference(reference) ? reference : /^([^@]+:[^/@]+)@/.exec(reference)?.[1];
}

/** Reports whether a local image with these repo digests was pulled from the repository of `reference`, or pushed to it. */
export function isFromRegistry(reference: string, repoDigests: readonly string[]): boolean {
  const repositoryOf = (name: string) => normalImageTag(name).replace(/:[^/]+$/, '');
  return repoDigests.some((digest) => repositoryOf(digest) === repositoryOf(reference));
}

export function pinOf(image: ServiceImage | undefined): ImagePin | undefined {
  return image?.State === 'pinned' ? image.Pin : undefined;
}

/** Returns the pin by which a node can download a version's image. Unlike `pinOf`, it does not tell versions apart. */
export function downloadPinOf(image: ServiceImage | undefined): ImagePin | undefined {
  return image?.State === 'listed' ? image.Pin : pinOf(image);
}

/** Returns the `sha256:…` digest at the end of a reference, if it has one. */
export function digestOfReference(reference: string): string | undefined {
  return /@(sha256:[0-9a-f]{64})$/.exec(reference)?.[1];
}

/** Returns where a pinned image was built or loaded. Uploaded images and those of a registry have no origin. */
export function originOf(image: ServiceImage | undefined): ImageOrigin | undefined {
  const pin = pinOf(image);
  return pin?.Source === 'cluster' ? pin.Origin : undefined;
}

/** Returns the key of the service index `build`. */
export function buildKey(origin: NodeId, reference: string): string {
  return `${origin} ${normalImageTag(reference)}`;
}

/** Returns the `sha256:…` value that identifies a pin. The IDs of several architectures are separated by commas. */
export function pinDigest(pin: ImagePin): string {
  return pin.Source === 'registry' ? pin.Digest : pin.Images.map(({ ID }) => ID).join(',');
}

/**
 * Returns the reference under which an engine finds exactly the pinned image.
 *
 * @param machine The node's architecture, as `uname -m` prints it. If the pin has no image for it, the first one is
 *   returned, which the node may be able to emulate.
 */
export function pinnedReference(reference: string, pin: ImagePin, machine: string | undefined): string {
  if (pin.Source === 'registry') return `${reference.replace(/@.*/, '')}@${pin.Digest}`;
  const id = pinnedImageId(pin, machine) ?? pin.Images[0]?.ID;
  assert(id !== undefined, 'a pin has at least one image');
  return id;
}

/** Returns the ID of the pin's image for a node's architecture, if the pin has it. */
export function pinnedImageId({ Images }: ImagePin, machine: string | undefined): string | undefined {
  return Images?.find(({ Architecture }) => Architecture === ociArchitecture(machine))?.ID;
}

/** Translates what `uname -m` prints. */
export function ociArchitecture(machine: string | undefined): string | undefined {
  return OCI_ARCHITECTURES.get(machine ?? '') ?? machine;
}

const OCI_ARCHITECTURES = new Map([
  ['x86_64', 'amd64'],
  ['aarch64', 'arm64'],
  ['armv7l', 'arm'],
]);

/** Returns the ID of the resolution that the image waits for, if any. */
export function imageRequestOf(image: ServiceImage | undefined): string | undefined {
  return image?.State === 'resolving' ? image.Request : undefined;
}

/** Reports whether two versions with the same reference are known to call for the same image, or both leave it open. */
export function isSameImage(a: ServiceImage | undefined, b: ServiceImage | undefined): boolean {
  return imageIdentity(a) === imageIdentity(b);
}

function imageIdentity(image: ServiceImage | undefined): string | undefined {
  return image?.State === 'pinned' ? pinDigest(image.Pin) : imageRequestOf(image);
}

/** Returns the registry host of a service's image, or an empty string if the image names none. */
export function registryOf(spec: ServiceSpec | undefined): string {
  const [first = '', ...path] = imageReferenceOf(spec).split('/');
  return path.length > 0 && /[.:A-Z]|^localhost$/.test(first) ? first : '';
}

/** Reports whether a client uploaded the image of a pin. A build on a manager has an origin, and an upload has none. */
export function isUploadPin(pin: ImagePin | undefined): pin is Extract<ImagePin, { Source: 'cluster' }> {
  return pin?.Source === 'cluster' && pin.Origin === undefined;
}

/** Returns the name of an image without its tag or digest, in one spelling. */
export function repositoryOfImage(reference: string): string {
  const [name = ''] = reference.split('@');
  return normalImageTag(name).replace(/:[^:/]*$/, '');
}

/** Returns the tag that `ruche deploy` gives a built image. It contains the short form of the ID, as `docker images` prints it. */
export function buildTagOf(imageId: string): string {
  return `build-${imageId.replace('sha256:', '').slice(0, 12)}`;
}

/** Reports whether the tag of a name has the form that `buildTagOf` returns. */
export function hasBuildTag(name: string): boolean {
  return /:build-[\da-f]{12}$/.test(name);
}
