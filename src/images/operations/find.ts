import { compareText } from '../../base/index.ts';
import { type Digest, isDigest } from '../digest.ts';
import { imageError } from '../errors.ts';
import {
  canonicalName,
  familiarName,
  parseReference,
  type Reference,
  repositoryName,
  withDefaultTag,
} from '../reference.ts';
import type { ImageRecord, StoreState } from '../store/metadata.ts';

export interface ImageMatch {
  readonly id: Digest;
  /** The reference that matched. Undefined if the image was found by ID or ID prefix. */
  readonly name?: Reference;
}

/** Finds an image by ID, name, digest or unique ID prefix. As in Docker, a name takes precedence over an ID prefix. */
export function findImage(state: StoreState, text: string): ImageMatch | undefined {
  if (parseFullId(text) !== undefined) return findById(state, text);
  const name = withDefaultTag(parseReference(text));
  const id = state.names.get(nameKey(name));
  if (id !== undefined) return { id, name };
  const prefix = /^(?:sha256:)?([0-9a-f]+)$/.exec(text)?.[1];
  if (prefix === undefined) return undefined;
  const matches = [...state.images.keys()].filter(
    (each) => each.startsWith(`sha256:${prefix}`) && isVisible(state, each),
  );
  return matches.length === 1 && matches[0] !== undefined ? { id: matches[0] } : undefined;
}

function parseFullId(text: string): Digest | undefined {
  const id = /^[0-9a-f]{64}$/.test(text) ? `sha256:${text}` : text;
  return isDigest(id) ? id : undefined;
}

function findById(state: StoreState, text: string): ImageMatch | undefined {
  const id = parseFullId(text);
  return id !== undefined && isVisible(state, id) ? { id } : undefined;
}

/** Like `findImage`, but throws Docker's error if the image does not exist. */
export function requireImage(state: StoreState, text: string): ImageMatch {
  const found = findImage(state, text);
  if (found !== undefined) return found;
  const isId = /^(?:sha256:)?[0-9a-f]{64}$/.test(text);
  throw imageError('image-unknown', { name: isId ? text : familiarName(withDefaultTag(parseReference(text))) });
}

/** Like `requireImage`, but a repository without a tag matches all of its tags, as in `docker save`. */
export function requireImages(state: StoreState, text: string): ImageMatch[] {
  if (findById(state, text) !== undefined) return [requireImage(state, text)];
  const reference = parseReference(text);
  if (reference.tag !== undefined || reference.digest !== undefined) return [requireImage(state, text)];
  const prefix = `${repositoryName(reference)}:`;
  const tags = [...state.names].filter(([key]) => key.startsWith(prefix) && !key.includes('@'));
  if (tags.length === 0) return [requireImage(state, text)];
  return tags
    .map(([key, id]) => ({ id, name: parseReference(key) }))
    .sort((a, b) => compareText(familiarName(a.name), familiarName(b.name)));
}

/** Returns the store key for a reference. If the reference has both a tag and a digest, the digest is used. */
export function nameKey(name: Reference): string {
  return name.digest === undefined ? canonicalName(name) : `${repositoryName(name)}@${name.digest}`;
}

/** Returns an image's tags and digest references, each sorted alphabetically for display. */
export function imageNames(
  state: StoreState,
  id: Digest,
): { readonly tags: Reference[]; readonly digests: Reference[] } {
  const names = [...state.names].filter(([, each]) => each === id).map(([key]) => parseReference(key));
  const sorted = names.sort((a, b) => compareText(familiarName(a), familiarName(b)));
  return {
    tags: sorted.filter(({ digest }) => digest === undefined),
    digests: sorted.filter(({ digest }) => digest !== undefined),
  };
}

/**
 * Returns a new state that contains the image and its names. Names that belonged to other images move to this one.
 *
 * @param taggedAt The image's new tag time, as `docker image inspect` shows it.
 * @param namedAt The time to record for these names only. Without it, they keep the time that they have.
 */
export function withNamedImage(
  state: StoreState,
  id: Digest,
  names: readonly Reference[],
  taggedAt?: string,
  namedAt = taggedAt,
): StoreState {
  const existing = state.images.get(id);
  const timestamp = taggedAt ?? existing?.taggedAt;
  const keptTimes = Object.entries(existing?.namedAt ?? {}).filter(([key]) => state.names.get(key) === id);
  const newTimes = namedAt === undefined ? [] : names.map((name) => [nameKey(name), namedAt] as const);
  const times = [...keptTimes, ...newTimes];
  const record: ImageRecord = {
    ...(timestamp !== undefined && { taggedAt: timestamp }),
    ...(times.length > 0 && { namedAt: Object.fromEntries(times) }),
  };
  return {
    ...state,
    images: new Map([...state.images, [id, record]]),
    names: new Map([...state.names, ...names.map((name) => [nameKey(name), id] as const)]),
  };
}

function isVisible(state: StoreState, id: Digest): boolean {
  const image = state.images.get(id);
  return image !== undefined && image.isRemoved !== true;
}
