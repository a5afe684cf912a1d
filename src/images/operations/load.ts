import { readFile } from 'node:fs/promises';
import { type Clock, formatBytes, wallTime } from '../../base/index.ts';
import { COMMAND } from '../../model/index.ts';
import { type Digest, parseDigest, shortId } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument, list, parseDocument, struct, text, textMap, texts } from '../documents/json.ts';
import { choosePlatform, MAX_MANIFEST_BYTES, type Manifest, parseManifest } from '../documents/manifest.ts';
import type { Platform } from '../documents/platform.ts';
import { imageError, invalidArchive } from '../errors.ts';
import { familiarName, parseReference, type Reference, withDefaultTag } from '../reference.ts';
import type { SpooledFile } from '../store/blobs.ts';
import type { ContentStore } from '../store/content.ts';
import type { Lease } from '../store/lease.ts';
import { ArchiveFiles } from './archive-files.ts';
import { blobPath } from './archive-writer.ts';
import { nameKey, withNamedImage } from './find.ts';
import { LayerProgress } from './progress.ts';

/** One line of the response to `POST /images/load`. */
export interface LoadProgress {
  readonly stream?: string;
  readonly id?: string;
  readonly status?: string;
  readonly progressDetail?: { readonly current?: number; readonly total?: number };
}

export interface LoadRequest {
  readonly source: AsyncIterable<Buffer>;
  /** The platform to select from a multi-platform image. */
  readonly platform: Platform;
  readonly clock: Clock;
  readonly onProgress: (progress: LoadProgress) => void;
  readonly signal: AbortSignal;
}

type ImageManifest = Manifest & { readonly kind: 'image' };

/** An image found in an archive. */
export interface ArchivedImage {
  readonly config: SpooledFile;
  /** As in Docker, an archive may lack the file of a layer that the store already has. */
  readonly layers: ReadonlyArray<SpooledFile | undefined>;
  readonly names: readonly Reference[];
}

/** Loads a `docker save` archive (manifest.json) or an OCI image layout (index.json), and returns the image IDs. */
export async function loadImages(content: ContentStore, request: LoadRequest): Promise<Digest[]> {
  const files = await ArchiveFiles.spool(request.source, content.blobs, request.signal);
  const lease = content.lease();
  try {
    const images = await listArchivedImages(files, request.platform);
    const ids: Digest[] = [];
    for (const image of images) ids.push(await loadImage(content, image, request, lease));
    return ids;
  } finally {
    lease.release();
    await files.close();
  }
}

async function listArchivedImages(files: ArchiveFiles, platform: Platform): Promise<ArchivedImage[]> {
  if (files.find('manifest.json') !== undefined) return await listDockerImages(files);
  if (files.find('index.json') !== undefined) return await listOciImages(files, platform);
  throw invalidArchive(
    `it has neither manifest.json nor index.json; use ${COMMAND.dockerImport} to create an image from a file system archive`,
  );
}

const dockerManifestSchema = list(struct({ Config: text, Layers: texts, RepoTags: texts }));
const ociIndexSchema = struct({ manifests: list(struct({ digest: text, mediaType: text, annotations: textMap })) });

async function listDockerImages(files: ArchiveFiles): Promise<ArchivedImage[]> {
  const bytes = await readDocument(files.require('manifest.json'), 'manifest.json');
  return parseDocument(dockerManifestSchema, bytes, 'manifest.json').map(
    ({ Config = '', Layers = [], RepoTags = [] }) => ({
      config: files.require(Config),
      layers: Layers.map((name) => files.find(name)),
      names: RepoTags.map((name) => withDefaultTag(parseReference(name))),
    }),
  );
}

/** Lists the images in both manifests, because manifest.json has only one platform of a multi-platform image. */
export async function listImagesOfAllPlatforms(files: ArchiveFiles): Promise<ArchivedImage[]> {
  const dockerImages = files.find('manifest.json') === undefined ? [] : await listDockerImages(files);
  const ociImages = files.find('index.json') === undefined ? [] : await listOciImages(files, 'all');
  return [...dockerImages, ...ociImages];
}

async function listOciImages(files: ArchiveFiles, platform: Platform | 'all'): Promise<ArchivedImage[]> {
  const index = parseDocument(
    ociIndexSchema,
    await readDocument(files.require('index.json'), 'index.json'),
    'index.json',
  );
  const images: ArchivedImage[] = [];
  for (const entry of index.manifests ?? []) {
    const digest = parseDigest(entry.digest ?? '', 'index.json');
    for (const manifest of await ociManifests(files, digest, entry.mediaType ?? '', platform))
      images.push({
        config: requireBlob(files, manifest.config.digest),
        layers: manifest.layers.map((layer) => requireBlob(files, layer.digest)),
        names: ociNames(entry.annotations ?? {}),
      });
  }
  return images;
}

