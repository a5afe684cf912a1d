import { mkdir, readdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Semaphore, wallTime } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { readIfExists } from '../../../os/index.ts';
import { abortable } from '../../abortable.ts';
import { engineError } from '../../errors.ts';
import type { EngineContext } from '../context.ts';
import { ignoreMissing, pathExists } from '../host/path-exists.ts';
import { removeTree } from '../host/remove-tree.ts';
import { treeSizes } from '../host/tree-size.ts';
import { parseDigest, shortId } from '../images/digest.ts';
import type { Images } from '../images/images.ts';
import { pruneCutoff } from '../images/operations/filters.ts';
import { parseReference } from '../images/reference.ts';
import { selectRegistryAuth } from '../images/registry/credentials.ts';
import { defaultCapabilities } from '../security/capabilities.ts';
import { toEndpointRequest } from '../spec/endpoints.ts';
import { type BuildahOptions, buildah, limitFlags, requireBuildah } from './buildah.ts';
import { unpackContext } from './context.ts';
import { type BaseImage, rejectUnsafeTriggers, resolveImages } from './dockerfile.ts';
import { buildError } from './errors.ts';
import { type BuildOptions, parseBuildOptions } from './options.ts';

const MAX_CONCURRENT_BUILDS = 8;
const CLEANUP_TIMEOUT_MS = 300_000;
const CACHE_ID = 'buildah';

export interface BuildRequest {
  /** The parameters of `POST /build`. */
  readonly query: URLSearchParams;
  /** The context, as a plain or compressed tar archive. */
  readonly archive: AsyncIterable<Buffer>;
  /** The X-Registry-Config header. */
  readonly registryConfig: string | undefined;
  /** Receives the lines of the response. */
  readonly emit: (line: object) => void;
  /** Resolves when the client has read the earlier lines. */
  readonly drained: () => Promise<void>;
  readonly signal: AbortSignal;
}

interface Build extends BuildRequest, BuildahOptions {
  /** Names the build's directory, cgroup and network sandbox. */
  readonly id: ContainerId;
  readonly options: BuildOptions;
}

/**
 * Builds images with buildah, which never contacts a registry. Base images are copied from the image store to buildah's
 * storage, and new layers are copied back. That storage is therefore only a cache.
 */
export class Builder {
  readonly #context: EngineContext;
  readonly #images: Images;
  readonly #cache: string;
  /** Contains one directory for each running build. */
  readonly #work: string;
  readonly #slots = new Semaphore(MAX_CONCURRENT_BUILDS);
  /** Serializes the changes to the cache that builds must not overlap with. */
  readonly #lock = new Semaphore(1);
  readonly #closing = new AbortController();
  readonly #requests = new Set<Promise<void>>();
  #running = 0;
  /** Whether a killed buildah may have left working containers. */
  #hasLeftovers = false;

  constructor(context: EngineContext, images: Images, directory: string) {
    this.#context = context;
    this.#images = images;
    this.#cache = join(directory, 'cache');
    this.#work = join(directory, 'work');
  }

