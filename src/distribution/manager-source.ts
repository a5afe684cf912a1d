import { type Clock, RucheError } from '../base/index.ts';
import type { ImageSource } from '../images/index.ts';
import type { NodeId } from '../model/index.ts';
import { imageBlob, imageChunks, imageSizes, type Peers } from '../rpc/index.ts';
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
      const open = async (method: typeof imageBlob) =>
        receiveBytes(await peers.open(manager, method, { image, digest }, { signal }), { clock, signal });
      try {
        yield* decodeChunks(await open(imageChunks));
      } catch (error) {
        // A manager of version 0.5 rejects the method before it sends anything.
        if (!(error instanceof RucheError && error.code === 'method-unknown')) throw error;
        yield* await open(imageBlob);
      }
    },
  };
}
