import { type Cancel, type Clock, type Instant, messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { type Engine, type EngineImage, type Fetched, imageIdOf } from '../../engine/index.ts';
import type { PullCredentials } from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import type { WorkQueue } from '../task/work-queue.ts';

/** A registry that sends nothing for so long is given up, ms. */
export const PULL_STALL_MS = 120_000;
/** The longest pull, ms: 10 GB at 3 MB/s. */
const PULL_TIMEOUT_MS = 3_600_000;
/** How long a task whose image is here, and came from a registry, waits for a first sign of that registry, ms. */
export const REGISTRY_PATIENCE_MS = 2000;
/** The same for an image that never was in a registry as far as the engine knows: it was built, loaded or imported here. */
export const MADE_HERE_PATIENCE_MS = 250;
/** After a failed pull of an image that is here, tasks use it without asking again for so long, ms. */
export const FAILED_PULL_MEMORY_MS = 60_000;
const FIND_TIMEOUT_MS = 30_000;
const FETCHES_AT_ONCE = 3;
/** Failed pulls remembered; beyond it the oldest is forgotten. */
const MAX_REMEMBERED = 1000;

interface SharedPull {
  readonly done: Promise<EngineImage>;
  /** Resolves when the registry has answered for the first time. */
  readonly firstSign: Promise<void>;
}

export interface ImageShelfOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly queue: WorkQueue;
  readonly log: AgentLog;
  /** Never ask a registry for an image that is here; Swarm: DOCKER_SERVICE_PREFER_OFFLINE_IMAGE. */
  readonly prefersLocalImages: boolean;
  /** Brings an image from elsewhere than a registry. */
  readonly fetch?: FetchImage | undefined;
}

export type FetchImage = (reference: string, signal: AbortSignal) => Promise<Fetched>;

interface Found {
  readonly here: EngineImage | undefined;
  /** Why it did not come from a node that has it. */
  readonly transfer?: string | undefined;
}

/**
 * Brings images here (reference 8.4). A tag is asked for each time, since it may have moved; a digest or an id that is here is
 * not. A failed pull does not matter when the image is here. Better than Swarm: an unreachable registry holds a task with a local
 * image up for no more than the patience above, and once; tasks that need the same image share one pull; what no registry has is
 * fetched from elsewhere.
 */
export class ImageShelf {
  readonly #options: ImageShelfOptions;
  readonly #finds = new Map<string, Promise<EngineImage | undefined>>();
  readonly #pulls = new Map<string, SharedPull>();
  /** Apart from the pulls: of a registry that is silent they take all turns. */
  readonly #fetching = new Semaphore(FETCHES_AT_ONCE);
  readonly #fetches = new Map<string, Promise<Fetched>>();
  readonly #failedAt = new Map<string, Instant>();
  readonly #closing = new AbortController();
  /** The engine's part of pulls, which goes on for a moment after they were given up. */
  readonly #underWay = new Set<Promise<unknown>>();

  constructor(options: ImageShelfOptions) {
    this.#options = options;
  }

  /** Resolves when the image is here. `no-such-image` when it can't be had, a retryable `RucheError` when the engine is away. */
  async ensure(reference: string, credentials: PullCredentials | undefined, signal: AbortSignal): Promise<void> {
    const local = await this.#find(reference, signal);
    if (local !== undefined && this.#isGoodEnough(reference)) return;
    if (isImageId(reference)) {
      const { here, transfer } = await this.#fetched(reference, signal);
      if (here !== undefined) return;
      throw agentError('no-such-image', { image: reference, transfer });
    }
    try {
      await this.#pull(reference, credentials, local, signal);
      this.#failedAt.delete(reference);
    } catch (cause) {
      if (signal.aborted || this.#closing.signal.aborted) throw cause;
      // Thousands of tasks may have waited for the same pull: it is told once.
      const isTold = this.#failedLately(reference);
      this.#rememberFailure(reference);
      // A pull that another one overtook may have left the image here.
      const left = local ?? (await this.#find(reference, signal));
      const { here, transfer }: Found = left === undefined ? await this.#fetched(reference, signal) : { here: left };
      const facts = { image: reference, isHere: here !== undefined, reason: messageOf(cause) };
      // No registry has what was made here: that one does not answer for it is no trouble.
      const isExpected = here?.repoDigests.length === 0;
      if (!isTold) this.#options.log[isExpected ? 'info' : 'warn'](facts, 'pull failed');
      if (here === undefined)
        throw agentError('no-such-image', { image: reference, reason: facts.reason, transfer, cause });
    }
  }

  /** Gives up the pulls under way and resolves when they have ended; no others begin. */
  async close(): Promise<void> {
    this.#closing.abort(agentError('agent-stopped'));
    await Promise.allSettled(this.#underWay);
  }

  #isGoodEnough(reference: string): boolean {
    const { prefersLocalImages } = this.#options;
    return prefersLocalImages || isImageId(reference) || reference.includes('@') || this.#failedLately(reference);
  }

  #failedLately(reference: string): boolean {
    const failedAt = this.#failedAt.get(reference);
    return failedAt !== undefined && this.#options.clock.now() - failedAt < FAILED_PULL_MEMORY_MS;
  }

  /** In turns: thousands of tasks that come together neither ask the engine all at once nor go on all in one turn. */
  #find(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    const limit = { what: `looking for image ${reference}`, timeoutMs: FIND_TIMEOUT_MS, signal };
    return this.#options.queue.run('look', signal, () =>
      withDeadline(this.#options.clock, limit, () => this.#sharedFind(reference)),
    );
  }

  /** Tasks whose turn comes together share the look. */
  #sharedFind(reference: string): Promise<EngineImage | undefined> {
    const known = this.#finds.get(reference);
    if (known !== undefined) return known;
    const { clock, engine } = this.#options;
    const limit = {
      what: `looking for image ${reference}`,
      timeoutMs: FIND_TIMEOUT_MS,
      signal: this.#closing.signal,
    };
    const find = withDeadline(clock, limit, (inner) => engine.findImage(reference, inner));
    this.#finds.set(reference, find);
    const forget = () => void this.#finds.delete(reference);
    find.then(forget, forget);
    return find;
  }

