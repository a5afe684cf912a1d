import { baseError, type Clock, type Instant, type Log, messageOf, RucheError } from '../base/index.ts';
import type { PeerFetchResult } from '../engine/index.ts';
import { extractVerifiedImage } from '../images/index.ts';
import type { NodeId } from '../model/index.ts';
import { imageExists, imageFetch, type Peers, rpcError } from '../rpc/index.ts';
import { receiveBytes } from './byte-streams.ts';
import { distributionError } from './errors.ts';

/** The number of workers that are queried concurrently. */
const QUERY_BATCH_SIZE = 64;
/** How long a failed search is cached. Without the cache, every task that needs the image would query all workers. */
export const MISS_CACHE_MS = 15_000;
/** The limit on the total duration of a transfer. */
const TRANSFER_TIMEOUT_MS = 1_800_000;
/**
 * A worker that sent an invalid archive or timed out is skipped for this multiple of the time that it wasted, which
 * bounds its share of a manager's time. For other failures, such as a lost connection or a full local disk, the
 * multiple starts at zero and grows exponentially up to this limit.
 */
export const MAX_BACKOFF_FACTOR = 50;
const WORKER_FAULT_CODES: readonly string[] = ['image-archive-invalid', 'deadline-exceeded'];

export interface ImageSearchOptions {
  /** The local node's ID. */
  readonly nodeId: NodeId;
  readonly peers: Peers;
  /** Stores a verified archive of the image with this ID. */
  readonly addArchive: (id: string, archive: AsyncIterable<Buffer>, signal: AbortSignal) => Promise<void>;
  readonly clock: Clock;
  readonly log: Pick<Log, 'info' | 'warn'>;
  /** Lists the cluster's workers from the local manager's store. The list is empty if this node is not a manager. */
  readonly workers: () => readonly NodeId[];
}

/**
 * Fetches images to a manager from the workers that are connected to it.
 *
 * Images are fetched only by ID, because an ID lets the manager verify the content. A compromised worker could point a
 * name at any image, which would then run on all other nodes.
 */
export class ImageSearch {
  readonly #options: ImageSearchOptions;
  readonly #inFlight = new Map<string, Promise<PeerFetchResult>>();
  readonly #misses = new Map<string, { readonly missedAt: Instant; readonly outcome: PeerFetchResult }>();
  readonly #backoffs = new Map<NodeId, { readonly until: Instant; readonly error: unknown }>();
  /** Counts consecutive failures per worker. */
  readonly #failures = new Map<NodeId, number>();
  readonly #transfers = new Set<AbortController>();
  #isClosed = false;

  constructor(options: ImageSearchOptions) {
    this.#options = options;
  }

