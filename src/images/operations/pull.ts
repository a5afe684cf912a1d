import { type Clock, Semaphore } from '../../base/index.ts';
import { type Digest, shortId } from '../digest.ts';
import { type ImageConfig, MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument } from '../documents/json.ts';
import { choosePlatform, type Descriptor, type Manifest } from '../documents/manifest.ts';
import type { Platform } from '../documents/platform.ts';
import { imageError } from '../errors.ts';
import type { PullProgress } from '../pull-options.ts';
import { DEFAULT_TAG, familiarName, parseReference, type Reference, withDefaultTag } from '../reference.ts';
import { RepositoryClient } from '../registry/client.ts';
import type { Credentials } from '../registry/credentials.ts';
import type { FetchedManifest } from '../registry/manifest-cache.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import type { HttpTransport } from '../registry/transport.ts';
import type { ContentStore } from '../store/content.ts';
import type { Lease } from '../store/lease.ts';
import { SingleFlight } from '../store/single-flight.ts';
import { imageNames, nameKey, withNamedImage } from './find.ts';
import { LayerProgress, type ProgressCallback } from './progress.ts';

/** Docker's default. More concurrent downloads do not speed up a single image. */
const PARALLEL_DOWNLOADS = 3;
/** Each unpack is limited by one CPU core and by disk throughput. */
const PARALLEL_UNPACKS = 2;

export interface PullRequest {
  readonly reference: string;
  readonly platform: Platform;
  readonly credentials: Credentials;
  readonly onProgress: ProgressCallback;
  readonly signal: AbortSignal;
  /** The time to record for the pulled name, in RFC 3339 format. */
  readonly namedAt?: string | undefined;
}

export interface RegistryDeps {
  readonly settings: RegistrySettings;
  readonly transport: HttpTransport;
  readonly clock: Clock;
}

/** Progress that a shared layer download reports to every pull that waits for it. */
type DownloadProgress = { readonly bytes: number } | 'verifying';

/** Pulls images from registries into the store. */
export class Puller {
  readonly #content: ContentStore;
  readonly #registry: RegistryDeps;
  readonly #downloads: SingleFlight<void, DownloadProgress>;
  readonly #downloadSlots = new Semaphore(PARALLEL_DOWNLOADS);
  readonly #unpackSlots = new Semaphore(PARALLEL_UNPACKS);

  constructor(content: ContentStore, registry: RegistryDeps) {
    this.#content = content;
    this.#downloads = new SingleFlight(content.locks);
    this.#registry = registry;
  }

  /** Pulls an image and returns its ID. The image and its names are durable when the promise resolves. */
  async pull(request: PullRequest): Promise<Digest> {
    const reference = withDefaultTag(parseReference(request.reference));
    const lease = this.#content.lease();
    try {
      return await this.#pull(reference, request, lease);
    } finally {
      lease.release();
    }
  }

