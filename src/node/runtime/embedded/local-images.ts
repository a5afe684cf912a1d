import type { LocalImages } from '../../../api/docker/engine/index.ts';
import type { Builder, ClusterImages, EmbeddedEngine } from '../../../engine/embedded/index.ts';
import type { Images } from '../../../images/index.ts';

/** Adapts the embedded engine's image store and builder to the API's `LocalImages` interface. */
export function localImages(
  images: Images,
  builder: Builder,
  engine: EmbeddedEngine,
  clusterImages: () => ClusterImages | undefined,
): LocalImages {
  return {
    list: (filters) => images.list(filters),
    inspect: (reference) => images.inspect(reference),
    requirePlatform: (reference, platform) => images.requirePlatform(reference, platform),
    history: (reference) => images.history(reference),
    tag: (reference, target) => images.tag(reference, target),
    remove: (reference, options) => images.remove(reference, options),
    pull: (reference, { registryAuth, platform, signal }) =>
      streamProgress(async (emit) => {
        const credentials = registryAuth === undefined ? {} : { credentials: { RegistryAuth: registryAuth } };
        const platformOption = platform === undefined ? {} : { platform };
        await images.pull(reference, { ...credentials, ...platformOption, onProgress: emit, signal, isByUser: true });
      }),
    push: (reference, registryAuth, signal) =>
      streamProgress((onProgress) => images.push(reference, registryAuth, { onProgress, signal })),
    build: (archive, options) =>
      streamProgress((emit, drained) =>
        builder.build({ ...options, archive, emit, drained, clusterImages: clusterImages() }),
      ),
    findContextChunks: (stack, request) => builder.findChunks(stack, request),
    buildCache: () => builder.usage(),
    pruneBuildCache: (filters, keepBytes) => builder.prune(filters, keepBytes),
    commit: (container, request) => engine.commitContainer(images, container, request),
    import: (archive, { reference, message, changes, platform, signal }) =>
      streamProgress(async (emit) => {
        const id = await images.import(archive, {
          ...(reference !== undefined && { reference }),
          ...(message !== undefined && { message }),
          ...(platform !== undefined && { platform }),
          changes,
          signal,
        });
        emit({ status: id });
      }),
    load: (archive, { quiet, signal }) =>
      streamProgress(async (emit) => {
        await images.load(archive, {
          signal,
          onProgress: (line) => (quiet && line.stream === undefined ? undefined : emit(line)),
        });
      }),
    save: (references, signal) => images.save(references, signal),
    prune: (filters) => images.prune(filters),
    usage: () => images.usage(),
    distribution: (reference, registryAuth, signal) =>
      images.distribution(reference, registryAuth === undefined ? { signal } : { auth: registryAuth, signal }),
    login: (auth, signal) => images.login(auth, signal),
  };
}

/** Limit on lines buffered for a slow client. Beyond it, progress updates are dropped in favor of later ones. */
const MAX_BUFFERED_LINES = 1024;

/**
 * Runs `work` and yields the lines that it emits. The generator finishes or throws when `work` does. Work with unlimited
 * output awaits `drained`, which resolves when the consumer has taken all lines.
 */
export async function* streamProgress<T extends { readonly progressDetail?: object }>(
  work: (emit: (line: T) => void, drained: () => Promise<void>) => Promise<void>,
): AsyncGenerator<T> {
  const buffered: T[] = [];
  let wake: () => void = () => undefined;
  let ended = false;
  const emit = (line: T): void => {
    if (buffered.length >= MAX_BUFFERED_LINES && line.progressDetail !== undefined) return;
    buffered.push(line);
    wake();
  };
  let onDrained: () => void = () => undefined;
  const drained = () =>
    new Promise<void>((resolve) => {
      onDrained = resolve;
      if (buffered.length === 0) resolve();
    });
  const done = work(emit, drained).finally(() => {
    ended = true;
    wake();
  });
  // If the consumer stops early, only the work's own signal cancels it. Prevent an unhandled rejection in that case.
  done.catch(() => undefined);
  for (;;) {
    const line = buffered.shift();
    if (buffered.length === 0) onDrained();
    if (line !== undefined) yield line;
    else if (ended) return await done;
    else {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }
}