  /** Removes what a crash during a build left. That includes the cache, which may be incomplete. Never rejects. */
  async recover(): Promise<void> {
    try {
      for (const id of (await ignoreMissing(readdir(this.#work))) ?? []) {
        await removeTree(this.#cache);
        await this.#removeFiles(id);
      }
    } catch (cause) {
      this.#context.log.warn({ cause }, 'failed to clean up interrupted builds');
    }
  }

  /** Builds and tags an image. It settles after the build's processes, network and temporary files are gone. */
  async build(request: BuildRequest): Promise<void> {
    const options = parseBuildOptions(request.query);
    requireBuildah();
    const id = Buffer.from(this.#context.random.bytes(32)).toString('hex') as ContainerId;
    const signal = AbortSignal.any([request.signal, this.#closing.signal]);
    const emit = options.isQuiet ? () => undefined : request.emit;
    const build = { ...request, id, options, signal, emit, cache: this.#cache, directory: join(this.#work, id) };
    const done = this.#slots.run(async () => {
      await this.#lock.run(async () => this.#running++);
      const image = await this.#run(build).finally(() => this.#cleanUp(build));
      emit({ aux: { ID: image } });
      // The Python SDK finds the ID in these lines.
      request.emit({ stream: options.isQuiet ? `${image}\n` : `Successfully built ${shortId(image)}\n` });
      for (const tag of options.tags) emit({ stream: `Successfully tagged ${tag}\n` });
    }, signal);
    this.#requests.add(done);
    await done.finally(() => this.#requests.delete(done));
  }

  /** Returns the `BuildCache` of `GET /system/df`, which has one record for the whole cache. `Size` is in bytes. */
  async usage() {
    const stats = await ignoreMissing(stat(join(this.#cache, 'used')));
    if (stats === undefined) return [];
    const [size = 0] = await treeSizes(this.#context.launcher, [this.#cache], this.#closing.signal);
    const times = { CreatedAt: stats.birthtime.toISOString(), LastUsedAt: stats.mtime.toISOString() };
    return [
      { ID: CACHE_ID, Type: 'regular', InUse: this.#running > 0, Shared: false, Size: Math.max(0, size), ...times },
    ];
  }

  /**
   * Deletes the whole cache, and returns the response of `POST /build/prune`. The cache is kept if a build is running,
   * if it is no larger than `keepBytes`, or if it does not match the filters.
   */
  prune(filters: ReadonlyMap<string, readonly string[]>, keepBytes: number): Promise<object> {
    return this.#lock.run(async () => {
      const cutoff = pruneCutoff(filters, wallTime(this.#context.clock));
      const [cache] = await this.usage();
      if (!cache || cache.InUse || cache.Size < keepBytes || Date.parse(cache.LastUsedAt) >= cutoff)
        return { CachesDeleted: null, SpaceReclaimed: 0 };
      // After a crash, this directory makes `recover` finish the removal.
      const marker = join(this.#work, 'prune');
      await mkdir(marker, { recursive: true });
      await removeTree(this.#cache);
      await removeTree(marker);
      return { CachesDeleted: [CACHE_ID], SpaceReclaimed: cache.Size };
    });
  }

  /** Interrupts the running builds and waits for their cleanup. */
  async close(): Promise<void> {
    this.#closing.abort(engineError('engine-closed'));
    await Promise.allSettled(this.#requests);
  }

  async #run(build: Build): Promise<string> {
    const { options, directory, signal } = build;
    const { cgroups } = this.#context;
    for (const path of [directory, this.#cache]) await mkdir(path, { recursive: true, mode: 0o700 });
    await writeFile(join(this.#cache, 'used'), build.id);
    const dockerfile = await unpackContext(build.archive, directory, options.dockerfile, signal);
    const resolved = await resolveImages(dockerfile, options, (base) => this.#provide(base, build));
    await writeFile(join(directory, 'Dockerfile'), resolved);
    await buildah(
      [
        ...['build', '--layers', '--force-rm', '--format=docker', '--pull-never', '--identity-label=false'],
        ...[
          '--runtime=runc',
          `--runtime-flag=root=${directory}/runc`,
          `--cgroup-parent=${cgroups.containerPath(build.id)}`,
        ],
        ...[`--file=${directory}/Dockerfile`, `--ignorefile=${directory}/ignore`, `--iidfile=${directory}/id`],
        ...limitFlags(),
        `--cap-add=${defaultCapabilities.join(',')}`,
        ...options.flags,
        ...(await this.#connect(build)),
        join(directory, 'context'),
      ],
      {
        ...build,
        onOutput: (stream) => {
          build.emit({ stream });
          return abortable(build.drained(), signal);
        },
      },
    );
    return await this.#import(build);
  }

  /** Pulls a base image if necessary, copies it to the cache, and returns its name there. */
  async #provide({ name, platform }: BaseImage, build: Build): Promise<string> {
    const { signal, emit: onProgress, options } = build;
    let image = options.alwaysPull ? undefined : await this.#images.resolve(name);
    if (image === undefined) {
      const RegistryAuth = selectRegistryAuth(build.registryConfig, parseReference(name).domain);
      image = await this.#images.pull(name, { credentials: { RegistryAuth }, platform, onProgress, signal });
    } else if (platform !== '') this.#images.requirePlatform(name, platform);
    const { id } = image;
    rejectUnsafeTriggers(name, this.#images.inspect(id).Config.OnBuild ?? []);
    const marker = join(this.#cache, `base-${shortId(id)}`);
    await this.#lock.run(async () => {
      if (await pathExists(marker)) return;
      onProgress({ stream: `Copying ${name} to the build cache\n` });
      const path = join(build.directory, shortId(id));
      await this.#images.withDirectory(id, path, () => buildah(['pull', '--quiet', `dir:${path}`], build));
      await writeFile(marker, '');
    }, signal);
    return shortId(id);
  }

  /** Creates the network of the `RUN` steps, and returns buildah's flags for it. */
  async #connect({ id, options }: Build): Promise<string[]> {
    const { networking } = this.#context;
    const network = options.network === 'default' ? (networking?.defaultNetwork ?? 'none') : options.network;
    const addHosts = (host: string) =>
      options.extraHosts.map((entry) => `--add-host=${entry.replace(/:host-gateway$/, `:${host}`)}`);
    if (network === 'host' || network === 'none') return [`--network=${network}`, ...addHosts('127.0.0.1')];
    if (networking === undefined || network.startsWith('container:'))
      throw buildError('build-unsupported', { what: `--network ${network}` });
    const name = `build-${id.slice(0, 12)}`;
    const endpoints = [await networking.resolve(toEndpointRequest(network, {}))];
    const request = { id, name, hostname: name, endpoints, ports: [], hasNetAdmin: false, dns: {} };
    const { sandbox, linked } = await networking.create(request);
    await linked;
    return [
      `--network=${sandbox.path}`,
      ...(sandbox.dns.Dns ?? []).map((server) => `--dns=${server}`),
      ...(sandbox.dns.DnsOptions ?? []).map((option) => `--dns-option=${option}`),
      ...addHosts(networking.hostAddress),
    ];
  }

  /** Adds the result to the image store. Its configuration is cached, so that an unchanged build runs buildah once. */
  async #import(build: Build): Promise<string> {
    const { directory, options, signal } = build;
    const hex = (await readFile(join(directory, 'id'), 'utf8')).trim().replace('sha256:', '');
    const saved = join(this.#cache, `config-${shortId(parseDigest(`sha256:${hex}`, "buildah's image ID"))}`);
    let config = await readIfExists(saved);
    if (config === undefined) {
      config = await buildah(['inspect', '--type=image', '--format={{.Config}}', hex], build);
      await writeFile(join(directory, 'config'), config);
      await rename(join(directory, 'config'), saved);
    }
    const layout = join(directory, 'layout');
    const writeLayout = () => buildah(['push', '--quiet', hex, `oci:${layout}`], build);
    return await this.#images.addBuilt(
      { config: withLabels(config, options.labels), layout, writeLayout, signal },
      options.tags,
    );
  }

  async #cleanUp(build: Build): Promise<void> {
    const { networking, log } = this.#context;
    const warn = (cause: unknown) => log.warn({ build: build.id, cause }, 'failed to clean up build');
    await networking?.release(build.id);
    this.#hasLeftovers ||= build.signal.aborted;
    await this.#lock
      .run(async () => {
        // Working containers do not show which build they belong to, so the last build removes them all.
        if (--this.#running > 0 || !this.#hasLeftovers) return;
        await buildah(['rm', '--all'], { ...build, signal: AbortSignal.timeout(CLEANUP_TIMEOUT_MS) });
        this.#hasLeftovers = false;
      })
      .catch(warn);
    await this.#removeFiles(build.id).catch(warn);
  }

  async #removeFiles(id: string): Promise<void> {
    await this.#context.cgroups.removeContainer(id);
    await removeTree(join(this.#work, id));
  }
}

/** Applies `--label`. buildah's own flag would store the labels in the cache, from which other builds would get them. */
function withLabels(config: string, labels: BuildOptions['labels']): Buffer {
  if (Object.keys(labels).length === 0) return Buffer.from(config);
  const image = JSON.parse(config) as { config?: { Labels?: object } };
  const Labels = { ...image.config?.Labels, ...labels };
  return Buffer.from(JSON.stringify({ ...image, config: { ...image.config, Labels } }));
}
