import { isRetryable } from '../../base/index.ts';
import { imagesToReplicate, imageUses } from '../../control/index.ts';
import { parseImageId } from '../../engine/index.ts';
import type { Manager } from '../../manager/index.ts';
import { type NodeId, normalImageTag } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { imageNeeded, type Peers, rpcError } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';

type ImageSource = Pick<Manager, 'view' | 'readBarrier'>;

/**
 * Reports whether the cluster needs an image with one of these references, as `imageUses` defines it, or has an uploaded
 * name for it. A pinned spec matches by its digest or image ID. Scans all services.
 */
export function isImageNeeded(view: View, references: readonly string[]): boolean {
  const keys = new Set(references.map(keyOf));
  for (const { reference, digest, ids } of imageUses(view))
    if (ids.length === 0 && keys.has(digest ?? keyOf(reference))) return true;
  return !imagesToReplicate(view).isDisjointFrom(keys);
}

/** Returns the image ID or digest of a reference, or else its name and tag without Docker Hub's optional prefixes. */
function keyOf(reference: string): string {
  return parseImageId(reference) ?? reference.split('@')[1] ?? normalImageTag(reference);
}

/** Handles other nodes' queries about needed images while this node runs a manager. */
export function serveNeededImages(peers: Peers, manager: () => ImageSource | undefined): void {
  peers.handleCall(imageNeeded, async ({ references }) => {
    const local = manager();
    if (local === undefined) throw replicationError('manager-starting');
    return { isNeeded: await queryLocal(local, references) };
  });
}

/** Queries the local manager if there is one, and otherwise the first of the other managers that responds. */
export async function queryImageNeeded(
  { peers, local, others }: { peers: Peers; local: ImageSource | undefined; others: readonly NodeId[] },
  references: readonly string[],
): Promise<boolean> {
  if (local !== undefined) return queryLocal(local, references);
  let lastError: unknown = rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
  for (const target of others)
    try {
      return (await peers.call(target, imageNeeded, { references })).isNeeded;
    } catch (error) {
      if (!isRetryable(error)) throw error;
      lastError = error;
    }
  throw lastError;
}

async function queryLocal(manager: ImageSource, references: readonly string[]): Promise<boolean> {
  await manager.readBarrier();
  return isImageNeeded(manager.view(), references);
}
