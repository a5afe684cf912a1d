import { type Clock, Semaphore, sleep } from '../../../base/index.ts';
import { buildError } from '../../../images/index.ts';
import { findShortage, isDiskFull, measureDisk, type ReclaimSpace, reclaimSpaceForRetry } from '../../../os/index.ts';
import { abortable } from '../../abortable.ts';

const MAX_ATTEMPTS = 6;
const DISK_CHECK_MS = 200;
/** A fast disk takes about this much between two checks. A command that fails with less left has probably run out of space. */
const ALMOST_FULL = { diskPressurePercent: 2, diskPressureBytes: 256 * 1024 ** 2 };

export interface SpaceRetriesOptions {
  /** A directory on the file system to which builds write. */
  readonly directory: string;
  readonly clock: Clock;
  readonly reclaimSpace: ReclaimSpace;
}

/** Work that can be repeated. It must delete its temporary files before it settles. */
export interface Attempt<T> {
  /** @param checkDisk Call it before deleting the files of a failed step, which hides that the disk was full. */
  readonly run: (checkDisk: () => Promise<void>) => Promise<T>;
  readonly print: (line: string) => void;
  readonly signal: AbortSignal;
}

type Outcome<T> =
  | { readonly kind: 'done'; readonly value: T }
  | { readonly kind: 'disk-full'; readonly error: unknown; readonly hadBytes: number };

/**
 * Repeats the builds that run out of disk space, after the node has made room.
 *
 * A `RUN` step only reports an exit status, and its output is untrusted. The disk is therefore watched while a build runs, and a
 * failure counts as a lack of space if the disk has been almost full.
 */
export class SpaceRetries {
  readonly #options: SpaceRetriesOptions;
  readonly #firstAttempts = new Set<Promise<unknown>>();
  /** Builds may have run out of space only because they ran at the same time, so the repetitions run one by one. */
  readonly #repeating = new Semaphore(1);

  constructor(options: SpaceRetriesOptions) {
    this.#options = options;
  }

  /** @throws {RucheError} `build-out-of-space` if the node cannot free enough, or any other error of the attempt. */
  async run<T>(attempt: Attempt<T>): Promise<T> {
    const first = this.#try(attempt);
    this.#firstAttempts.add(first);
    const outcome = await first.finally(() => this.#firstAttempts.delete(first));
    if (outcome.kind === 'done') return outcome.value;
    attempt.print(
      'The disk is full. The build starts again when other builds have finished and the node has freed space.',
    );
    return await this.#repeating.run(() => this.#repeat(attempt, outcome.hadBytes), attempt.signal);
  }

  async #repeat<T>(attempt: Attempt<T>, hadBytes: number): Promise<T> {
    const { reclaimSpace, directory } = this.#options;
    await abortable(Promise.allSettled(this.#firstAttempts), attempt.signal);
    // The second attempt runs even if nothing was freed, because it no longer competes with other builds.
    await reclaimSpaceForRetry(reclaimSpace, directory, hadBytes);
    for (let count = 2; ; count++) {
      const outcome = await this.#try(attempt);
      if (outcome.kind === 'done') return outcome.value;
      const hasMore = count < MAX_ATTEMPTS && (await reclaimSpaceForRetry(reclaimSpace, directory, outcome.hadBytes));
      if (!hasMore) throw buildError('build-out-of-space', { freeBytes: outcome.hadBytes, cause: outcome.error });
      attempt.print('The disk is full again. The node has freed more space, and the build starts again.');
    }
  }

  async #try<T>({ run, signal }: Attempt<T>): Promise<Outcome<T>> {
    const { directory, clock } = this.#options;
    const { freeBytes: hadBytes } = await measureDisk(directory);
    let wasAlmostFull = false;
    const checkDisk = async () => {
      if (findShortage(await measureDisk(directory), ALMOST_FULL, false) !== undefined) wasAlmostFull = true;
    };
    const finished = new AbortController();
    const watch = async () => {
      while (!finished.signal.aborted) {
        await checkDisk();
        await sleep(clock, DISK_CHECK_MS, finished.signal);
      }
    };
    const [result] = await Promise.allSettled([run(checkDisk).finally(() => finished.abort()), watch()]);
    if (result.status === 'fulfilled') return { kind: 'done', value: result.value };
    signal.throwIfAborted();
    if (wasAlmostFull || isDiskFull(result.reason)) return { kind: 'disk-full', error: result.reason, hadBytes };
    throw result.reason;
  }
}
