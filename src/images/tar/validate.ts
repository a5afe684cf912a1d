import { invalidArchive } from '../errors.ts';
import type { TarHeader } from './header.ts';
import { readTar } from './reader.ts';

/**
 * Passes an archive on unchanged, and throws unless it is complete and all of its names are below its root. The `tar` program accepts
 * an archive that was cut between two entries. A chunk is passed on only after the headers in it have been accepted.
 *
 * @param onHeader It can throw to reject an entry.
 * @throws {RucheError} `image-archive-invalid`. An error of `source` is rethrown.
 */
export async function* validateTar(
  source: AsyncIterable<Uint8Array>,
  onHeader?: (header: TarHeader) => void,
): AsyncGenerator<Buffer> {
  const { readable, writable } = new TransformStream<Buffer, Buffer>();
  const writer = writable.getWriter();
  async function* forwarded() {
    for await (const bytes of source) {
      const chunk = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      yield chunk;
      await writer.write(chunk);
    }
  }
  const validate = async () => {
    for await (const { header } of readTar(forwarded(), { requiresEnd: true })) {
      requireRelativePath(header.name);
      if (header.kind === 'hardLink') requireRelativePath(header.linkName);
      onHeader?.(header);
    }
    await writer.close();
  };
  // The error reaches the caller through `readable`. If the caller stops reading, the next write ends the validation.
  void Promise.allSettled([validate().catch((error: unknown) => writer.abort(error))]);
  yield* readable;
}

function requireRelativePath(path: string): void {
  if (path.startsWith('/') || path.split('/').includes('..'))
    throw invalidArchive(`the path ${JSON.stringify(path)} is absolute or contains ".."`);
}
