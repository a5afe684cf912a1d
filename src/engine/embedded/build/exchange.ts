// Exchanges layers with buildah through directories. See containers-transports(5) for the formats `dir` and `oci`.
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { BuildStore } from '../../../images/index.ts';
import {
  blobPath,
  computeDigest,
  type Digest,
  digestHex,
  encodeDockerManifest,
  encodeImageConfig,
  hostPlatform,
  invalidDocument,
  MEDIA_TYPES,
  parseManifest,
  type RunConfig,
} from '../../../images/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader } from '../../../images/tar/index.ts';

/** The mount points of a step. They are below the image's own layers, so that creating them does not become part of the step's layer. */
const MOUNT_POINTS = Buffer.concat([
  ...['dev/', 'etc/', 'proc/', 'sys/'].map((name) =>
    encodeHeader({ ...BARE_HEADER, name, kind: 'directory', mode: 0o755 }),
  ),
  ...['.dockerenv', 'etc/hostname', 'etc/hosts', 'etc/resolv.conf'].map((name) =>
    encodeHeader({ ...BARE_HEADER, name }),
  ),
  END_OF_ARCHIVE,
]);

/**
 * Presents layers as an image in the new directory `path`, without copying them. buildah gets only the settings in `run`, so it
 * never sees the triggers or the environment of a base image.
 */
export async function writeImageDirectory(
  store: BuildStore,
  path: string,
  layers: readonly Digest[],
  run: RunConfig,
): Promise<void> {
  await mkdir(path);
  const put = async (bytes: Buffer) => {
    const digest = computeDigest(bytes);
    await writeFile(join(path, digestHex(digest)), bytes);
    return { digest, sizeBytes: bytes.length };
  };
  const mountPoints = await put(MOUNT_POINTS);
  const diffIds = [mountPoints.digest, ...layers];
  const history = diffIds.map(() => ({ isEmptyLayer: false }));
  const config = await put(encodeImageConfig({ ...hostPlatform(), run, diffIds, history }));
  for (const diffId of new Set(layers)) {
    const archive = store.archive(diffId);
    await symlink(archive.path, join(path, digestHex(archive.digest)));
  }
  // buildah detects the compression of each layer from its content.
  const descriptors = [mountPoints, ...layers.map((diffId) => store.archive(diffId))];
  await writeFile(join(path, 'manifest.json'), encodeDockerManifest(config, descriptors));
}

/**
 * Calls `push` to write an image that extends `layers` to the OCI layout `layout`, and returns the path of its new layer's archive.
 * If that layer repeats one of `layers`, its diff ID is returned instead.
 */
export async function receiveLayer(
  layout: string,
  layers: readonly Digest[],
  push: () => Promise<unknown>,
): Promise<{ readonly archive: string } | { readonly diffId: Digest }> {
  const pathOf = (digest: Digest) => join(layout, blobPath(digest));
  await mkdir(join(layout, 'blobs/sha256'), { recursive: true });
  // buildah skips a layer if the layout has a file with its name.
  for (const diffId of layers) await writeFile(pathOf(diffId), '-');
  await push();
  const index = parseManifest(await readFile(join(layout, 'index.json')), MEDIA_TYPES.ociIndex);
  const entry = index.kind === 'index' ? index.manifests[0] : undefined;
  const manifest = entry && parseManifest(await readFile(pathOf(entry.digest)), entry.mediaType);
  const added = manifest?.kind === 'image' ? manifest.layers[layers.length + 1] : undefined;
  if (added === undefined) throw invalidDocument("buildah's image", 'it has no new layer');
  return layers.includes(added.digest) ? { diffId: added.digest } : { archive: pathOf(added.digest) };
}
