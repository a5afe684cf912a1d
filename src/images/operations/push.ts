import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { backoffDelay, Semaphore, sleep } from '../../base/index.ts';
import { computeDigest, type Digest, shortId } from '../digest.ts';
import { type BlobInfo, encodeDockerManifest } from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import { decompress } from '../layers/decompress.ts';
import { familiarName, parseReference, type Reference, repositoryName } from '../reference.ts';
import { isRetryable } from '../registry/client.ts';
import type { Credentials } from '../registry/credentials.ts';
import { RepositoryUploader } from '../registry/uploader.ts';
import { type SpooledFile, verifyBlob } from '../store/blobs.ts';
import type { ContentStore } from '../store/content.ts';
import { findImage, withNamedImage } from './find.ts';
import { LayerProgress } from './progress.ts';
import type { RegistryDeps } from './pull.ts';

/** Compression uses Node's pool of four threads, which the daemon also needs for file operations. */
const PARALLEL_UPLOADS = 3;
const MAX_ATTEMPTS = 4;
const UPLOAD_BACKOFF = { initialMs: 500, maxMs: 8000 };
const CHUNK_BYTES = 256 * 1024;

export interface PushRequest {
  readonly credentials: Credentials;
  /** Receives the lines of the response. */
  readonly onProgress: (line: object) => void;
  readonly signal: AbortSignal;
}

interface Push extends PushRequest {
  readonly name: Reference;
  readonly uploader: RepositoryUploader;
}

/** Pushes images from the store to registries. */
export class Pusher {
  readonly #content: ContentStore;
  readonly #registry: RegistryDeps;
  readonly #slots = new Semaphore(PARALLEL_UPLOADS);
  /** The gzip form of layers that are stored in another form, by diff ID. It spares a later push the compression. */
  readonly #compressed = new Map<Digest, BlobInfo>();

  constructor(content: ContentStore, registry: RegistryDeps) {
    this.#content = content;
    this.#registry = registry;
  }

