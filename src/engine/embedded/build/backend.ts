import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { wallTime } from '../../../base/index.ts';
import {
  contentOf,
  type Digest,
  hashFile,
  parseReference,
  type SpooledFile,
  type StepMount,
  selectRegistryAuth,
} from '../../../images/index.ts';
import { decompress } from '../../../images/layers/index.ts';
import { readTar } from '../../../images/tar/index.ts';
import { hasBuildTag, parentStackOf } from '../../../model/index.ts';
import type { Build } from './build.ts';
import type { BuildContext } from './context.ts';
import { readsContext, writeCopyLayer } from './copy-step.ts';
import type { BuildBackend, MakeLayer, PreparedStep, SourceLayers, StepResult } from './interpreter.ts';
import type { Snapshot } from './plan.ts';
import { MOUNT_ENTRY, type PreparedFiles, writeRunLayer } from './run-step.ts';
import type { CopyStep, FileStep, RunStep } from './steps.ts';

const FULL_ID = /^(sha256:)?[0-9a-f]{64}$/;

/** The images that were built, loaded or uploaded on any manager. On another node, it finds none. */
export interface ClusterImages {
  /** Returns the ID that a name has in the cluster, unless it follows a registry. An empty `platform` is that of this node. */
  findBase(name: string, platform: string, signal: AbortSignal): Promise<string | undefined>;
  /** Loads a result of `findBase` into this node's engine, without its name. */
  loadBase(id: string, signal: AbortSignal): Promise<void>;
}

/** The parts of a request that provide base images. */
export interface BuildClient {
  readonly clusterImages: ClusterImages | undefined;
  /** The X-Registry-Config header. */
  readonly registryConfig: string | undefined;
  /** Receives the lines of the response. */
  readonly emit: (line: object) => void;
}

/** Performs the steps of one build with the image store and the cache. */
export class Backend implements BuildBackend {
  readonly #build: Build;
  readonly #context: BuildContext;
  readonly #client: BuildClient;
  /** A name means the same image throughout the build, even if its tag moves. */
  readonly #images = new Map<string, Snapshot>();
  /** The archives that `prepare` has written for the current step. */
  readonly #prepared: string[] = [];

  constructor(build: Build, context: BuildContext, client: BuildClient) {
    this.#build = build;
    this.#context = context;
    this.#client = client;
  }

  print(line: string): void {
    this.#client.emit({ stream: `${line}\n` });
  }

  async image(name: string, platform: string): Promise<Snapshot> {
    const { images, store, options, signal } = this.#build;
    const key = `${platform} ${name}`;
    const known = this.#images.get(key);
    if (known !== undefined) return known;
    const clusterId = options.alwaysPull ? undefined : await this.#loadFromCluster(name, platform);
    let image = options.alwaysPull ? undefined : await images.resolve(clusterId ?? name);
    if (image === undefined) {
      const RegistryAuth = selectRegistryAuth(this.#client.registryConfig, parseReference(name).domain);
      const onProgress = this.#client.emit;
      image = await images.pull(name, { credentials: { RegistryAuth }, platform, onProgress, signal });
    } else {
      if (clusterId === undefined) this.#checkOwner(name, image.id);
      if (platform !== '') images.requirePlatform(clusterId ?? name, platform);
    }
    const snapshot = { ...store.useImage(image.id), isStored: true };
    this.#images.set(key, snapshot);
    return snapshot;
  }

  /** Returns the ID of the image that a service would get under this name, if it has no registry, and gives this node a copy. */
  async #loadFromCluster(name: string, platform: string): Promise<string | undefined> {
    const { images, signal } = this.#build;
    const { clusterImages } = this.#client;
    const id = await clusterImages?.findBase(name, platform, signal);
    if (id === undefined || (await images.resolve(id)) !== undefined) return id;
    this.print(`Copying ${name} from the managers`);
    await clusterImages?.loadBase(id, signal);
    return id;
  }

