import { RucheError } from '../../base/index.ts';
import { type ImageConfig, MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument } from '../documents/json.ts';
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

/**
 * Fetches the configuration of an image from its registry, without an image store. Of several platforms, it takes the first one for Linux.
 *
 * @param options.auth The value of the header `X-Registry-Auth`.
 */
export async function fetchImageConfig(
  text: string,
  options: Omit<RegistryDeps, 'transport'> & { readonly auth: string | undefined; readonly signal: AbortSignal },
): Promise<ImageConfig> {
  const { settings, auth, signal } = options;
  const transport = new HttpTransport(settings, DEFAULT_TIMEOUTS);
  try {
    const connection = { ...options, transport, credentials: parseCredentials(auth) };
    const { client, fetched } = await RepositoryClient.connect(withDefaultTag(parseReference(text)), connection);
    const platforms = fetched.manifest.kind === 'index' ? fetched.manifest.manifests : [];
    const linux = platforms.find(({ platform }) => platform?.os === 'linux');
    const { manifest } = linux === undefined ? fetched : await client.fetchManifest(linux.digest, signal);
    if (manifest.kind === 'index') throw invalidDocument('the manifest', 'it has no image for Linux');
    return parseImageConfig(await client.fetchDocument(manifest.config, MAX_CONFIG_BYTES, signal));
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
