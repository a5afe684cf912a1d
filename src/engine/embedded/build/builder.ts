import { mkdir, mkdtemp, readdir, rename, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Semaphore, wallTime } from '../../../base/index.ts';
import type { Images } from '../../../images/index.ts';
import {
  assembleChunks,
  type ChunkStore,
  type Digest,
  list,
  parseDigest,
  parseDocument,
  pruneCutoff,
  shortId,
  struct,
  text,
} from '../../../images/index.ts';
import { decompress } from '../../../images/layers/index.ts';
import { isDiskFull, measureDisk, type ReclaimSpace, reclaimSpaceForRetry, removeTree } from '../../../os/index.ts';
import { abortable } from '../../abortable.ts';
import type { BuildLimits } from '../../build-limits.ts';
import { engineError } from '../../errors.ts';
import type { EngineContext } from '../context.ts';
import { ignoreMissing } from '../host/path-exists.ts';
import { treeSizes } from '../host/tree-size.ts';
import { Backend, type BuildClient } from './backend.ts';
import type { Build } from './build.ts';
import { BuildCache } from './cache.ts';
import { BuildContext } from './context.ts';
import { interpret } from './interpreter.ts';
import { type BuildOptions, parseBuildOptions } from './options.ts';
import { receiveSecrets, secretsRoot } from './secrets.ts';
import { SpaceRetries } from './space-retries.ts';

const MAX_CONCURRENT_BUILDS = 8;
/** How much of the end of its output a quiet build shows if it fails. */
const MAX_QUIET_OUTPUT_CHARACTERS = 64 * 1024;
/** The part of the cache that one context may fill. A larger one would push out the layers, which save more time. */
const MAX_CONTEXT_SHARE = 0.25;
/** Ends the name of a finished build's directory while it is being removed. */
const FINISHED_SUFFIX = '.finished';
const CACHE_ID = 'build-cache';
const chunkQuerySchema = struct({ Digests: list(text) });

export interface BuildRequest extends BuildClient {
  /** The parameters of `POST /build`. */
  readonly query: URLSearchParams;
  /** The context, as a plain or compressed tar archive. Secrets may precede it. */
  readonly archive: AsyncIterable<Buffer>;
  /** Resolves when the client has read the earlier lines. */
  readonly drained: () => Promise<void>;
  readonly signal: AbortSignal;
}

/** Serves `docker build` and manages the build cache. See docs/design/images.md#the-builder for the parts of a build. */
export class Builder {
  readonly #context: EngineContext;
  readonly #images: Images;
  readonly #cache: BuildCache;
  readonly #limits: BuildLimits;
  /** Contains one directory for each running build. */
  readonly #work: string;
  /** Exists before the first build, unlike the builder's own directory. */
  readonly #stateDirectory: string;
  readonly #slots = new Semaphore(MAX_CONCURRENT_BUILDS);
  /** Keeps builds from starting while the cache is being deleted. */
  readonly #lock = new Semaphore(1);
  /** Stacks share no cache mounts, so each has its own lock. The map is emptied whenever no build is running. */
  readonly #mountLocks = new Map<string, Semaphore>();
  readonly #closing = new AbortController();
  readonly #requests = new Set<Promise<void>>();
  /** The removals of the directories of successful builds. They never reject. */
  readonly #removals = new Set<Promise<void>>();
  readonly #reclaimSpace: ReclaimSpace;
  readonly #retries: SpaceRetries;
  #running = 0;

  constructor(
    context: EngineContext,
    images: Images,
    directory: string,
    limits: BuildLimits,
    reclaimSpace: ReclaimSpace,
  ) {
    this.#context = context;
    this.#images = images;
    this.#cache = new BuildCache(join(directory, 'cache'), (path) => this.#measure(path));
    this.#limits = limits;
    this.#work = join(directory, 'work');
    this.#stateDirectory = dirname(directory);
    // A node outside a swarm has nothing else to delete than the cache.
    this.#reclaimSpace = async (path, freeBytes) => {
      await Promise.all(this.#removals);
      await reclaimSpace(path, freeBytes);
      if ((await measureDisk(path)).freeBytes < freeBytes) await this.evictCache();
    };
    this.#retries = new SpaceRetries({ directory: this.#work, clock: context.clock, reclaimSpace: this.#reclaimSpace });
  }

  /** Whether a build is running. */
  get isBusy(): boolean {
    return this.#running > 0;
  }