  /**
   * Keeps the unreviewed Dockerfile of a preview from the images of other stacks. Those have no name on a node except
   * for their ID and their build tag, and both appear in logs.
   */
  #checkOwner(name: string, id: string): void {
    const { images, options } = this.#build;
    if (parentStackOf(options.stack) === undefined || options.earlierImages.includes(id)) return;
    const isSharedName = !hasBuildTag(name) && !FULL_ID.test(name) && images.describeName(name)?.id === id;
    if (!isSharedName)
      throw new Error(`a preview cannot use the image ${name}, which may belong to another stack; use an image's name`);
  }

  async cached(inputs: unknown, makeLayer?: MakeLayer): Promise<StepResult> {
    const { cache, options, engine, signal } = this.#build;
    signal.throwIfAborted();
    let result = options.usesCache ? await cache.read<StepResult>(['step', inputs]) : undefined;
    if (result !== undefined && (await this.#restoreLayer(result))) this.print(' ---> Using cache');
    else {
      const diffId = await makeLayer?.();
      result = { created: new Date(wallTime(engine.clock)).toISOString(), diffId };
      // After --no-cache, this replaces the older result.
      await cache.write(['step', inputs], result);
    }
    for (const archive of this.#prepared.splice(0)) await rm(archive, { force: true });
    return result;
  }

  async prepare(layers: readonly Digest[], step: FileStep, sources: SourceLayers): Promise<PreparedStep> {
    if (step.kind === 'run') return await this.#prepareRun(layers, step, sources);
    const { checksum, archive } = await this.#prepareFiles(layers, step, sources);
    return { inputs: checksum, makeLayer: async () => this.#addLayer(await archive()) };
  }

  async #prepareRun(layers: readonly Digest[], step: RunStep, sources: SourceLayers): Promise<PreparedStep> {
    const { options, secrets } = this.#build;
    const contents = new Map<StepMount, PreparedFiles>();
    for (const mount of step.mounts) {
      const content = contentOf(mount);
      if (content === undefined) continue;
      const { from, path } = content;
      const copy: CopyStep = { kind: 'copy', from, sources: [{ kind: 'entry', path }], destination: MOUNT_ENTRY };
      contents.set(mount, await this.#prepareFiles([], copy, sources));
    }
    // The cache must not even have a digest of a secret's value.
    const mountInputs = step.mounts.map((mount) =>
      mount.kind === 'secret' ? secrets.has(mount.id) : contents.get(mount)?.checksum,
    );
    return {
      // Stacks never share the result. It can reveal a secret or a cache mount, and it depends on inputs that are not
      // in the key, such as extra hosts and proxies, through which one stack could plant files for another.
      inputs: [step, mountInputs, options.stack],
      makeLayer: async () => this.#addLayer(await writeRunLayer(this.#build, layers, step, contents)),
    };
  }

  async #prepareFiles(layers: readonly Digest[], step: CopyStep, sources: SourceLayers): Promise<PreparedFiles> {
    const { cache } = this.#build;
    const sourceLayers = step.from === undefined ? undefined : sources.get(step.from);
    const write = async () => {
      const layer = await writeCopyLayer(this.#build, this.#context, layers, step, sourceLayers);
      this.#prepared.push(layer.archive.path);
      return layer;
    };
    // The same inputs always have the same checksum, so an unchanged build reads no files. Only a URL can change by itself.
    const inputs = ['checksum', layers, step, readsContext(step) ? this.#context.key : sourceLayers];
    const mayChange = step.sources.some((source) => source.kind === 'url' && source.checksum === undefined);
    const known = mayChange ? undefined : await cache.read<Digest>(inputs);
    if (known !== undefined) return { checksum: known, archive: async () => (await write()).archive };
    const { checksum, archive } = await write();
    if (!mayChange) await cache.write(inputs, checksum);
    return { checksum, archive: async () => archive };
  }

  /** Adds a layer to the image store and to the cache, unless it is empty. */
  async #addLayer(archive: SpooledFile): Promise<Digest | undefined> {
    const { store, cache, signal } = this.#build;
    if (await isEmpty(archive.path)) return undefined;
    const diffId = await store.addLayer(archive, signal);
    await cache.keepLayer(diffId, archive.path);
    return diffId;
  }

  /** Makes sure that the image store has the layer of a cached step. Returns false if the step must run again. */
  async #restoreLayer({ diffId }: StepResult): Promise<boolean> {
    const { store, cache, engine, signal } = this.#build;
    if (diffId === undefined) return true;
    const archive = await cache.useLayer(diffId);
    if (store.useLayer(diffId)) return true;
    if (archive === undefined) return false;
    try {
      const file = await hashFile(archive, signal);
      // The cache shares its file with the image store, so damage to one is damage to both.
      if (file.digest !== diffId) return false;
      await store.addLayer(file, signal, diffId);
      return true;
    } catch (cause) {
      signal.throwIfAborted();
      engine.log.warn({ diffId, cause }, 'failed to restore a layer from the build cache');
      return false;
    }
  }
}

async function isEmpty(archive: string): Promise<boolean> {
  for await (const _entry of readTar(decompress(createReadStream(archive)))) return false;
  return true;
}
