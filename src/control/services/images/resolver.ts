import { messageOf } from '../../../base/index.ts';
import type { ImagePin, PullCredentials, ServiceSpec } from '../../../model/index.ts';

/** An image tag to resolve on behalf of a service. */
export interface ImageQuery {
  /** A name, with or without a tag. Only `resolve` accepts a digest, and nothing accepts an image ID. */
  readonly reference: string;
  /** The stack of the service. Some image names and credentials are visible to one stack only. */
  readonly stack: string | undefined;
  /** The service's spec. It may use an operator's upload only if it needs no privileges that the operator lacks. */
  readonly spec?: ServiceSpec | undefined;
  /** The credentials that the client sent with the service. */
  readonly credentials: PullCredentials | undefined;
  /** The service's last pin for this tag. With it, the loss of a manager cannot turn the tag into an older image. */
  readonly lastPin?: ImagePin | undefined;
  /** Whether the pin is for a deployment, which waits for the second copy of an image itself. */
  readonly isForDeployment?: boolean;
}

/** Resolves image tags on a manager. It changes no service. The messages of its errors are shown to users. */
export interface ImageResolver {
  /**
   * Returns the image that was built or loaded in the cluster under this name, if any. It contacts no registry.
   *
   * @throws {RucheError} If the result depends on a manager that is unavailable.
   */
  findInCluster(query: ImageQuery, signal: AbortSignal): Promise<ImagePin | undefined>;
  /**
   * Returns the cluster's image of this name, or else the registry's. It can take minutes if the registry hangs. It
   * returns a cluster's image when a second manager has a copy of it, or after a bounded wait. For a deployment, one copy is enough.
   * For a digest, it returns the images that the registry serves under it.
   *
   * @throws {RucheError} If no manager can resolve the tag, or if the registry does not serve the digest.
   */
  resolve(query: ImageQuery, signal: AbortSignal): Promise<ImagePin>;
}

/** The deadline of one resolution, in milliseconds. The leader and then the other managers each get one minute of it. */
export const RESOLVE_TIMEOUT_MS = 150_000;

/** The limit on concurrent resolutions. It is high, so that a registry that hangs does not hold up other services. */
export const MAX_CONCURRENT_RESOLUTIONS = 64;

const MAX_REASON_CHARACTERS = 400;

/** Turns the error of a resolution, which can contain a registry's text, into one short line that is safe to print. */
export function describeFailure(error: unknown): string {
  return messageOf(error)
    .slice(0, MAX_REASON_CHARACTERS)
    .toWellFormed()
    .replaceAll(/[\p{Cc}\p{Cf}]/gu, ' ')
    .trim();
}
