import { RucheError } from '../../base/index.ts';
import type { Digest } from '../digest.ts';
import { type ImageConfig, MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument } from '../documents/json.ts';
import { choosePlatform, type Manifest, type ManifestEntry } from '../documents/manifest.ts';
import type { Platform } from '../documents/platform.ts';
import { imageError } from '../errors.ts';
import { parseReference, withDefaultTag } from '../reference.ts';
import { type ConnectOptions, RepositoryClient } from '../registry/client.ts';
import { parseCredentials } from '../registry/credentials.ts';
import { DEFAULT_TIMEOUTS, HttpTransport } from '../registry/transport.ts';
import type { RegistryDeps } from './pull.ts';

/** The response body of `GET /distribution/{name}/json`. */
export interface DistributionInspect {
  readonly Descriptor: { readonly mediaType: string; readonly digest: string; readonly size: number };
  readonly Platforms: readonly Platform[];
}

/** Looks up an image in its registry without pulling it. Clients use the returned digest to pin a service's image. */
export async function inspectDistribution(text: string, options: ConnectOptions): Promise<DistributionInspect> {
  const reference = withDefaultTag(parseReference(text));
  const { client, fetched } = await RepositoryClient.connect(reference, options).catch(mapRegistryError);
  const { manifest, digest, sizeBytes } = fetched;
  const Descriptor = { mediaType: manifest.mediaType, digest, size: sizeBytes };
  if (manifest.kind === 'index') {
    const platforms = manifest.manifests.map(({ platform }) => platform);
    return { Descriptor, Platforms: platforms.filter((platform) => platform !== undefined) };
  }
  const config = parseImageConfig(await client.fetchDocument(manifest.config, MAX_CONFIG_BYTES, options.signal));
  const { architecture, os, variant } = config;
  return { Descriptor, Platforms: [{ architecture, os, ...(variant === undefined ? {} : { variant }) }] };
}

/** Returns the digest that an image's name has in its registry. This does not count toward Docker Hub's limit. */
export async function resolveDigest(text: string, options: ConnectOptions): Promise<string> {
  return await RepositoryClient.resolve(withDefaultTag(parseReference(text)), options).catch(mapRegistryError);
}

/** For a lookup without an image store. */
type LookupOptions = Omit<RegistryDeps, 'transport'> & {
  /** The value of the header `X-Registry-Auth`. */
  readonly auth: string | undefined;
  readonly signal: AbortSignal;
};

/** Fetches the configuration of an image from its registry. Of several platforms, it takes the first one for Linux. */
export function fetchImageConfig(text: string, options: LookupOptions): Promise<ImageConfig> {
  return withManifest(text, options, async (client, top) => {
    const platforms = top.kind === 'index' ? top.manifests : [];
    const linux = platforms.find(({ platform }) => platform?.os === 'linux');
    const manifest = linux === undefined ? top : (await client.fetchManifest(linux.digest, options.signal)).manifest;
    return (await readImage(client, manifest, options.signal)).config;
  });
}

/** Returns the images that Linux would pull on these architectures. It omits an architecture that the image lacks. */
export function fetchImageIds(
  text: string,
  architectures: readonly string[],
  options: LookupOptions,
): Promise<{ readonly id: Digest; readonly architecture: string }[]> {
  const { signal } = options;
  return withManifest(text, options, async (client, top) => {
    const manifests = top.kind === 'index' ? await linuxManifests(client, top.manifests, architectures, signal) : [top];
    const images = await Promise.all(manifests.map((manifest) => readImage(client, manifest, signal)));
    return images.map(({ id, config }) => ({ id, architecture: config.architecture }));
  });
}

async function linuxManifests(
  client: RepositoryClient,
  entries: readonly ManifestEntry[],
  architectures: readonly string[],
  signal: AbortSignal,
): Promise<Manifest[]> {
  const isOffered = (architecture: string) =>
    entries.some(({ platform }) => platform?.os === 'linux' && platform.architecture === architecture);
  const chosen = architectures
    .filter(isOffered)
    .map((architecture) => choosePlatform(entries, { os: 'linux', architecture }));
  const fetched = await Promise.all(chosen.map(({ digest }) => client.fetchManifest(digest, signal)));
  return fetched.map(({ manifest }) => manifest);
}

/** An ID counts only with its configuration. IDs appear in logs, so a registry could otherwise claim another stack's image. */
async function readImage(
  client: RepositoryClient,
  manifest: Manifest,
  signal: AbortSignal,
): Promise<{ readonly id: Digest; readonly config: ImageConfig }> {
  if (manifest.kind === 'index') throw invalidDocument('the manifest', 'it has no image for Linux');
  const config = parseImageConfig(await client.fetchDocument(manifest.config, MAX_CONFIG_BYTES, signal));
  return { id: manifest.config.digest, config };
}

async function withManifest<T>(
  text: string,
  options: LookupOptions,
  read: (client: RepositoryClient, manifest: Manifest) => Promise<T>,
): Promise<T> {
  const transport = new HttpTransport(options.settings, DEFAULT_TIMEOUTS);
  try {
    const connection = { ...options, transport, credentials: parseCredentials(options.auth) };
    const { client, fetched } = await RepositoryClient.connect(withDefaultTag(parseReference(text)), connection);
    return await read(client, fetched.manifest);
  } finally {
    await transport.close();
  }
}

/** Docker reports a registry 403 as "not found" for a pull, but as a denial for this endpoint. */
function mapRegistryError(error: unknown): never {
  if (error instanceof RucheError && error.code === 'registry-denied' && error.params.status === 403)
    throw imageError('distribution-denied', { reason: String(error.params.reason), cause: error });
  throw error;
}
