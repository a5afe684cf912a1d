import { type Cancel, type Clock, type Instant, messageOf, RucheError, Semaphore, sleep } from '../../base/index.ts';
import {
  type Engine,
  type EngineImage,
  type OnCopyProgress,
  type PeerFetchResult,
  parseImageId,
} from '../../engine/index.ts';
import { isFromRegistry, isMutableReference, type PullCredentials, type TaskId } from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import type { WorkQueue } from '../task/work-queue.ts';
import { describeCopy, type PullProgress, PullSummary, TransferProgress } from './transfer-progress.ts';

/** A pull is aborted if the registry sends nothing for this many milliseconds. */
export const PULL_STALL_MS = 120_000;
/** Maximum duration of a pull, in milliseconds. This allows for 10 GB at 3 MB/s. */
const PULL_TIMEOUT_MS = 3_600_000;
/** If the registry has not responded after this many milliseconds, a missing image is also requested from the managers. */
export const REGISTRY_TIMEOUT_MS = 2000;
/** After a failed pull, tasks of the same service version use the local image for this many milliseconds. */
export const FAILED_PULL_TTL_MS = 60_000;
/** The pauses between the transfers of a built image. Together, they outlast the restart of a manager's daemon. */
export const TRANSFER_RETRY_DELAYS_MS: readonly number[] = [2_000, 4_000, 8_000, 16_000];
/** How long an interrupted transfer waits for its source, in milliseconds. It covers a reboot, and is half of a deployment's default timeout. */
export const SOURCE_OUTAGE_MS = 300_000;
const SOURCE_POLL_MS = 5_000;
const FIND_TIMEOUT_MS = 30_000;
const MAX_PULLS_ON_FULL_DISK = 5;
const MAX_CONCURRENT_FETCHES = 3;
/** A manager accepts 64 of these requests from one node at a time. */
const MAX_CONCURRENT_CREDENTIAL_LOOKUPS = 16;
/** Maximum number of failed pulls to remember. The oldest entry is evicted first. */
const MAX_FAILED_PULLS = 1000;

interface SharedPull {
  readonly done: Promise<EngineImage>;
  /** Resolves when the registry first responds. */
  readonly firstResponse: Promise<void>;
}

export interface ImagePullerOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly queue: WorkQueue;
  readonly log: AgentLog;
  /** Never contact a registry for a local image. Equivalent to Docker's DOCKER_SERVICE_PREFER_OFFLINE_IMAGE. */
  readonly prefersLocalImages: boolean;
  /** Fetches an image from another node instead of a registry. */
  readonly fetch?: FetchImage | undefined;
  readonly onPulled?: OnImagePulled | undefined;
  readonly findCredentials?: FindCredentials | undefined;
  readonly reclaimSpaceAfter?: ReclaimSpaceAfter | undefined;
}

/** Frees disk space if a pull has failed for lack of it. Resolves to true if another attempt would have more space. */
export type ReclaimSpaceAfter = (error: unknown) => Promise<boolean>;

/** Returns the cluster's login for the registry of a task's image, if it has one. */
export type FindCredentials = (taskId: TaskId, signal: AbortSignal) => Promise<PullCredentials | undefined>;

/** Called after each successful pull. `previous` is the local image that the reference resolved to before. */
export type OnImagePulled = (reference: string, image: EngineImage, previous: EngineImage | undefined) => void;

export type FetchImage = (
  reference: string,
  signal: AbortSignal,
  onProgress: OnCopyProgress,
) => Promise<PeerFetchResult>;

/** Receives the texts that a task's status shows about its image. */
export interface PullObserver {
  /** Called with `undefined` when the wait is over. */
  readonly onWaiting: (text: string | undefined) => void;
  /** Called if the task is going to use a local image that the registry did not confirm. */
  readonly onFallback: (text: string) => void;
}

