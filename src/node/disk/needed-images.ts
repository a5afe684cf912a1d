import { isRetryable } from '../../base/index.ts';
import { parseImageId } from '../../engine/index.ts';
import type { Manager } from '../../manager/index.ts';
import { type NodeId, normalImageTag, pinOf, type ServiceImage, type ServiceSpec } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { imageNeeded, type Peers, rpcError } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';

type ImageSource = Pick<Manager, 'view' | 'readBarrier'>;

/**
 * Reports whether a service's current spec, or the spec that a rollback would restore, names one of these references.
 * A spec that is pinned matches by its digest or image ID. Kept revisions of stacks count too. Scans all services.
 */
export function isImageNeeded(view: View, references: readonly string[]): boolean {
  const keys = new Set(references.map(keyOf));
  for (const { Spec, PreviousSpec, Internal } of view.list('service')) {
    const needed = [...keysOfVersion(Spec, Internal.Image), ...keysOfVersion(PreviousSpec, Internal.PreviousImage)];
    if (needed.some((key) => keys.has(key))) return true;
  }
  for (const { Internal } of view.list('stackRevision'))
    for (const { Spec, Pin } of Internal.Content.Services)
      if (keysOfVersion(Spec, Pin && { State: 'pinned', Pin }).some((key) => keys.has(key))) return true;
  return false;
}

function keysOfVersion(spec: ServiceSpec | undefined, image: ServiceImage | undefined): readonly string[] {
  const pin = pinOf(image);
  if (pin !== undefined) return pin.Source === 'registry' ? [pin.Digest] : pin.Images.map(({ ID }) => ID);
  const reference = spec?.TaskTemplate?.ContainerSpec?.Image;
  return reference === undefined ? [] : [keyOf(reference)];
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
