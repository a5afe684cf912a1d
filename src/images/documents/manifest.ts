import type { Static } from 'typebox';
import { type Digest, parseDigest } from '../digest.ts';
import { imageError } from '../errors.ts';
import { MAX_LAYERS } from './image-config.ts';
import { integer, invalidDocument, list, parseDocument, struct, text, texts } from './json.ts';
import { type Platform, platformName, platformRank } from './platform.ts';

/** The distribution specification recommends that registries accept manifests of 4 MiB. */
export const MAX_MANIFEST_BYTES = 4 * 1024 * 1024;

export const MEDIA_TYPES = {
  dockerManifest: 'application/vnd.docker.distribution.manifest.v2+json',
  dockerList: 'application/vnd.docker.distribution.manifest.list.v2+json',
  dockerConfig: 'application/vnd.docker.container.image.v1+json',
  dockerLayer: 'application/vnd.docker.image.rootfs.diff.tar.gzip',
  ociManifest: 'application/vnd.oci.image.manifest.v1+json',
  ociIndex: 'application/vnd.oci.image.index.v1+json',
  ociConfig: 'application/vnd.oci.image.config.v1+json',
  ociLayer: 'application/vnd.oci.image.layer.v1.tar',
} as const;

/** The media types to request from a registry. */
export const ACCEPTED_MANIFESTS: readonly string[] = [
  MEDIA_TYPES.dockerManifest,
  MEDIA_TYPES.dockerList,
  MEDIA_TYPES.ociIndex,
  MEDIA_TYPES.ociManifest,
];

const CONFIG_TYPES: readonly string[] = [MEDIA_TYPES.dockerConfig, MEDIA_TYPES.ociConfig];

const descriptorSchema = struct({
  mediaType: text,
  digest: text,
  size: integer,
  urls: texts,
  platform: struct({ os: text, architecture: text, variant: text }),
});
type DescriptorJson = Static<typeof descriptorSchema>;

const manifestSchema = struct({
  schemaVersion: integer,
  mediaType: text,
  config: descriptorSchema,
  layers: list(descriptorSchema),
  manifests: list(descriptorSchema),
});

const invalid = (reason: string) => invalidDocument('the manifest', reason);

/** A reference to a blob. */
export interface Descriptor {
  readonly mediaType: string;
  readonly digest: Digest;
  readonly sizeBytes: number;
}

export interface ManifestEntry extends Descriptor {
  readonly platform: Platform | undefined;
}

/** An image manifest or an index. See the OCI image specification and Docker's "Image Manifest V 2, Schema 2". */
export type Manifest =
  | {
      readonly kind: 'image';
      readonly mediaType: string;
      readonly config: Descriptor;
      readonly layers: readonly Descriptor[];
    }
  | { readonly kind: 'index'; readonly mediaType: string; readonly manifests: readonly ManifestEntry[] };

/** Parses a manifest or an index. The transport's `contentType` is used if the document has no media type. */
export function parseManifest(bytes: Uint8Array, contentType: string): Manifest {
  const document = parseDocument(manifestSchema, bytes, 'the manifest');
  const { config, layers = [], manifests = [] } = document;
  const mediaType = document.mediaType || inferMediaType(document, contentType);
  if (document.schemaVersion === 1) {
    throw invalid('schema version 1 is no longer supported: push the image again with a newer client');
  }
  if (document.manifests && (config || document.layers)) {
    throw invalid('it has the fields of both an image and an index');
  }
  if (mediaType === MEDIA_TYPES.dockerList || mediaType === MEDIA_TYPES.ociIndex) {
    return { kind: 'index', mediaType, manifests: manifests.map(parseEntry) };
  }
  if (mediaType !== MEDIA_TYPES.dockerManifest && mediaType !== MEDIA_TYPES.ociManifest) {
    throw invalid(`unknown media type ${JSON.stringify(mediaType)}`);
  }
  if (config === undefined) throw invalid('it has no configuration');
  if (layers.length > MAX_LAYERS) throw invalid(`it has more than ${MAX_LAYERS} layers`);
  const descriptor = parseDescriptor(config);
  if (!CONFIG_TYPES.includes(descriptor.mediaType)) {
    throw invalid(`it is not a container image (configuration type ${JSON.stringify(descriptor.mediaType)})`);
  }
  return { kind: 'image', mediaType, config: descriptor, layers: layers.map(parseLayer) };
}

/** Returns the index entry that best matches a platform. */
export function choosePlatform(entries: readonly ManifestEntry[], platform: Platform): ManifestEntry {
  let best: ManifestEntry | undefined;
  let bestRank = Number.POSITIVE_INFINITY;
  for (const entry of entries) {
    const rank = platformRank(entry.platform, platform);
    if (rank !== undefined && rank < bestRank) {
      best = entry;
      bestRank = rank;
    }
  }
  if (best === undefined) throw imageError('registry-no-platform', { platform: platformName(platform) });
  return best;
}

function inferMediaType(document: Static<typeof manifestSchema>, contentType: string): string {
  const type = contentType.split(';')[0]?.trim() ?? '';
  if (ACCEPTED_MANIFESTS.includes(type)) return type;
  return document.manifests ? MEDIA_TYPES.ociIndex : document.config ? MEDIA_TYPES.ociManifest : type;
}

function parseDescriptor({ mediaType = '', digest = '', size }: DescriptorJson): Descriptor {
  if (size === undefined || size < 0) throw invalid('size is missing');
  return { mediaType, digest: parseDigest(digest, 'the manifest'), sizeBytes: size };
}

function parseLayer(fields: DescriptorJson): Descriptor {
  const layer = parseDescriptor(fields);
  if (/foreign|nondistributable/.test(layer.mediaType) && (fields.urls ?? []).length > 0) {
    throw invalid('its layers are stored outside the registry (a Windows image)');
  }
  return layer;
}

function parseEntry(fields: DescriptorJson): ManifestEntry {
  return { ...parseDescriptor(fields), platform: fields.platform && { os: '', architecture: '', ...fields.platform } };
}

/** The digest and size of a blob. */
export type BlobInfo = Pick<Descriptor, 'digest' | 'sizeBytes'>;

/** Encodes a manifest in Docker's schema 2, whose layers are compressed with gzip. */
export function encodeDockerManifest(config: BlobInfo, layers: readonly BlobInfo[]): string {
  const describe = (mediaType: string, { digest, sizeBytes: size }: BlobInfo) => ({ mediaType, size, digest });
  const manifest = {
    schemaVersion: 2,
    mediaType: MEDIA_TYPES.dockerManifest,
    config: describe(MEDIA_TYPES.dockerConfig, config),
    layers: layers.map((layer) => describe(MEDIA_TYPES.dockerLayer, layer)),
  };
  // With Docker's indentation, an image that Docker pushed keeps its digest when it is pushed again.
  return JSON.stringify(manifest, undefined, 3);
}
