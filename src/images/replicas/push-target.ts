/**
 * Gets single layers out of a Docker Engine. `docker save` always writes the whole image, but `docker push` skips each layer
 * that the registry has. This registry on the loopback address therefore claims to have whatever it does not want.
 *
 * Docker asks only about layers that it has pulled or pushed before, because it does not know the compressed digest of any
 * other. It sends those others in any case, and after a small change they are exactly the ones that a cluster lacks.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Digest } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { MAX_MANIFEST_BYTES, parseManifest } from '../documents/manifest.ts';
import { invalidArchive } from '../errors.ts';
import { readDocument } from '../operations/load.ts';
import { BlobStore, type SpooledFile } from '../store/blobs.ts';
import { platformOf } from './image-source.ts';
import { type SavedImage, type SavedLayer, savedLayer } from './saved-archive.ts';

/** Makes the engine push the image under a name. */
export type Push = (name: string) => Promise<void>;

type Reply = readonly [status: number, headers?: OutgoingHttpHeaders];

/** Receives one image from Docker's classic image store, in which the ID of an image is the digest of its configuration. */
export class PushTarget implements AsyncDisposable {
  readonly #id: Digest;
  readonly #push: Push;
  readonly #signal: AbortSignal;
  readonly #directory: string;
  readonly #store: BlobStore;
  readonly #server: Server;
  /** Other users of the machine can connect, but they do not know this name. */
  readonly #repository = randomUUID();
  readonly #uploads = new Map<string, SpooledFile>();
  readonly #blobs = new Map<string, SpooledFile>();
  /** The digests of the compressed layers in the last manifest. */
  #layerDigests: readonly Digest[] = [];
  #diffIds: readonly Digest[] = [];
  #claimsToHave = (digest: string) => digest !== this.#id;
  /** Docker gets only a status for a request that fails here, as on a full disk. */
  #failure: unknown;

  private constructor(id: Digest, push: Push, signal: AbortSignal, directory: string, store: BlobStore) {
    this.#id = id;
    this.#push = push;
    this.#signal = signal;
    this.#directory = directory;
    this.#store = store;
    // A large layer can take longer than the default limit for a request.
    this.#server = createServer({ requestTimeout: 0 }, async (request, response) => {
      const [status, headers] = await this.#respond(request).catch((error: unknown): Reply => {
        this.#failure = error;
        return [400];
      });
      response.writeHead(status, { 'docker-distribution-api-version': 'registry/2.0', ...headers }).end();
    });
  }

  static async open(id: Digest, push: Push, signal: AbortSignal): Promise<PushTarget> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-images-'));
    return new PushTarget(id, push, signal, directory, await BlobStore.open(directory, directory));
  }

  /** Returns the image without its layers. Call it once, before `readLayers`. */
  async readImage(): Promise<SavedImage> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    await this.#receive();
    const file = this.#blobs.get(this.#id);
    if (file === undefined) throw invalidArchive('Docker has not sent the image configuration');
    const config = await readDocument(file, 'the image configuration', MAX_CONFIG_BYTES);
    const parsed = parseImageConfig(config);
    this.#diffIds = parsed.diffIds;
    return { id: this.#id, names: [], platform: platformOf(parsed), config, layers: [] };
  }

  /** Returns layers of the image. Those that Docker has skipped take a second push. */
  async readLayers(diffIds: readonly string[]): Promise<SavedLayer[]> {
    const wanted = [...new Set(this.#diffIds)].filter((diffId) => diffIds.includes(diffId));
    if (wanted.some((diffId) => this.#fileOf(diffId) === undefined)) {
      const unwanted = this.#layerDigests.filter(
        (_, index) => !wanted.some((diffId) => diffId === this.#diffIds[index]),
      );
      const skipped = new Set<string>(unwanted);
      this.#claimsToHave = (digest) => skipped.has(digest);
      await this.#receive();
    }
    return wanted.map((diffId) => {
      const file = this.#fileOf(diffId);
      if (file === undefined) throw invalidArchive(`Docker has not sent layer ${diffId}`);
      return savedLayer(diffId, file);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
    await rm(this.#directory, { recursive: true, force: true });
  }

  #fileOf(diffId: Digest): SpooledFile | undefined {
    const digest = this.#layerDigests[this.#diffIds.indexOf(diffId)];
    return digest && this.#blobs.get(digest);
  }

  async #receive(): Promise<void> {
    const { port } = this.#server.address() as AddressInfo;
    try {
      await this.#push(`127.0.0.1:${port}/${this.#repository}:latest`);
    } catch (error) {
      throw this.#failure ?? error;
    }
  }

  /** Serves the requests of a push, as the OCI distribution specification defines them. */
  async #respond(request: IncomingMessage): Promise<Reply> {
    const [path = '', query] = (request.url ?? '').split('?');
    if (path === '/v2/') return [200];
    const prefix = `/v2/${this.#repository}/`;
    if (!path.startsWith(prefix)) return [404];
    const name = path.slice(path.lastIndexOf('/') + 1);
    const resource = path.slice(prefix.length, path.lastIndexOf('/'));
    switch (`${request.method} ${resource}`) {
      case 'HEAD blobs': {
        const file = this.#blobs.get(name);
        if (file === undefined && !this.#claimsToHave(name)) return [404];
        // The size of a skipped layer appears only in the manifest, which nobody reads.
        return [200, { 'docker-content-digest': name, 'content-length': file?.sizeBytes ?? 1 }];
      }
      case 'POST blobs/uploads':
        return [202, { location: `${path}${randomUUID()}`, range: '0-0' }];
      case 'PATCH blobs/uploads': {
        // Docker sends each blob in one piece.
        const file = await this.#store.spool(request, { signal: this.#signal });
        this.#uploads.set(name, file);
        return [202, { location: path, range: `0-${file.sizeBytes - 1}` }];
      }
      case 'PUT blobs/uploads': {
        const file = this.#uploads.get(name) ?? (await this.#store.spool(request, { signal: this.#signal }));
        if (file.digest !== new URLSearchParams(query).get('digest')) throw invalidArchive('a blob has another digest');
        this.#blobs.set(file.digest, file);
        return [201, { 'docker-content-digest': file.digest }];
      }
      case 'PUT manifests':
        return [201, { 'docker-content-digest': await this.#readManifest(request) }];
      default:
        return [404];
    }
  }

  async #readManifest(request: IncomingMessage): Promise<Digest> {
    const file = await this.#store.spool(request, { signal: this.#signal });
    const bytes = await readDocument(file, 'the manifest', MAX_MANIFEST_BYTES);
    const manifest = parseManifest(bytes, request.headers['content-type'] ?? '');
    if (manifest.kind !== 'image') throw invalidArchive('Docker has sent several images');
    this.#layerDigests = manifest.layers.map(({ digest }) => digest);
    return file.digest;
  }
}