  /** Deletes all of the cache that no running step has mounted, and returns whether there was any. Running builds continue. */
  evictCache(): Promise<boolean> {
    return this.#lock.run(async () => {
      const trash = join(this.#work, 'evicted');
      const hadEntries = await this.#cache.evictAll(() => mkdir(trash, { recursive: true }).then(() => trash));
      await removeTree(trash);
      // This removes the time of the last use too, so that `usage` reports no cache.
      if (!this.isBusy) await this.#cache.clear();
      // The image store still has the layers of early stages and of failed builds.
      await this.#images.collectGarbage();
      return hadEntries;
    });
  }

  /** Removes what a crash during a build left. That includes the cache, which may be incomplete. Never rejects. */
  async recover(): Promise<void> {
    try {
      await removeTree(secretsRoot(this.#context));
      for (const id of (await ignoreMissing(readdir(this.#work))) ?? []) {
        if (!id.endsWith(FINISHED_SUFFIX)) await this.#cache.clear();
        await removeTree(join(this.#work, id));
      }
    } catch (cause) {
      this.#context.log.warn({ cause }, 'failed to clean up interrupted builds');
    }
  }

  /** Builds and tags an image. It settles after the build's processes and network are gone, and a failed build's files too. */
  async build(request: BuildRequest): Promise<void> {
    const options = parseBuildOptions(request.query);
    const id = Buffer.from(this.#context.random.bytes(32)).toString('hex');
    const signal = AbortSignal.any([request.signal, this.#closing.signal]);
    let heldOutput = '';
    const hold = (line: object) => {
      if ('stream' in line) heldOutput = `${heldOutput}${line.stream}`.slice(-MAX_QUIET_OUTPUT_CHARACTERS);
    };
    const emit = options.isQuiet ? hold : request.emit;
    const done = this.#slots.run(async () => {
      await this.#lock.run(async () => this.#running++);
      let image: Digest | undefined;
      try {
        image = await this.#run(id, options, { ...request, emit, signal });
      } catch (cause) {
        signal.throwIfAborted();
        if (heldOutput !== '') request.emit({ stream: heldOutput });
        throw cause;
      } finally {
        await this.#cleanUp(id, image !== undefined);
      }
      emit({ aux: { ID: image } });
      // The Python SDK finds the ID in these lines.
      request.emit({ stream: options.isQuiet ? `${image}\n` : `Successfully built ${shortId(image)}\n` });
      for (const tag of options.tags) emit({ stream: `Successfully tagged ${tag}\n` });
    }, signal);
    this.#requests.add(done);
    await done.finally(() => this.#requests.delete(done));
  }

  /** Responds to `POST /build/chunks`, whose body is `{"Digests": […]}`, with those that the next build of the stack can refer to. */
  async findChunks(stack: string, request: string): Promise<{ readonly Present: readonly Digest[] }> {
    const { Digests = [] } = parseDocument(chunkQuerySchema, request, 'the request');
    const digests = Digests.map((digest) => parseDigest(digest, 'a chunk of the context'));
    const isPresent = await Array.fromAsync(digests, (digest) => this.#cache.hasChunk(stack, digest));
    return { Present: digests.filter((_, index) => isPresent[index]) };
  }

  /** Returns the `BuildCache` of `GET /system/df`, which has one record for the whole cache. `Size` is in bytes. */
  async usage() {
    const stats = await ignoreMissing(stat(join(this.#cache.root, 'used')));
    if (stats === undefined) return [];
    const size = await this.#measure(this.#cache.root);
    const times = { CreatedAt: stats.birthtime.toISOString(), LastUsedAt: stats.mtime.toISOString() };
    return [
      { ID: CACHE_ID, Type: 'regular', InUse: this.#running > 0, Shared: false, Size: Math.max(0, size), ...times },
    ];
  }

  /**
   * Deletes the whole cache, and returns the response of `POST /build/prune`. The cache is kept if a build is running,
   * if it is no larger than `keepBytes`, or if it does not match the filters.
   */
  prune(
    filters: ReadonlyMap<string, readonly string[]>,
    keepBytes: number,
  ): Promise<{ readonly CachesDeleted: readonly string[] | null; readonly SpaceReclaimed: number }> {
    return this.#lock.run(async () => {
      const cutoff = pruneCutoff(filters, wallTime(this.#context.clock));
      const [cache] = await this.usage();
      if (!cache || cache.InUse || cache.Size < keepBytes || Date.parse(cache.LastUsedAt) >= cutoff)
        return { CachesDeleted: null, SpaceReclaimed: 0 };
      // After a crash, this directory makes `recover` finish the removal.
      const marker = join(this.#work, 'prune');
      await mkdir(marker, { recursive: true });
      await this.#cache.clear();
      await removeTree(marker);
      // The image store still has the layers of early stages and of failed builds.
      await this.#images.collectGarbage();
      return { CachesDeleted: [CACHE_ID], SpaceReclaimed: cache.Size };
    });
  }

  /** Interrupts the running builds and waits for their cleanup. */
  async close(): Promise<void> {
    this.#closing.abort(engineError('engine-closed'));
    await Promise.allSettled(this.#requests);
    await Promise.all(this.#removals);
  }

  async #run(id: string, options: BuildOptions, request: BuildRequest): Promise<Digest> {
    const { signal, emit } = request;
    const directory = join(this.#work, id);
    await this.#persist(async () => {
      for (const path of [directory, this.#cache.root]) await mkdir(path, { recursive: true, mode: 0o700 });
      await writeFile(join(this.#cache.root, 'used'), id);
    });
    const cache = this.#cache;
    const { secrets, archive: body } = await receiveSecrets(request.archive, options.secretsBytes);
    const archive = options.isChunked
      ? assembleChunks(decompress(body), this.#chunkStore(options.stack), request.emit)
      : body;
    const write = (stream: string) => {
      emit({ stream });
      return abortable(request.drained(), signal);
    };
    const print = (line: string) => emit({ stream: `${line}\n` });
    const mountLock = this.#mountLocks.get(options.stack) ?? new Semaphore(1);
    this.#mountLocks.set(options.stack, mountLock);
    const shared = { engine: this.#context, images: this.#images, limits: this.#limits, mountLock };
    const persist = <T>(work: () => Promise<T>) => this.#persist(work);
    const context = await BuildContext.receive(archive, directory, options.dockerfile, signal, persist);
    for (const warning of options.warnings) print(`[Warning] ${warning}`);

    const attempt = async (checkDisk: Build['checkDisk']) => {
      await using cleanup = new AsyncDisposableStack();
      const temporary = cleanup.adopt(await mkdtemp(join(directory, 'attempt-')), removeTree);
      const store = cleanup.use(this.#images.openBuildStore());
      const build: Build = {
        ...shared,
        options,
        secrets,
        signal,
        cache,
        write,
        directory: temporary,
        store,
        checkDisk,
      };
      const backend = new Backend(build, context, request);
      const dockerfile = await context.dockerfile(cache);
      const result = await interpret(dockerfile, { ...options, secretIds: [...secrets.keys()] }, backend);
      return await this.#images.addBuilt(store, result.isStored ? result.id : result.config, options.tags);
    };
    return await this.#retries.run({ run: attempt, print, signal });
  }

  /** Returns the store for the chunks of one context. */
  #chunkStore(stack: string): ChunkStore {
    let remainingBytes = this.#limits.cacheBytes * MAX_CONTEXT_SHARE;
    return {
      read: async (digest) => {
        const bytes = await this.#cache.readChunk(stack, digest);
        remainingBytes -= bytes?.length ?? 0;
        return bytes;
      },
      keep: async (digest, bytes) => {
        remainingBytes -= bytes.length;
        if (remainingBytes >= 0) await this.#cache.keepChunk(stack, digest, bytes);
      },
    };
  }

  /** Repeats a small write for as long as it fails for lack of space and the node can free more. */
  async #persist<T>(write: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await write();
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        const { freeBytes } = await measureDisk(this.#stateDirectory);
        if (!(await reclaimSpaceForRetry(this.#reclaimSpace, this.#stateDirectory, freeBytes))) throw error;
      }
    }
  }

  async #measure(directory: string): Promise<number> {
    const [size = 0] = await treeSizes(this.#context.launcher, [directory], this.#closing.signal);
    return size;
  }

  async #cleanUp(id: string, hasSucceeded: boolean): Promise<void> {
    try {
      // The image store has the unpacked copies of the evicted layers.
      if (await this.#cache.trim(this.#limits.cacheBytes, join(this.#work, id))) await this.#images.collectGarbage();
    } catch (cause) {
      this.#context.log.warn({ cause }, 'failed to limit the size of the build cache');
    }
    const directory = join(this.#work, id);
    await (hasSucceeded ? this.#removeInBackground(directory) : this.#remove(directory));
    this.#running--;
    if (this.#running === 0) this.#mountLocks.clear();
  }

  /** Deleting the thousands of files of a context can take seconds, for which a release need not wait. */
  async #removeInBackground(directory: string): Promise<void> {
    const finished = directory + FINISHED_SUFFIX;
    try {
      await rename(directory, finished);
    } catch {
      // A rename can need disk space, which a removal does not.
      return await this.#remove(directory);
    }
    const removal = this.#remove(finished).finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  #remove(directory: string): Promise<void> {
    return removeTree(directory).catch((cause: unknown) =>
      this.#context.log.warn({ directory, cause }, 'failed to clean up build'),
    );
  }
}
