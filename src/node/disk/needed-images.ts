import { isRetryable } from '../../base/index.ts';
import {
  essentialImageUses,
  type ImageUse,
  imagesToReplicate,
  imageUses,
  managersWithCopy,
} from '../../control/index.ts';
import { parseImageId } from '../../engine/index.ts';
import type { Manager } from '../../manager/index.ts';
import { type NodeId, normalImageTag } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { imageNeeded, type Peers, rpcError } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';

export interface ImageQuery {
  /** The names and the ID of one image. */
  readonly references: readonly string[];
  /**
   * If set, an image that only the older revisions of stacks use is not needed on this node, provided that a manager or a registry
   * has it too.
   */
  readonly isLowOnSpace?: boolean;
}

type ImageSource = Pick<Manager, 'view' | 'readBarrier'>;

/**
 * Reports whether the cluster needs an image with one of these references, as `imageUses` defines it, or has an uploaded
 * name for it. A pinned spec matches by its digest or image ID. Scans all services.
 */
export function isImageNeeded(view: View, { references, isLowOnSpace }: ImageQuery): boolean {
  const keys = new Set(references.map(keyOf));
  const matches = ({ reference, digest, ids }: ImageUse) =>
    ids.length === 0 ? keys.has(digest ?? keyOf(reference)) : ids.some((id) => keys.has(id));
  const uses = [...imageUses(view)].filter(matches);
  if (uses.length === 0 && imagesToReplicate(view).isDisjointFrom(keys)) return false;
  if (!isLowOnSpace || [...essentialImageUses(view)].some(matches)) return true;
  const isInRegistry = uses.length > 0 && uses.every(({ digest }) => digest !== undefined);
  const isOnManager = [...keys].some((key) => managersWithCopy(view, view.get('replicatedImage', key)).length > 0);
  return !isInRegistry && !isOnManager;
}

/** Returns the image ID or digest of a reference, or else its name and tag without Docker Hub's optional prefixes. */
function keyOf(reference: string): string {
  return parseImageId(reference) ?? reference.split('@')[1] ?? normalImageTag(reference);
}

/** Handles other nodes' queries about needed images while this node runs a manager. */
export function serveNeededImages(peers: Peers, manager: () => ImageSource | undefined): void {
  peers.handleCall(imageNeeded, async (query) => {
    const local = manager();
    if (local === undefined) throw replicationError('manager-starting');
    return { isNeeded: await queryLocal(local, query) };
  });
}

/** Queries the local manager if there is one, and otherwise the first of the other managers that responds. */
export async function queryImageNeeded(
  { peers, local, others }: { peers: Peers; local: ImageSource | undefined; others: readonly NodeId[] },
  query: ImageQuery,
): Promise<boolean> {
  if (local !== undefined) return queryLocal(local, query);
  let lastError: unknown = rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
  for (const target of others)
    try {
      return (await peers.call(target, imageNeeded, query)).isNeeded;
    } catch (error) {
      if (!isRetryable(error)) throw error;
      lastError = error;
    }
  throw lastError;
}

async function queryLocal(manager: ImageSource, query: ImageQuery): Promise<boolean> {
  await manager.readBarrier();
  return isImageNeeded(manager.view(), query);
}
