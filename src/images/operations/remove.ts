import type { RucheError } from '../../base/index.ts';
import { chainIds, type Digest, shortId } from '../digest.ts';
import { imageError } from '../errors.ts';
import { canonicalName, familiarName, parseReference, type Reference, repositoryName } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import type { StoreState } from '../store/metadata.ts';
import { type ImageMatch, imageNames, nameKey, requireImage } from './find.ts';
import type { ImageReferences } from './references.ts';

/** One item of the response to `DELETE /images/{name}`. */
export type Removal = { readonly Untagged: string } | { readonly Deleted: string };

export interface RemoveResult {
  readonly removals: readonly Removal[];
  /** Size of the deleted files. */
  readonly sizeBytes: number;
}

interface RemovalPlan {
  readonly state: StoreState;
  readonly removals: readonly Removal[];
  /** The ID of the image to delete. Undefined if the plan only removes names. */
  readonly deleted?: Digest;
}

/**
 * Removes an image name, and deletes the image if that was its last name.
 *
 * When given an ID, removes the image and all of its names, provided that they belong to one repository. The rules and
 * messages match Docker's. `force` overrides every conflict except a running container.
 */
export async function removeImage(
  content: ContentStore,
  references: ImageReferences,
  text: string,
  force: boolean,
): Promise<RemoveResult> {
  let plan: RemovalPlan | undefined;
  let chain: ReadonlyArray<readonly [Digest, Digest]> = [];
  await content.metadata.update((state) => {
    plan = planRemoval(state, references, text, force);
    if (plan.deleted !== undefined) {
      const { diffIds } = content.config(plan.deleted);
      chain = chainIds(diffIds).map((chainId, at) => [diffIds[at] ?? chainId, chainId] as const);
    }
    return plan.state;
  });
  const removals = [...(plan?.removals ?? [])];
  if (plan?.deleted === undefined) return { removals, sizeBytes: 0 };
  const collected = await content.collect();
  const deletedLayers = new Set(collected.layers);
  const layers = chain.toReversed().filter(([diffId]) => deletedLayers.has(diffId));
  const { sizeBytes } = collected;
  return { removals: [...removals, ...layers.map(([, chainId]) => ({ Deleted: chainId }))], sizeBytes };
}

function planRemoval(state: StoreState, references: ImageReferences, text: string, force: boolean): RemovalPlan {
  const found = requireImage(state, text);
  const names = allNames(state, found.id);
  if (found.name !== undefined)
    return planByName(state, references, { ...found, name: found.name, displayName: parseReference(text) }, force);
  if (!isSingleReference(names)) {
    const conflict = findConflict(state, references, found.id, force);
    if (conflict !== undefined) throw conflict;
    return planDeletion(state, references, found.id, []);
  }
  const conflict = containerConflict(references, found.id, force);
  if (conflict !== undefined) throw conflict;
  const removals = names.map((name) => ({ Untagged: familiarName(name) }));
  return planDeletion(withoutNames(state, names), references, found.id, removals);
}

/** `displayName` is the name as the caller wrote it, without a default tag added. */
function planByName(
  state: StoreState,
  references: ImageReferences,
  { id, name, displayName }: ImageMatch & { readonly name: Reference; readonly displayName: Reference },
  force: boolean,
): RemovalPlan {
  const container = references.findContainer(id);
  if (!force && container !== undefined && isSingleReference(allNames(state, id))) {
    throw imageError('image-name-in-use', {
      name: familiarName(displayName),
      container: shortId(container),
      image: shortId(id),
    });
  }
  const removedNames = [name, ...orphanedDigests(state, id, name)];
  const after = withoutNames(state, removedNames);
  const removals = removedNames.map((each) => ({ Untagged: familiarName(each) }));
  if (allNames(after, id).length > 0) return { state: after, removals };
  // The last name is gone. If a container still uses the image, it remains as a dangling image without an error.
  if (findConflict(after, references, id, force) !== undefined) return { state: after, removals };
  return planDeletion(after, references, id, removals);
}

/** Returns the digest references to remove because `removed` was the image's last tag in that repository. */
function orphanedDigests(state: StoreState, id: Digest, removed: Reference): Reference[] {
  if (removed.digest !== undefined) return [];
  const repository = repositoryName(removed);
  const { tags, digests } = imageNames(state, id);
  const hasOtherTag = tags.some(
    (tag) => repositoryName(tag) === repository && canonicalName(tag) !== canonicalName(removed),
  );
  return hasOtherTag ? [] : digests.filter((digest) => repositoryName(digest) === repository);
}

/** Reports whether the names are at most one tag plus digests of its repository. Removing those needs no force. */
function isSingleReference(names: readonly Reference[]): boolean {
  if (names.length <= 1) return true;
  const tags = names.filter(({ digest }) => digest === undefined);
  return tags.length <= 1 && new Set(names.map(repositoryName)).size === 1;
}

function findConflict(
  state: StoreState,
  references: ImageReferences,
  id: Digest,
  force: boolean,
): RucheError | undefined {
  const running = containerConflict(references, id, true);
  if (running !== undefined || force) return running;
  if (allNames(state, id).length > 0)
    return conflict(id, 'must be forced', 'image is referenced in multiple repositories');
  return containerConflict(references, id, false);
}

function containerConflict(references: ImageReferences, id: Digest, force: boolean): RucheError | undefined {
  const running = references.findRunning(id);
  if (running !== undefined)
    return conflict(id, 'cannot be forced', `image is being used by running container ${shortId(running)}`);
  const stopped = force ? undefined : references.findStopped(id);
  return stopped && conflict(id, 'must be forced', `image is being used by stopped container ${shortId(stopped)}`);
}

function conflict(id: Digest, force: string, reason: string): RucheError {
  return imageError('image-delete-conflict', { image: shortId(id), force, reason });
}

function planDeletion(
  state: StoreState,
  references: ImageReferences,
  id: Digest,
  removals: readonly Removal[],
): RemovalPlan {
  const named = allNames(state, id);
  const images = new Map(state.images);
  // If a stopped container may need the layers, the image is only hidden until that container is removed.
  if (references.mayBeInUse(id)) images.set(id, { isRemoved: true });
  else images.delete(id);
  return {
    state: { ...withoutNames(state, named), images },
    removals: [...removals, ...named.map((name) => ({ Untagged: familiarName(name) })), { Deleted: id }],
    deleted: id,
  };
}

function withoutNames(state: StoreState, names: readonly Reference[]): StoreState {
  const removedKeys = new Set(names.map(nameKey));
  return { ...state, names: new Map([...state.names].filter(([key]) => !removedKeys.has(key))) };
}

function allNames(state: StoreState, id: Digest): Reference[] {
  const { tags, digests } = imageNames(state, id);
  return [...tags, ...digests];
}