  async #pull(reference: Reference, request: PullRequest, lease: Lease): Promise<Digest> {
    const { onProgress, signal, credentials } = request;
    const { client, fetched } = await RepositoryClient.connect(reference, { ...this.#registry, credentials, signal });
    onProgress({ status: `Pulling from ${reference.path}`, id: reference.digest ?? reference.tag ?? DEFAULT_TAG });
    const manifest = await resolveImageManifest(client, fetched, request);
    lease.pin(manifest.config.digest);
    const config = await this.#fetchConfig(client, reference, manifest.config, signal);
    if (config.diffIds.length !== manifest.layers.length) {
      const reason = `it lists ${config.diffIds.length} layers, but its manifest lists ${manifest.layers.length}`;
      throw imageError('image-document-invalid', { where: 'the image configuration', reason });
    }
    await this.#fetchLayers(client, manifest.layers, config, { lease, signal, onProgress });
    const names = [...(reference.digest === undefined ? [reference] : []), { ...reference, digest: fetched.digest }];
    let previousId: Digest | undefined;
    await this.#content.addImage(manifest.config.digest, (state) => {
      previousId = state.names.get(nameKey(reference));
      return withNamedImage(state, manifest.config.digest, names, undefined, request.namedAt);
    });
    onProgress({ status: `Digest: ${fetched.digest}` });
    // The status depends on whether the name changed, not on what was downloaded, because other images may already have
    // supplied the layers.
    const outcome = previousId !== manifest.config.digest ? 'Downloaded newer image' : 'Image is up to date';
    onProgress({ status: `Status: ${outcome} for ${familiarName(reference)}` });
    return manifest.config.digest;
  }

  /**
   * Uses the stored configuration only if it came from the same repository. Its digest is the image's ID, which appears in logs,
   * so any registry could otherwise claim a private image of this node. The layers' digests are only in the configuration.
   */
  async #fetchConfig(
    client: RepositoryClient,
    { domain, path }: Reference,
    descriptor: Descriptor,
    signal: AbortSignal,
  ): Promise<ImageConfig> {
    const { blobs, state } = this.#content;
    const sources = imageNames(state, descriptor.digest).digests;
    const isFromRepository = sources.some((source) => source.domain === domain && source.path === path);
    if (isFromRepository && blobs.sizeOf(descriptor.digest) !== undefined)
      return parseImageConfig(await blobs.read(descriptor.digest, MAX_CONFIG_BYTES));
    const bytes = await client.fetchDocument(descriptor, MAX_CONFIG_BYTES, signal);
    const config = parseImageConfig(bytes);
    await blobs.put(bytes);
    return config;
  }

  /** Fetches the layers concurrently. The first failure cancels the others. Settles after all fetches have finished. */
  async #fetchLayers(
    client: RepositoryClient,
    layers: readonly Descriptor[],
    config: ImageConfig,
    { lease, signal, onProgress }: { lease: Lease; signal: AbortSignal; onProgress: (progress: PullProgress) => void },
  ): Promise<void> {
    const stop = new AbortController();
    const combinedSignal = AbortSignal.any([signal, stop.signal]);
    const outcomes = await Promise.allSettled(
      layers.map(async (layer, at) => {
        const progress = new LayerProgress(shortId(layer.digest), onProgress, this.#registry.clock);
        try {
          await this.#fetchLayer(client, layer, config.diffIds[at], { lease, signal: combinedSignal, progress });
        } catch (error) {
          stop.abort(error);
          throw error;
        }
      }),
    );
    signal.throwIfAborted();
    if (stop.signal.aborted) throw stop.signal.reason;
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }

  async #fetchLayer(
    client: RepositoryClient,
    layer: Descriptor,
    diffId: Digest | undefined,
    { lease, signal, progress }: { lease: Lease; signal: AbortSignal; progress: LayerProgress },
  ): Promise<void> {
    lease.pin(layer.digest);
    if (diffId !== undefined) lease.pin(diffId);
    if (diffId !== undefined && this.#content.state.layers.has(diffId)) return progress.reportStatus('Already exists');
    progress.reportStatus('Pulling fs layer');
    await this.#download(client, layer, signal, progress);
    progress.reportStatus('Download complete');
    const onBytes = (current: number) => progress.reportBytes('Extracting', current, layer.sizeBytes);
    await this.#unpackSlots.run(
      () => this.#content.ensureLayer({ blob: layer.digest, diffId }, { lease, signal, onBytes }),
      signal,
    );
    progress.reportStatus('Pull complete');
  }

  async #download(
    client: RepositoryClient,
    layer: Descriptor,
    signal: AbortSignal,
    progress: LayerProgress,
  ): Promise<void> {
    const { blobs } = this.#content;
    if (blobs.sizeOf(layer.digest) !== undefined) return;
    const onProgress = (update: DownloadProgress) =>
      update === 'verifying'
        ? progress.reportStatus('Verifying Checksum')
        : progress.reportBytes('Downloading', update.bytes, layer.sizeBytes);
    await this.#downloads.run(layer.digest, { signal, onProgress }, async (workSignal, report) => {
      await this.#downloadSlots.run(async () => {
        if (blobs.sizeOf(layer.digest) !== undefined) return;
        await client.download(layer, blobs, {
          signal: workSignal,
          onBytes: (bytes) => report({ bytes }),
          onVerify: () => report('verifying'),
        });
      }, workSignal);
    });
  }
}

/** Returns the image manifest for a platform. If the fetched manifest is an index, fetches the matching entry. */
async function resolveImageManifest(
  client: RepositoryClient,
  fetched: FetchedManifest,
  { platform, signal }: { readonly platform: Platform; readonly signal: AbortSignal },
): Promise<Manifest & { readonly kind: 'image' }> {
  const top = fetched.manifest;
  const chosen =
    top.kind === 'image'
      ? top
      : (await client.fetchManifest(choosePlatform(top.manifests, platform).digest, signal)).manifest;
  if (chosen.kind === 'image') return chosen;
  throw invalidDocument('the manifest', 'nested indexes are not supported');
}