  /** Pushes a tag, or all tags of a repository if `reference` has none. Each image then also has its digest as a name. */
  async push(reference: Reference, request: PushRequest): Promise<void> {
    if (reference.digest !== undefined)
      throw imageError('image-tag-invalid', { text: 'cannot push a digest reference' });
    const { names, layers } = this.#content.state;
    for (const diffId of this.#compressed.keys()) if (!layers.has(diffId)) this.#compressed.delete(diffId);
    const repository = repositoryName(reference);
    const tags = [...names.keys()]
      .flatMap((key) => (key.startsWith(`${repository}:`) ? key.slice(repository.length + 1) : []))
      .filter((tag) => tag === (reference.tag ?? tag));
    if (tags.length === 0) throw imageError('image-tag-unknown', { name: familiarName(reference) });
    request.onProgress({ status: `The push refers to repository [${repository}]` });
    for (const tag of tags.sort()) await this.#pushTag({ ...reference, tag }, request);
  }

  async #pushTag(name: Reference & { readonly tag: string }, request: PushRequest): Promise<void> {
    const content = this.#content;
    const id = findImage(content.state, familiarName(name))?.id;
    if (id === undefined) throw imageError('image-tag-unknown', { name: familiarName(name) });
    const { diffIds } = content.config(id);
    const lease = content.lease();
    const stop = new AbortController();
    const signal = AbortSignal.any([request.signal, stop.signal]);
    const uploads = new Map<Digest, Promise<BlobInfo>>();
    try {
      for (const digest of [id, ...diffIds]) lease.pin(digest);
      const uploader = await RepositoryUploader.connect(name, { ...this.#registry, ...request, signal });
      const push = { ...request, signal, name, uploader };
      for (const diffId of new Set(diffIds.toReversed())) uploads.set(diffId, this.#pushLayer(diffId, push));
      const config = this.#stored(id);
      const pushConfig = async () => {
        if (!(await uploader.has(id))) await uploader.add(config, undefined, () => createReadStream(config.path));
      };
      const layers = await Promise.all(diffIds.flatMap((diffId) => uploads.get(diffId) ?? []));
      await this.#retry(pushConfig, signal);
      const manifest = encodeDockerManifest(config, layers);
      await this.#retry(() => uploader.putManifest(name.tag, manifest), signal);
      const digest = computeDigest(Buffer.from(manifest));
      await content.metadata.update((state) =>
        findImage(state, id) ? withNamedImage(state, id, [{ ...name, digest }]) : state,
      );
      request.onProgress({ status: `${name.tag}: digest: ${digest} size: ${manifest.length}` });
      request.onProgress({ aux: { Tag: name.tag, Digest: digest, Size: manifest.length } });
    } finally {
      stop.abort();
      await Promise.allSettled(uploads.values());
      lease.release();
    }
  }

  #pushLayer(diffId: Digest, push: Push): Promise<BlobInfo> {
    const progress = new LayerProgress(shortId(diffId), push.onProgress, this.#registry.clock);
    progress.reportStatus('Preparing');
    const attempt = () => this.#slots.run(() => this.#upload(diffId, push, progress), push.signal);
    return this.#retry(attempt, push.signal, progress);
  }

  async #upload(diffId: Digest, { uploader, name, signal }: Push, progress: LayerProgress): Promise<BlobInfo> {
    const layer = this.#content.layer(diffId);
    const stored = this.#stored(layer.blob);
    let temporary: Promise<SpooledFile> | undefined;
    const open = async () => {
      if (layer.compression === 'gzip') return stored;
      // The registry sees only the new digest, so it could not notice that the stored layer is damaged.
      temporary ??= this.#compress(
        diffId,
        verifyBlob(withProgress(stored, 'Compressing', progress), layer.blob),
        signal,
      );
      return await temporary;
    };
    try {
      const known = layer.compression === 'gzip' ? stored : this.#compressed.get(diffId);
      let blob = known ?? (await open());
      if (await uploader.has(blob.digest)) {
        progress.reportStatus('Layer already exists');
        return blob;
      }
      const source = this.#findSource(diffId, name);
      // If an upload is certain, the registry does not have to wait for the compression.
      if (source === undefined) blob = await open();
      const outcome = await uploader.add(blob, source, async function* () {
        yield* withProgress(await open(), 'Pushing', progress);
      });
      progress.reportStatus(outcome === 'mounted' ? `Mounted from ${source}` : 'Pushed');
      return blob;
    } finally {
      if (temporary !== undefined) await rm((await temporary).path, { force: true });
    }
  }

  async #compress(diffId: Digest, source: AsyncIterable<Buffer>, signal: AbortSignal): Promise<SpooledFile> {
    const file = await pipeline(decompress(source), createGzip({ chunkSize: CHUNK_BYTES }), (chunks) =>
      this.#content.blobs.spool(chunks as AsyncIterable<Buffer>, { signal }),
    );
    this.#compressed.set(diffId, file);
    return file;
  }

  /** Returns another repository of the same registry that the layer was pulled from or pushed to. */
  #findSource(diffId: Digest, { domain, path }: Reference): string | undefined {
    return [...this.#content.state.names]
      .filter(
        ([key, id]) =>
          key.startsWith(`${domain}/`) && key.includes('@') && this.#content.config(id).diffIds.includes(diffId),
      )
      .map(([key]) => parseReference(key).path)
      .findLast((other) => other !== path);
  }

  #stored(digest: Digest): SpooledFile {
    const { blobs } = this.#content;
    return { digest, path: blobs.pathOf(digest), sizeBytes: blobs.sizeOf(digest) ?? 0 };
  }

  async #retry<T>(work: () => Promise<T>, signal: AbortSignal, progress?: LayerProgress): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      signal.throwIfAborted();
      try {
        return await work();
      } catch (error) {
        if (!isRetryable(error) || attempt + 1 >= MAX_ATTEMPTS) throw error;
        progress?.reportStatus('Retrying');
        await sleep(this.#registry.clock, backoffDelay(UPLOAD_BACKOFF, attempt), signal);
      }
    }
  }
}

async function* withProgress(file: SpooledFile, status: string, progress: LayerProgress): AsyncGenerator<Buffer> {
  let sizeBytes = 0;
  for await (const chunk of createReadStream(file.path, { highWaterMark: CHUNK_BYTES })) {
    sizeBytes += chunk.length;
    progress.reportBytes(status, sizeBytes, file.sizeBytes);
    yield chunk;
  }
}
