/** Packs the files of a project directory as an image. Equal files give an equal ID, in every checkout. */
import { createHash } from 'node:crypto';
import { computeDigest, MAX_LAYERS, parseDigest, type SavedImage, type SavedLayer } from '../../../../images/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader, padding } from '../../../../images/tar/index.ts';
import { MAX_MANIFEST_BYTES, type ProjectEntry, type ProjectManifest } from '../../../../model/index.ts';
import { batched } from '../../../../os/index.ts';
import { directoryError } from './errors.ts';
import { chunksOfFile } from './read-file.ts';
import type { Scan } from './scan.ts';

/** A larger directory is spread over 16 layers, so that a change of one file sends and stores only a small part again. */
const MAX_SINGLE_LAYER_BYTES = 4 * 1024 * 1024;

interface ContentFile {
  readonly name: string;
  readonly sizeBytes: number;
  read(): AsyncIterable<Buffer> | Iterable<Buffer>;
}

/**
 * Returns `undefined` if there is nothing to send.
 *
 * @param deployedLayers The digests of the layers that kept entries refer to. The image shares those with the deployed one.
 */
export async function packDirectory(
  stack: string,
  { path, entries, sources }: Scan & { readonly path: string },
  deployedLayers: readonly string[],
): Promise<SavedImage | undefined> {
  if (entries.length === 0) return undefined;
  const sizes = new Map(
    entries.filter(({ kind }) => kind === 'file').map(({ content, sizeBytes }) => [content, sizeBytes]),
  );
  const contentFiles = Array.from(sources, ([name, file]) => {
    const sizeBytes = sizes.get(name) ?? 0;
    return { name, sizeBytes, read: () => readUnchanged(file, sizeBytes, name) };
  });
  const isLarge = contentFiles.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) > MAX_SINGLE_LAYER_BYTES;
  const groups = [...Map.groupBy(contentFiles, ({ name }) => (isLarge ? name[0] : '')).values()];
  const indexes = new Map(groups.flatMap((group, at) => group.map(({ name }) => [name, { layer: at + 1 }] as const)));
  const keptIndexes = [
    ...new Set(entries.flatMap(({ content, layer }) => (indexes.has(content) ? [] : (layer ?? [])))),
  ];
  const keptLayers = keptIndexes.map((index) => keptLayer(path, deployedLayers[index] ?? ''));
  const locate = ({ content, layer }: ProjectEntry) =>
    indexes.get(content) ?? (layer === undefined ? {} : { layer: 1 + groups.length + keptIndexes.indexOf(layer) });

  const manifest: ProjectManifest = {
    stack,
    entries: entries.map((entry) => ({ ...entry, ...locate(entry) })),
  };
  const text = Buffer.from(JSON.stringify(manifest));
  const first = await layerOf([{ name: 'manifest.json', sizeBytes: text.length, read: () => [text] }]);
  if (first.sizeBytes > MAX_MANIFEST_BYTES)
    throw directoryError('directory-unsuitable', { reason: 'the list of its files is too long' });
  const layers = [first, ...(await Array.fromAsync(groups, layerOf)), ...keptLayers];
  if (layers.length > MAX_LAYERS) throw directoryError('directory-keeps-too-much', { path });
  const rootfs = { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) };
  const config = Buffer.from(JSON.stringify({ os: 'linux', architecture: 'unknown', rootfs }));
  return { id: computeDigest(config), names: [], platform: 'linux/unknown', config, layers };
}

/** An upload reads only the layers that the manager lacks. */
function keptLayer(path: string, digest: string): SavedLayer {
  const read = () => {
    throw directoryError('directory-layer-missing', { path });
  };
  return { diffId: parseDigest(digest, 'the deployed layer'), sizeBytes: 0, isCompressed: false, read };
}

async function layerOf(contentFiles: readonly ContentFile[]): Promise<SavedLayer> {
  async function* archive(): AsyncGenerator<Buffer> {
    for (const contentFile of contentFiles) {
      yield encodeHeader({ ...BARE_HEADER, name: contentFile.name, sizeBytes: contentFile.sizeBytes });
      yield* contentFile.read();
      yield padding(contentFile.sizeBytes);
    }
    yield END_OF_ARCHIVE;
  }
  const read = () => batched(archive(), performance);
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of read()) {
    hash.update(chunk);
    sizeBytes += chunk.length;
  }
  return { diffId: parseDigest(`sha256:${hash.digest('hex')}`, 'the layer'), sizeBytes, isCompressed: false, read };
}

async function* readUnchanged(file: string, sizeBytes: number, digest: string): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of chunksOfFile(file, sizeBytes)) {
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('hex') !== digest) throw directoryError('directory-changed', { file });
}