  async #pull(
    reference: string,
    credentials: PullCredentials | undefined,
    local: EngineImage | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#options;
    const pull = this.#sharedPull(reference, credentials);
    const what = `pulling ${reference}`;
    const timeoutMs = local?.repoDigests.length === 0 ? MADE_HERE_PATIENCE_MS : REGISTRY_PATIENCE_MS;
    const heard = withDeadline(clock, { what, timeoutMs, signal }, () => Promise.race([pull.firstSign, pull.done]));
    if (local !== undefined) await heard;
    else if (!(await isInTime(heard)) && (await this.#fetched(reference, signal)).here !== undefined) return;
    // Giving up waits no longer; the pull itself goes on for whoever comes next, as in Swarm.
    await withDeadline(clock, { what, timeoutMs: PULL_TIMEOUT_MS, signal }, () => pull.done);
  }

  #sharedPull(reference: string, credentials: PullCredentials | undefined): SharedPull {
    const key = `${reference}\n${credentials?.RegistryAuth ?? ''}`;
    const known = this.#pulls.get(key);
    if (known !== undefined) return known;
    const sign = Promise.withResolvers<void>();
    const done = this.#stallingPull(reference, credentials, sign.resolve);
    const pull = { done, firstSign: sign.promise };
    this.#pulls.set(key, pull);
    const forget = () => {
      this.#pulls.delete(key);
    };
    done.then(forget, forget);
    return pull;
  }

  /** One pull, ended when the registry sends nothing for `PULL_STALL_MS`. */
  async #stallingPull(
    reference: string,
    credentials: PullCredentials | undefined,
    onFirstSign: () => void,
  ): Promise<EngineImage> {
    const { clock, engine, queue } = this.#options;
    const stop = new AbortController();
    const { signal } = stop;
    // Not `AbortSignal.any`: Node keeps such a signal, and all that its listeners know, for as long as one listens.
    const closing = this.#closing.signal;
    const onClosing = () => stop.abort(closing.reason);
    if (closing.aborted) onClosing();
    else closing.addEventListener('abort', onClosing, { once: true });
    const stalled = () => stop.abort(agentError('pull-stalled', { image: reference, timeoutMs: PULL_STALL_MS }));
    let cancel: Cancel = () => undefined;
    try {
      return await queue.run('pull', signal, () => {
        cancel = clock.after(PULL_STALL_MS, stalled);
        const onProgress = () => {
          onFirstSign();
          cancel();
          cancel = clock.after(PULL_STALL_MS, stalled);
        };
        const limit = { what: `pulling ${reference}`, timeoutMs: PULL_TIMEOUT_MS, signal };
        const options = { ...(credentials === undefined ? {} : { credentials }), onProgress };
        return withDeadline(clock, limit, (inner) =>
          this.#noted(engine.pullImage(reference, { ...options, signal: inner })),
        );
      });
    } finally {
      cancel();
      closing.removeEventListener('abort', onClosing);
    }
  }

  /** The image, brought from elsewhere than a registry. */
  async #fetched(reference: string, signal: AbortSignal): Promise<Found> {
    const { clock } = this.#options;
    const limit = { what: `fetching ${reference}`, timeoutMs: PULL_TIMEOUT_MS, signal };
    const { isHere, failure } = await withDeadline(clock, limit, () => this.#sharedFetch(reference));
    return { here: isHere ? await this.#find(reference, signal) : undefined, transfer: failure?.message };
  }

  #sharedFetch(reference: string): Promise<Fetched> {
    const { fetch } = this.#options;
    // A digest is a registry's.
    if (fetch === undefined || reference.includes('@')) return Promise.resolve({ isHere: false });
    const known = this.#fetches.get(reference);
    if (known !== undefined) return known;
    const { signal } = this.#closing;
    const fetched = this.#fetching.run(() => this.#noted(fetch(reference, signal)), signal);
    this.#fetches.set(reference, fetched);
    const forget = () => void this.#fetches.delete(reference);
    fetched.then(forget, forget);
    return fetched;
  }

  #noted<T>(work: Promise<T>): Promise<T> {
    this.#underWay.add(work);
    const end = () => void this.#underWay.delete(work);
    work.then(end, end);
    return work;
  }

  #rememberFailure(reference: string): void {
    this.#failedAt.delete(reference);
    this.#failedAt.set(reference, this.#options.clock.now());
    const oldest = this.#failedAt.keys().next().value;
    if (this.#failedAt.size > MAX_REMEMBERED && oldest !== undefined) this.#failedAt.delete(oldest);
  }
}

/** False when a deadline passed. */
async function isInTime(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (error) {
    if (error instanceof RucheError && error.code === 'deadline-passed') return false;
    throw error;
  }
}

function isImageId(reference: string): boolean {
  return imageIdOf(reference) !== undefined;
}
