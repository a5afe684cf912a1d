import type { LocalImages } from '../../../api/engine/index.ts';
import type { Images } from '../../../engine/embedded/images/index.ts';

/** The embedded engine's images as the API shows them. */
export function localImages(images: Images): LocalImages {
  return {
    list: (filters) => images.list(filters),
    inspect: (reference) => images.inspect(reference),
    requirePlatform: (reference, platform) => images.requirePlatform(reference, platform),
    history: (reference) => images.history(reference),
    tag: (reference, target) => images.tag(reference, target),
    remove: (reference, options) => images.remove(reference, options),
    pull: (reference, { registryAuth, platform, signal }) =>
      lines(async (emit) => {
        const credentials = registryAuth === undefined ? {} : { credentials: { RegistryAuth: registryAuth } };
        const chosen = platform === undefined ? {} : { platform };
        await images.pull(reference, { ...credentials, ...chosen, onProgress: emit, signal });
      }),
    import: (archive, { reference, message, changes, platform, signal }) =>
      lines(async (emit) => {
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
      lines(async (emit) => {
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

/** Lines that wait for a client that reads slowly. Beyond it, updates of a bar are left out; the next one says more anyway. */
const MAX_WAITING_LINES = 1024;

/** The lines that some work tells of as it goes, as they come; ends or fails with the work. */
export async function* lines<T extends { readonly progressDetail?: object }>(
  work: (emit: (line: T) => void) => Promise<void>,
): AsyncGenerator<T> {
  const waiting: T[] = [];
  let wake: () => void = () => undefined;
  let ended = false;
  const emit = (line: T): void => {
    if (waiting.length >= MAX_WAITING_LINES && line.progressDetail !== undefined) return;
    waiting.push(line);
    wake();
  };
  const done = work(emit).finally(() => {
    ended = true;
    wake();
  });
  // Whoever stops reading early leaves the work to its own signal; its failure is told where it is awaited below, or to nobody.
  done.catch(() => undefined);
  for (;;) {
    const line = waiting.shift();
    if (line !== undefined) yield line;
    else if (ended) return await done;
    else {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }
}