interface PullContext extends Partial<PullObserver> {
  /** Identifies the task's service version. A new version always tries the registry, even if a pull has just failed. */
  readonly version?: string;
  readonly taskId?: TaskId;
  /** The cluster's login, for a pull that has no task for which the node could request it. */
  readonly login?: PullCredentials | undefined;
  /** The ID of the image that a digest stands for. Without it, only the registry can provide that image. */
  readonly copyId?: string | undefined;
}

interface FetchOutcome {
  readonly localImage: EngineImage | undefined;
  /** The reason that the transfer from another node failed. */
  readonly transfer?: string | undefined;
  readonly hasCopiedData?: boolean;
}

interface FetchAttempt extends PeerFetchResult {
  /** Whether any part of the image has arrived. */
  readonly hasCopiedData: boolean;
}

/**
 * Makes images available on this node.
 *
 * A digest or an ID is used if it exists locally, and no other image ever takes its place. The cluster pins most tags to
 * one of those. Any other tag is pulled every time, because it may have moved, unless the node has built or loaded an
 * image of that name. If such a pull fails, the local copy is used as in Docker Swarm, but the task reports it.
 *
 * Tasks that need the same image share one pull, and an image that no registry provides is fetched from another node.
 */
export class ImagePuller {
  readonly #options: ImagePullerOptions;
  readonly #progress: TransferProgress;
  readonly #finds = new Map<string, Promise<EngineImage | undefined>>();
  readonly #pulls = new Map<string, SharedPull>();
  /** Fetches have their own limit, because pulls from an unresponsive registry can occupy all pull slots. */
  readonly #fetching = new Semaphore(MAX_CONCURRENT_FETCHES);
  readonly #fetches = new Map<string, Promise<FetchAttempt>>();
  readonly #failures = new Map<string, { readonly at: Instant; readonly reason: string }>();
  readonly #lookingUp = new Semaphore(MAX_CONCURRENT_CREDENTIAL_LOOKUPS);
  readonly #lookups = new Map<string, Promise<PullCredentials | undefined>>();
  /** The engine's own IDs of fetched images, where they differ. Docker's containerd image store computes other IDs. */
  readonly #engineIds = new Map<string, string>();
  readonly #closing = new AbortController();
  /** Pulls and fetches in flight. They can continue briefly after they are aborted. */
  readonly #inFlight = new Set<Promise<unknown>>();

  constructor(options: ImagePullerOptions) {
    this.#options = options;
    this.#progress = new TransferProgress(options.clock);
  }

  /**
   * Resolves when the image is available locally.
   *
   * @throws {RucheError} `no-such-image` if the image cannot be obtained, or a retryable error if the engine is
   *   unavailable.
   */
  async ensure(
    reference: string,
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
    context: PullContext = {},
  ): Promise<void> {
    const stopWatching = context.onWaiting && this.#progress.watch(reference, context.onWaiting);
    try {
      await this.#obtain(reference, credentials, signal, context);
    } finally {
      stopWatching?.();
    }
  }

