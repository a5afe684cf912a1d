import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import type { Digest, SpooledFile } from '../../../images/index.ts';

/**
 * Writes a layer archive to a new file, and computes its digest in the same pass.
 *
 * @param inspect Receives the chunks as they are written, and must read all of them.
 */
export async function writeLayerArchive(
  path: string,
  chunks: AsyncIterable<Uint8Array>,
  inspect: (written: AsyncIterable<Buffer>) => Promise<void> = drain,
): Promise<SpooledFile> {
  await using file = await open(path, 'wx');
  const hash = createHash('sha256');
  let sizeBytes = 0;
  async function* written(): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      await file.writeFile(chunk);
      hash.update(chunk);
      sizeBytes += chunk.length;
      yield Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    }
  }
  await inspect(written());
  return { path, sizeBytes, digest: `sha256:${hash.digest('hex')}` as Digest };
}

async function drain(chunks: AsyncIterable<Buffer>): Promise<void> {
  for await (const _chunk of chunks);
}
