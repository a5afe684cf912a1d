import type { Clock } from '../base/index.ts';
import type { ImageSource } from '../images/index.ts';
import type { NodeId } from '../model/index.ts';
import { imageChunks, imageSizes, type Peers } from '../rpc/index.ts';
import { decodeChunks } from './adaptive-compression.ts';
import { receiveBytes } from './byte-streams.ts';

/** Returns the source that reads an image from a manager. The manager first gets a copy if it has none. */
export function managerSource(
  { peers, clock }: { readonly peers: Peers; readonly clock: Clock },
  manager: NodeId,
  image: string,
): ImageSource {
  return {
    sizes: (signal) => peers.call(manager, imageSizes, { image }, { signal }),
    async *read(digest, signal) {
      const stream = await peers.open(manager, imageChunks, { image, digest }, { signal });
      yield* decodeChunks(receiveBytes(stream, { clock, signal }));
    },
  };
}