  async #obtain(
    reference: string,
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
    context: PullContext,
  ): Promise<void> {
    const { version = '', taskId, login, copyId, onFallback } = context;
    const local = await this.#find(reference, signal);
    if (local !== undefined && this.#canSkipPull(reference, local)) return;
    if (isImageId(reference)) return await this.#fetchById(reference, signal);
    const failureKey = `${reference}\n${version}`;
    const reportFallback = (reason: string) =>
      onFallback?.(`using the node's copy of ${reference}, which may be outdated, because the pull failed: ${reason}`);
    const recentFailure = this.#recentFailure(failureKey);
    if (local !== undefined && recentFailure !== undefined) return reportFallback(recentFailure);
    try {
      const pullWith = (auth: PullCredentials | undefined) => this.#pull(reference, auth, local, signal, context);
      const lookUp = async () => login ?? (await this.#clusterCredentials(taskId, version));
      if (this.#options.findCredentials === undefined) await pullWith(credentials);
      else await pullWithEither(credentials, lookUp, pullWith, signal);
      this.#failures.delete(failureKey);
    } catch (cause) {
      if (signal.aborted || this.#closing.signal.aborted) throw cause;
      const reason = messageOf(cause);
      // Thousands of tasks may have waited for the same pull, so log the failure only once.
      const isLogged = this.#recentFailure(failureKey) !== undefined;
      this.#rememberFailure(failureKey, reason);
      // A concurrent pull may have stored the image in the meantime.
      const existing = local ?? (await this.#find(reference, signal));
      const { localImage, transfer }: FetchOutcome =
        existing === undefined ? await this.#fetchFromPeer(reference, signal, copyId) : { localImage: existing };
      const fields = { image: reference, isLocal: localImage !== undefined, reason };
      // A locally built image is not in any registry, so a failed pull is expected.
      const isExpected = localImage?.repoDigests.length === 0;
      if (!isLogged) this.#options.log[isExpected ? 'info' : 'warn'](fields, 'pull failed');
      if (localImage === undefined) throw agentError('no-such-image', { image: reference, reason, transfer, cause });
      if (local !== undefined) reportFallback(reason);
    }
  }

  /**
   * Fetches an image that only other nodes can provide. A failed task would roll its release back, so a failed transfer is
   * repeated. The attempts are limited, because the cause may be lasting, such as a full disk.
   *
   * If a transfer has copied data and the next attempts get none, the sending node is probably restarting. Those attempts
   * do not count for `SOURCE_OUTAGE_MS`, even if the remaining nodes respond that they do not have the image.
   */
  async #fetchById(reference: string, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    this.#progress.publish(reference, 'waiting for a manager to provide the image');
    const delaysMs = [...TRANSFER_RETRY_DELAYS_MS];
    let outageEndsAt = Number.NEGATIVE_INFINITY;
    let transfer: string | undefined;
    for (;;) {
      const outcome = await this.#fetchFromPeer(reference, signal);
      if (outcome.localImage !== undefined) return;
      transfer = outcome.transfer ?? transfer;
      if (outcome.hasCopiedData) outageEndsAt = clock.now() + SOURCE_OUTAGE_MS;
      const awaitsSource = !outcome.hasCopiedData && clock.now() < outageEndsAt;
      const delayMs = awaitsSource ? SOURCE_POLL_MS : delaysMs.shift();
      if (transfer === undefined || delayMs === undefined)
        throw agentError('no-such-image', { image: reference, transfer });
      this.#progress.publish(reference, `retrying the transfer of the image ${transfer}`);
      await sleep(clock, delayMs, signal);
    }
  }

  /** Returns the reference by which the engine finds an image that `ensure` has made available. */
  engineReference(reference: string): string {
    return this.#engineIds.get(reference) ?? reference;
  }

  /** Aborts the pulls in flight and resolves when they have ended. No new pulls start afterward. */
  async close(): Promise<void> {
    this.#closing.abort(agentError('agent-stopped'));
    await Promise.allSettled(this.#inFlight);
  }

  /** The tasks of one version share a request. Without a manager, the pull goes ahead, because the image may be public. */
  #clusterCredentials(taskId: TaskId | undefined, version: string): Promise<PullCredentials | undefined> {
    const { findCredentials, log } = this.#options;
    if (findCredentials === undefined || taskId === undefined) return Promise.resolve(undefined);
    const { signal } = this.#closing;
    const lookup =
      this.#lookups.get(version) ??
      this.#lookingUp
        .run(() => findCredentials(taskId, signal), signal)
        .catch((error: unknown) => {
          signal.throwIfAborted();
          log.warn({ reason: messageOf(error) }, "pulling without the cluster's registry credentials");
          return undefined;
        })
        .finally(() => this.#lookups.delete(version));
    this.#lookups.set(version, lookup);
    return lookup;
  }

  #canSkipPull(reference: string, local: EngineImage): boolean {
    const { prefersLocalImages } = this.#options;
    return prefersLocalImages || !isMutableReference(reference) || !isFromRegistry(reference, local.repoDigests);
  }

  /** Returns why a pull failed, if that was recently. */
  #recentFailure(key: string): string | undefined {
    const failure = this.#failures.get(key);
    return failure !== undefined && this.#options.clock.now() - failure.at < FAILED_PULL_TTL_MS
      ? failure.reason
      : undefined;
  }

  /**
   * Looks up a local image through the work queue, so that thousands of new tasks neither flood the engine nor all
   * resume in one event loop iteration.
   */
  #find(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    const limit = { what: `looking up image ${reference}`, timeoutMs: FIND_TIMEOUT_MS, signal };
    return this.#options.queue.run('inspect', signal, () =>
      withDeadline(this.#options.clock, limit, () => this.#sharedFind(reference)),
    );
  }

  /** Concurrent lookups of the same image share one engine call. */
  #sharedFind(reference: string): Promise<EngineImage | undefined> {
    const existing = this.#finds.get(reference);
    if (existing !== undefined) return existing;
    const { clock, engine } = this.#options;
    const limit = { what: `looking up image ${reference}`, timeoutMs: FIND_TIMEOUT_MS, signal: this.#closing.signal };
    const find = withDeadline(clock, limit, (inner) => engine.findImage(this.engineReference(reference), inner));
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
    { onWaiting, copyId }: PullContext,
  ): Promise<void> {
    const { clock } = this.#options;
    const pull = this.#sharedPull(reference, credentials, local);
    const what = `pulling ${reference}`;
    const responded = withDeadline(clock, { what, timeoutMs: REGISTRY_TIMEOUT_MS, signal }, () =>
      Promise.race([pull.firstResponse, pull.done]),
    );
    if (!(await meetsDeadline(responded))) {
      onWaiting?.(`waiting for the registry of ${reference}`);
      void pull.firstResponse.then(() => onWaiting?.(undefined));
      if (local === undefined && (await this.#fetchFromPeer(reference, signal, copyId)).localImage !== undefined)
        return;
    }
    // Aborting ends only this wait. As in Docker Swarm, the pull continues so that later tasks can use it.
    await withDeadline(clock, { what, timeoutMs: PULL_TIMEOUT_MS, signal }, () => pull.done);
  }

  #sharedPull(reference: string, credentials: PullCredentials | undefined, local: EngineImage | undefined): SharedPull {
    const key = `${reference}\n${credentials?.RegistryAuth ?? ''}`;
    const existing = this.#pulls.get(key);
    if (existing !== undefined) return existing;
    const response = Promise.withResolvers<void>();
    const done = this.#pullMakingRoom(reference, credentials, response.resolve);
    const pull = { done, firstResponse: response.promise };
    this.#pulls.set(key, pull);
    const forget = () => void this.#pulls.delete(key);
    done.then((image) => {
      forget();
      this.#engineIds.delete(reference);
      this.#options.onPulled?.(reference, image, local);
    }, forget);
    return pull;
  }

  /** Repeats a pull that has run out of disk space, for as long as the node can free more. */
  async #pullMakingRoom(
    reference: string,
    credentials: PullCredentials | undefined,
    onFirstResponse: () => void,
  ): Promise<EngineImage> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#pullWithStallTimeout(reference, credentials, onFirstResponse);
      } catch (error) {
        const { reclaimSpaceAfter } = this.#options;
        if (reclaimSpaceAfter === undefined || attempt === MAX_PULLS_ON_FULL_DISK) throw error;
        if (!(await reclaimSpaceAfter(error))) throw error;
      }
    }
  }

  /** Runs one pull and aborts it if the registry sends nothing for `PULL_STALL_MS`. */
  async #pullWithStallTimeout(
    reference: string,
    credentials: PullCredentials | undefined,
    onFirstResponse: () => void,
  ): Promise<EngineImage> {
    const { clock, engine, queue } = this.#options;
    const stop = new AbortController();
    const { signal } = stop;
    // Avoid `AbortSignal.any`. Node.js retains such a signal, and everything that its listeners reference, for as long
    // as it has a listener.
    const closing = this.#closing.signal;
    const onClosing = () => stop.abort(closing.reason);
    if (closing.aborted) onClosing();
    else closing.addEventListener('abort', onClosing, { once: true });
    const stalled = () => stop.abort(agentError('pull-stalled', { image: reference, timeoutMs: PULL_STALL_MS }));
    let cancel: Cancel = () => undefined;
    try {
      return await queue.run('pull', signal, () => {
        cancel = clock.after(PULL_STALL_MS, stalled);
        const summary = new PullSummary();
        const onProgress = (line: PullProgress) => {
          const text = summary.record(line);
          if (text !== undefined) this.#progress.publish(reference, text);
          onFirstResponse();
          cancel();
          cancel = clock.after(PULL_STALL_MS, stalled);
        };
        const limit = { what: `pulling ${reference}`, timeoutMs: PULL_TIMEOUT_MS, signal };
        const options = { ...(credentials === undefined ? {} : { credentials }), onProgress };
        return withDeadline(clock, limit, (inner) =>
          this.#track(engine.pullImage(reference, { ...options, signal: inner })),
        );
      });
    } finally {
      cancel();
      closing.removeEventListener('abort', onClosing);
    }
  }

  async #fetchFromPeer(reference: string, signal: AbortSignal, copyId?: string): Promise<FetchOutcome> {
    const { clock } = this.#options;
    const limit = { what: `fetching ${reference}`, timeoutMs: PULL_TIMEOUT_MS, signal };
    const attempt = await withDeadline(clock, limit, () => this.#sharedFetch(reference, copyId ?? reference));
    const { isAvailable, id = copyId, failure, hasCopiedData } = attempt;
    if (isAvailable && id !== undefined && id !== parseImageId(reference)) this.#engineIds.set(reference, id);
    const localImage = isAvailable ? await this.#find(reference, signal) : undefined;
    return { localImage, transfer: failure?.message, hasCopiedData };
  }

  #sharedFetch(reference: string, source: string): Promise<FetchAttempt> {
    const { fetch } = this.#options;
    // A digest reference can only be resolved by a registry.
    if (fetch === undefined || source.includes('@'))
      return Promise.resolve({ isAvailable: false, hasCopiedData: false });
    const existing = this.#fetches.get(reference);
    if (existing !== undefined) return existing;
    const { signal } = this.#closing;
    let hasCopiedData = false;
    const onProgress: OnCopyProgress = (copiedBytes, totalBytes) => {
      hasCopiedData ||= copiedBytes > 0;
      this.#progress.publish(reference, describeCopy(copiedBytes, totalBytes));
    };
    const fetched = this.#fetching
      .run(() => this.#track(fetch(source, signal, onProgress)), signal)
      .then((result) => ({ ...result, hasCopiedData }));
    this.#fetches.set(reference, fetched);
    const forget = () => void this.#fetches.delete(reference);
    fetched.then(forget, forget);
    return fetched;
  }

  #track<T>(work: Promise<T>): Promise<T> {
    this.#inFlight.add(work);
    const untrack = () => void this.#inFlight.delete(work);
    work.then(untrack, untrack);
    return work;
  }

  #rememberFailure(key: string, reason: string): void {
    this.#failures.delete(key);
    this.#failures.set(key, { at: this.#options.clock.now(), reason });
    const oldest = this.#failures.keys().next().value;
    if (this.#failures.size > MAX_FAILED_PULLS && oldest !== undefined) this.#failures.delete(oldest);
  }
}

/** Pulls with the service's own credentials if it has any, and with the cluster's if it has none or they fail. */
async function pullWithEither(
  own: PullCredentials | undefined,
  lookUp: () => Promise<PullCredentials | undefined>,
  pullWith: (credentials: PullCredentials | undefined) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  if (own === undefined) return await pullWith(await lookUp());
  try {
    await pullWith(own);
  } catch (error) {
    const stored = signal.aborted ? undefined : await lookUp();
    if (stored === undefined) throw error;
    await pullWith(stored);
  }
}

/** Waits for `work`. Returns false if it exceeded its deadline. */
async function meetsDeadline(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (error) {
    if (error instanceof RucheError && error.code === 'deadline-exceeded') return false;
    throw error;
  }
}

function isImageId(reference: string): boolean {
  return parseImageId(reference) !== undefined;
}
