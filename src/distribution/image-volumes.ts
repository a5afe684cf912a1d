import { assert, type Clock } from '../base/index.ts';
import type { Engine } from '../engine/index.ts';
import {
  type Digest,
  fetchImageConfig,
  findChangedPaths,
  type ImageConfig,
  isDigest,
  parseImageConfig,
  type ReadableLayer,
  type RegistrySettings,
  readContents,
} from '../images/index.ts';
import type { ImageSettings, PullCredentials } from '../model/index.ts';
import type { ImageReplicas } from './image-replicas.ts';

/** Registries limit the rate of requests, and every deployment asks twice about each image. */
const MAX_CACHED_IMAGES = 1_000;

export interface ImageVolumesOptions {
  readonly engine: Pick<Engine, 'findImage'>;
  readonly replicas: ImageReplicas;
  readonly settings: RegistrySettings;
  readonly clock: Clock;
}

/** Reads the `VOLUME` instructions and the commands of images on a manager, without pulling them from a registry. */
export class ImageVolumes {
  readonly #options: ImageVolumesOptions;
  readonly #settings = new Map<string, ImageSettings>();
  readonly #cache = new Map<string, readonly string[]>();

  constructor(options: ImageVolumesOptions) {
    this.#options = options;
  }

  /** @param image An image ID, or a name with a digest. */
  async settingsOf(
    image: string,
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
  ): Promise<ImageSettings> {
    const settings = this.#settings.get(image) ?? (await this.#read(image, credentials, signal));
    if (this.#settings.size >= MAX_CACHED_IMAGES) this.#settings.clear();
    this.#settings.set(image, settings);
    return settings;
  }

  /**
   * Returns those of some normalized directories in which an image of the cluster has other files than an earlier one.
   * Without an earlier image, every file counts.
   */
  async changedPaths(
    id: string,
    earlierId: string | undefined,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const key = JSON.stringify([id, earlierId, paths]);
    const cached = this.#cache.get(key);
    if (cached !== undefined) return cached;
    const earlier = earlierId === undefined ? [] : await this.#layersOf(earlierId, signal);
    const found = await findChangedPaths(await this.#layersOf(id, signal), earlier, paths);
    if (this.#cache.size >= MAX_CACHED_IMAGES) this.#cache.clear();
    this.#cache.set(key, found);
    return found;
  }

  async #layersOf(id: string, signal: AbortSignal): Promise<ReadableLayer[]> {
    assert(isDigest(id), 'an image of the cluster is named by its ID');
    await this.#options.replicas.ensure(id, 'cluster', signal);
    const source = this.#options.replicas.source(id);
    const { layers } = await readContents(source, id, signal);
    return layers.map(({ digest }) => ({ digest, open: () => source.read(digest, signal) }));
  }

  async #read(image: string, credentials: PullCredentials | undefined, signal: AbortSignal): Promise<ImageSettings> {
    const { engine, settings, clock } = this.#options;
    const local = await engine.findImage(image, signal);
    if (local !== undefined) return { ...local.process, volumes: local.volumes ?? [] };
    const config = isDigest(image)
      ? await this.#readCopy(image, signal)
      : await fetchImageConfig(image, { settings, clock, auth: credentials?.RegistryAuth, signal });
    const { Env, Entrypoint, Cmd, Healthcheck, Volumes } = config.run;
    return { Env, Entrypoint, Cmd, HealthTest: Healthcheck?.Test, volumes: Object.keys(Volumes ?? {}) };
  }

  async #readCopy(id: Digest, signal: AbortSignal): Promise<ImageConfig> {
    const { replicas } = this.#options;
    await replicas.ensure(id, 'cluster', signal);
    return parseImageConfig((await readContents(replicas.source(id), id, signal)).config);
  }
}