async function ociManifests(
  files: ArchiveFiles,
  digest: Digest,
  mediaType: string,
  platform: Platform | 'all',
): Promise<ImageManifest[]> {
  const manifest = parseManifest(await readDocument(requireBlob(files, digest), 'the manifest'), mediaType);
  if (manifest.kind === 'image') return [manifest];
  // A single-platform archive still contains the index of all platforms, so skip manifests that are missing.
  const available = manifest.manifests.filter((entry) => files.find(blobPath(entry.digest)) !== undefined);
  const manifests: ImageManifest[] = [];
  for (const chosen of platform === 'all' ? available : [choosePlatform(available, platform)]) {
    const bytes = await readDocument(requireBlob(files, chosen.digest), 'the manifest');
    const inner = parseManifest(bytes, chosen.mediaType);
    if (inner.kind !== 'image') throw invalidDocument('the manifest', 'nested indexes are not supported');
    manifests.push(inner);
  }
  return manifests;
}

/** The containerd annotation holds the full name. The OCI annotation may hold only a tag, which is not usable. */
function ociNames(annotations: Readonly<Record<string, string>>): Reference[] {
  const name = annotations['io.containerd.image.name'] ?? annotations['org.opencontainers.image.ref.name'];
  return name !== undefined && /[:/]/.test(name) ? [withDefaultTag(parseReference(name))] : [];
}

function requireBlob(files: ArchiveFiles, digest: Digest): SpooledFile {
  const file = files.require(blobPath(digest));
  if (file.digest !== digest)
    throw imageError('image-digest-mismatch', { what: 'blob', expected: digest, actual: file.digest });
  return file;
}

async function loadImage(
  content: ContentStore,
  image: ArchivedImage,
  request: LoadRequest,
  lease: Lease,
): Promise<Digest> {
  const { signal, onProgress } = request;
  const bytes = await readDocument(image.config, 'the image configuration', MAX_CONFIG_BYTES);
  const config = parseImageConfig(bytes);
  if (config.diffIds.length !== image.layers.length) {
    throw invalidArchive(
      `the image has ${config.diffIds.length} layers in its configuration, ${image.layers.length} in the archive`,
    );
  }
  for (const [at, layer] of image.layers.entries()) {
    const diffId = config.diffIds[at];
    if (diffId !== undefined) lease.pin(diffId);
    if (diffId !== undefined && content.hasIntactLayer(diffId)) continue;
    if (layer === undefined) throw invalidArchive(`it does not contain layer ${diffId}`);
    lease.pin(layer.digest);
    await content.blobs.commit(layer.path, layer.digest, layer.sizeBytes);
    const progress = new LayerProgress(shortId(diffId ?? layer.digest), onProgress, request.clock);
    const onBytes = (current: number) => progress.reportBytes('Loading layer', current, layer.sizeBytes);
    await content.ensureLayer({ blob: layer.digest, diffId }, { lease, signal, onBytes });
  }
  lease.pin(image.config.digest);
  const id = await content.blobs.put(bytes);
  for (const line of renameMessages(content, id, image.names)) onProgress(line);
  const taggedAt = new Date(wallTime(request.clock)).toISOString();
  await content.addImage(id, (state) => withNamedImage(state, id, image.names, taggedAt));
  if (image.names.length === 0) onProgress({ stream: `Loaded image ID: ${id}\n` });
  for (const name of image.names) onProgress({ stream: `Loaded image: ${familiarName(name)}\n` });
  return id;
}

function renameMessages(content: ContentStore, id: Digest, names: readonly Reference[]): LoadProgress[] {
  return names.flatMap((name) => {
    const previousId = content.state.names.get(nameKey(name));
    if (previousId === undefined || previousId === id) return [];
    const message = `The image ${familiarName(name)} already exists, renaming the old one with ID ${previousId} to empty string\n`;
    return [{ stream: message }];
  });
}

export async function readDocument(file: SpooledFile, where: string, maxBytes = MAX_MANIFEST_BYTES): Promise<Buffer> {
  if (file.sizeBytes > maxBytes) throw invalidDocument(where, `it is larger than ${formatBytes(maxBytes)}`);
  return await readFile(file.path);
}