  /** Fetches the image with this ID (`sha256:…`). Concurrent callers share one search. Never rejects. */
  fetch(id: string): Promise<PeerFetchResult> {
    const now = this.#options.clock.now();
    for (const [image, { missedAt }] of this.#misses) if (now - missedAt >= MISS_CACHE_MS) this.#misses.delete(image);
    for (const [worker, { until }] of this.#backoffs) if (now >= until) this.#backoffs.delete(worker);
    const miss = this.#misses.get(id);
    if (miss !== undefined) return Promise.resolve(miss.outcome);
    const search = this.#inFlight.get(id) ?? this.#search(id).finally(() => this.#inFlight.delete(id));
    this.#inFlight.set(id, search);
    return search;
  }

  /** Aborts the transfers in flight and resolves when they have finished. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const transfer of this.#transfers) transfer.abort(streamEndedError());
    await Promise.all(this.#inFlight.values());
  }

  async #search(image: string): Promise<PeerFetchResult> {
    const { peers, clock } = this.#options;
    const workers = this.#options.workers().filter((worker) => peers.remoteOf(worker) !== undefined);
    let outcome: PeerFetchResult = { isAvailable: false };
    for (let offset = 0; offset < workers.length && !this.#isClosed; offset += QUERY_BATCH_SIZE) {
      const batch = workers.slice(offset, offset + QUERY_BATCH_SIZE);
      // A worker that does not respond, or whose version lacks this RPC, is treated as not having the image.
      const responses = await Promise.allSettled(batch.map((worker) => peers.call(worker, imageExists, { image })));
      for (const [index, worker] of batch.entries()) {
        const response = responses[index];
        if (response?.status !== 'fulfilled' || !response.value.exists || this.#isClosed) continue;
        outcome = await this.#fetchFrom(worker, image);
        if (outcome.isAvailable) return outcome;
      }
    }
    this.#misses.set(image, { missedAt: clock.now(), outcome });
    return outcome;
  }

  async #fetchFrom(worker: NodeId, image: string): Promise<PeerFetchResult> {
    const backoff = this.#backoffs.get(worker);
    const route = { from: worker, to: this.#options.nodeId };
    if (backoff !== undefined) return transferFailure(route, backoff.error, 'backing off after an earlier error: ');
    const { addArchive, clock, log } = this.#options;
    const startedAt = clock.now();
    const controller = new AbortController();
    this.#transfers.add(controller);
    const { signal } = controller;
    const cancel = clock.after(TRANSFER_TIMEOUT_MS, () => controller.abort(timeoutError(TRANSFER_TIMEOUT_MS)));
    try {
      const archive = await extractVerifiedImage(image, () => this.#readArchive(worker, image, signal));
      await addArchive(image, archive, signal);
      this.#failures.delete(worker);
      log.info({ image, worker }, 'fetched image from a worker');
      return { isAvailable: true };
    } catch (error) {
      const backoffMs = this.#backOff(worker, error, clock.now() - startedAt);
      log.warn({ image, worker, reason: messageOf(error), backoffMs }, 'failed to fetch image from a worker');
      return transferFailure(route, error);
    } finally {
      cancel();
      this.#transfers.delete(controller);
      controller.abort(streamEndedError());
    }
  }

  /** Records a failure and returns how long the worker is skipped, in milliseconds. */
  #backOff(worker: NodeId, error: unknown, elapsedMs: number): number {
    const priorFailures = this.#failures.get(worker) ?? 0;
    this.#failures.set(worker, priorFailures + 1);
    const isWorkerFault = error instanceof RucheError && WORKER_FAULT_CODES.includes(error.code);
    const durationMs =
      elapsedMs * (isWorkerFault ? MAX_BACKOFF_FACTOR : Math.min(MAX_BACKOFF_FACTOR, 2 ** priorFailures - 1));
    const until = Math.max(this.#options.clock.now() + durationMs, this.#backoffs.get(worker)?.until ?? 0);
    if (durationMs > 0) this.#backoffs.set(worker, { until, error });
    return durationMs;
  }

  async *#readArchive(worker: NodeId, image: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    const { peers, clock } = this.#options;
    yield* receiveBytes(await peers.open(worker, imageFetch, { image }, { signal }), { clock, signal });
  }
}

/** Limits the length of a reason in a task's status, because it can contain text from a worker. */
const MAX_REASON_LENGTH = 300;

/**
 * Builds the result for a failed transfer from a node that has the image. The result is sent to other nodes, so it
 * includes only `RucheError` messages. Other errors appear only in the local log.
 */
export function transferFailure(
  route: { readonly from: NodeId; readonly to: NodeId },
  error: unknown,
  prefix = '',
): PeerFetchResult {
  const message = error instanceof RucheError ? error.message : "see the receiving node's log for details";
  const reason = `${prefix}${message.slice(0, MAX_REASON_LENGTH).replaceAll(/\p{Cc}/gu, ' ')}`;
  return { isAvailable: false, failure: distributionError('image-transfer-failed', { ...route, reason }) };
}

function timeoutError(timeoutMs: number): RucheError {
  return baseError('deadline-exceeded', { what: 'waiting for the image', timeoutMs });
}

function streamEndedError(): RucheError {
  return rpcError('stream-ended', { name: imageFetch.name });
}
