import type { Instant } from '../../base/index.ts';
import { type PullCredentials, parseInstant } from '../../model/index.ts';

/** Finds out what an image tag stands for, on this node and in its registry. Nothing is pulled. */
export interface ImageLookup {
  /** Returns the local image that has this tag, if there is one. */
  describeTag(reference: string, signal: AbortSignal): Promise<TaggedImage | undefined>;
  /** Returns the digest of the tag's manifest or index. The error has the kind `notFound` if the tag does not exist. */
  registryDigest(reference: string, credentials: PullCredentials | undefined, signal: AbortSignal): Promise<string>;
}

export interface TaggedImage {
  readonly id: string;
  readonly repoDigests: readonly string[];
  /** In the OCI spelling, such as `amd64`. Empty if the image names none. */
  readonly architecture: string;
  /** The wall-clock time at which the image was last tagged, or else created. Zero if neither is known. */
  readonly taggedAt: Instant;
}

/** The fields of the response to `GET /images/{name}/json` that a `TaggedImage` is made from. */
export interface TagInspect {
  readonly Id: string;
  readonly RepoDigests?: readonly string[] | null;
  readonly Architecture?: string;
  readonly Created?: string;
  readonly Metadata?: { readonly LastTagTime?: string } | null;
}

export function toTaggedImage({ Id, RepoDigests, Architecture = '', Created = '', Metadata }: TagInspect): TaggedImage {
  // An unset time is in the year 1. Docker Engine does not set the tag time when it pulls or loads an image.
  const times = [Metadata?.LastTagTime ?? '', Created].map((text) => Math.floor(parseInstant(text) ?? 0));
  const taggedAt = times.find((time) => time > 0) ?? 0;
  return { id: Id, repoDigests: RepoDigests ?? [], architecture: Architecture, taggedAt };
}
