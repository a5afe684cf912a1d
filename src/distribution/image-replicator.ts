import {
  backoffDelay,
  type Clock,
  type Instant,
  type Log,
  messageOf,
  RucheError,
  sleep,
  waitUntil,
} from '../base/index.ts';
import {
  availableManagers,
  type CopyReport,
  expireOldestRevision,
  expireUploadedBuilds,
  imagesToReplicate,
  isReplicationSettled,
  recordCopy,
  SECOND_COPY_WAIT_MS,
  uploadExpiry,
} from '../control/index.ts';
import type { Manager } from '../manager/index.ts';
import { localImageIds, type NodeId } from '../model/index.ts';
import type { Changed, Commit, Transaction } from '../store/index.ts';
import type { ImageReplicas } from './image-replicas.ts';

/** How often a manager retries missing copies and removes unused ones. New images do not wait for it. */
export const SWEEP_INTERVAL_MS = 15_000;
/** A demoted manager queries the others about each of its copies, so it does that less often. */
const WORKER_SWEEP_INTERVAL_MS = 300_000;
const RETRY_BACKOFF = { initialMs: 5_000, maxMs: 120_000 };
/** After a wait for a second copy has timed out, further callers do not wait for the same image for this long. It outlasts an API request. */
const SECOND_COPY_COOLDOWN_MS = 60_000;
/** Managers report at the same moment, and each conflict means that another one has succeeded. */
const MAX_REPORT_ATTEMPTS = 10;

export type CatalogManager = Pick<Manager, 'view' | 'readBarrier' | 'update' | 'watch' | 'leader' | 'storeNow'>;

export interface ImageReplicatorOptions {
  readonly nodeId: NodeId;
  readonly replicas: ImageReplicas;
  readonly clock: Clock;
  readonly log: Pick<Log, 'debug' | 'info' | 'warn'>;
  /** Returns undefined on a worker, and while the manager starts. */
  readonly manager: () => CatalogManager | undefined;
  readonly isWorker: () => boolean;
  /** Queries a manager whether the cluster needs an image. */
  readonly isNeeded: (id: string) => Promise<boolean>;
  /** Lists the blobs of uploads in progress. */
  readonly uploadedBlobs: () => Iterable<string>;
}

/**
 * Makes a manager's copies match the catalog. Every manager copies the images that the cluster needs, reports the outcome,
 * and deletes the rest. Managers do not coordinate otherwise, so a change of leader has no effect on a transfer.
 */
export class ImageReplicator {
  readonly #options: ImageReplicatorOptions;
  readonly #stopped = new AbortController();
  readonly #syncs = new Map<string, Promise<void>>();
  readonly #failures = new Map<string, { readonly count: number; readonly retryAt: Instant }>();
  /** The catalog's entries at the last sweep. An entry gets its grace period when this manager first sees it. */
  #knownEntries: ReadonlySet<string> = new Set();
  #running: Promise<void> | undefined;
  /** The images whose second copy was not complete in time, and until when `replicate` does not wait for them again. */
  readonly #slowCopies = new Map<string, Instant>();

  constructor(options: ImageReplicatorOptions) {
    this.#options = options;
  }

  start(): void {
    this.#running ??= this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all([this.#running, ...this.#syncs.values()]);
  }

  onCommit({ changes }: Commit): void {
    for (const changed of changes) for (const id of imagesAddedBy(changed)) this.sync(id);
  }

  /** Starts to copy and report one image, or all that the cluster needs. */
  sync(id?: string): void {
    const manager = this.#options.manager();
    if (manager === undefined || this.#stopped.signal.aborted) return;
    for (const each of id === undefined ? imagesToReplicate(manager.view()) : [id]) {
      if (this.#syncs.has(each)) continue;
      const sync = this.#sync(manager, each).finally(() => this.#syncs.delete(each));
      this.#syncs.set(each, sync);
    }
  }

  /**
   * Replicates an image, and waits until it would survive the loss of one manager. It gives up without an error if that
   * fails or takes too long, because the image can run anyway.
   *
   * One request can call this several times in a row, such as for two services with one image. Only the first call waits
   * for a slow copy, because the sum of the waits would exceed the request's own deadline.
   *
   * @param copies With 1, it waits only until the catalog has the image. From then on, a deployment waits for the second copy itself.
   */
  async replicate(id: string, signal: AbortSignal, copies: 1 | 2 = 2): Promise<void> {
    const { clock, replicas } = this.#options;
    const manager = this.#options.manager();
    replicas.retain(id);
    this.sync(id);
    if (manager === undefined || availableManagers(manager.view()).length < 2) return;
    for (const [image, until] of this.#slowCopies) if (clock.now() >= until) this.#slowCopies.delete(image);
    if (this.#slowCopies.has(id)) return;
    const condition = () =>
      copies === 1 ? manager.view().get('replicatedImage', id) !== undefined : isReplicationSettled(manager.view(), id);
    const watch = (check: () => void) => manager.watch(check);
    await waitUntil({ clock, signal, timeoutMs: SECOND_COPY_WAIT_MS, condition, watch });
    if (!signal.aborted && !condition()) this.#slowCopies.set(id, clock.now() + SECOND_COPY_COOLDOWN_MS);
  }

  /**
   * Removes the oldest revisions of stacks and deletes the copies of their images, for as long as `needsSpace` resolves to true.
   * It does nothing on a worker.
   */
  async reclaim(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    const { nodeId, log } = this.#options;
    const manager = this.#options.manager();
    if (manager === undefined || !(await needsSpace())) return;
    await manager.readBarrier(signal);
    await this.#freeCopies(manager, [], signal);
    while (await needsSpace()) {
      const node = manager.view().get('node', nodeId);
      const expiry = node && expireOldestRevision(manager.view(), node, manager.storeNow());
      if (expiry === undefined) return;
      const { stack, revision, transaction } = expiry;
      log.warn({ stack, revision }, 'removing an old revision from the history to free disk space');
      await this.#freeCopies(manager, [transaction], signal);
    }
  }

  /** Applies the transactions, and deletes the copies that are then no longer needed without waiting for their grace period. */
  async #freeCopies(manager: CatalogManager, transactions: readonly Transaction[], signal: AbortSignal): Promise<void> {
    const neededBefore = imagesToReplicate(manager.view());
    for (const transaction of transactions) await manager.update(() => transaction, signal);
    for (const transaction of expireUploadedBuilds(manager.view())) await manager.update(() => transaction, signal);
    for (const id of neededBefore.difference(imagesToReplicate(manager.view()))) {
      this.#options.replicas.release(id);
      // The sweep would otherwise take the entry for a new one, and start another grace period.
      this.#knownEntries = new Set(this.#knownEntries).add(id);
    }
    await this.#sweep(manager);
  }

  /** Never rejects. */
  async #sync(manager: CatalogManager, id: string): Promise<void> {
    const { nodeId, replicas, clock, log } = this.#options;
    const { signal } = this.#stopped;
    try {
      const isReported = manager.view().get('replicatedImage', id)?.Spec.Copies.includes(nodeId) === true;
      if ((await replicas.has(id)) && isReported) return;
      // A manager that is catching up replays commits about images that are long gone.
      await manager.readBarrier(signal);
      const view = manager.view();
      if (
        view.get('replicatedImage', id) === undefined &&
        !replicas.retained().has(id) &&
        !imagesToReplicate(view).has(id)
      )
        return;
      const report = await this.#copy(id);
      const count = this.#failures.get(id)?.count ?? 0;
      if (report.kind === 'stored') this.#failures.delete(id);
      else this.#failures.set(id, { count: count + 1, retryAt: clock.now() + backoffDelay(RETRY_BACKOFF, count) });
      for (let attempt = 0; attempt < MAX_REPORT_ATTEMPTS; attempt++) {
        const transaction = recordCopy(manager.view(), id, nodeId, report, manager.storeNow());
        if (transaction === undefined || (await manager.update(() => transaction, signal)).applied) return;
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ image: id, reason: messageOf(error) }, 'failed to report the copy of an image');
    }
  }

  async #copy(id: string): Promise<CopyReport> {
    const { replicas, log } = this.#options;
    const { signal } = this.#stopped;
    try {
      await replicas.ensure(id, 'cluster', signal);
      const image = await replicas.describe(id);
      return image === undefined ? { kind: 'failed', reason: 'the copy was damaged' } : { kind: 'stored', image };
    } catch (error) {
      signal.throwIfAborted();
      const isMissing = error instanceof RucheError && error.code === 'image-unknown';
      const reason = isMissing ? 'no available node has the image' : messageOf(error);
      log.warn({ image: id, reason }, 'failed to get a copy of an image');
      return { kind: 'failed', reason };
    }
  }

  async #run(): Promise<void> {
    const { clock, log, isWorker } = this.#options;
    const { signal } = this.#stopped;
    let nextWorkerSweepAt = clock.now() + WORKER_SWEEP_INTERVAL_MS;
    while (!signal.aborted) {
      await sleep(clock, SWEEP_INTERVAL_MS, signal);
      if (signal.aborted) return;
      try {
        const manager = this.#options.manager();
        if (manager !== undefined) await this.#sweep(manager);
        else if (isWorker() && clock.now() >= nextWorkerSweepAt) {
          nextWorkerSweepAt = clock.now() + WORKER_SWEEP_INTERVAL_MS;
          await this.#sweepAsWorker();
        }
      } catch (error) {
        if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to remove unused copies of images');
      }
    }
  }

  async #sweep(manager: CatalogManager): Promise<void> {
    const { nodeId, replicas, clock } = this.#options;
    const { signal } = this.#stopped;
    const hasCopies = (await replicas.existingStore())?.isEmpty === false;
    const isIdle = manager.view().count('replicatedImage') === 0 && imagesToReplicate(manager.view()).size === 0;
    if (isIdle && !hasCopies) return;
    // Nothing is deleted on the basis of stale state.
    await manager.readBarrier(signal);
    const view = manager.view();
    const needed = imagesToReplicate(view);
    for (const id of this.#failures.keys()) if (!needed.has(id)) this.#failures.delete(id);
    for (const id of needed) if (clock.now() >= (this.#failures.get(id)?.retryAt ?? 0)) this.sync(id);

    const entries = new Set(Array.from(view.list('replicatedImage'), ({ ID }) => ID));
    const newEntries = entries.difference(this.#knownEntries);
    this.#knownEntries = entries;
    for (const id of [...needed, ...newEntries, ...this.#syncs.keys()]) replicas.retain(id);
    const removals = Array.from(
      entries.difference(replicas.retained()),
      (id): Transaction => ({ preconditions: [], changes: [{ kind: 'remove', table: 'replicatedImage', id }] }),
    );
    const expiry = manager.leader() === nodeId ? uploadExpiry(view, manager.storeNow()) : [];
    for (const transaction of [...removals, ...expiry]) await manager.update(() => transaction, signal);
    await this.#collect(() => imagesToReplicate(manager.view()));
  }

  /** A demoted manager keeps the copies that are needed, because the other managers may not have fetched them yet. */
  async #sweepAsWorker(): Promise<void> {
    const { replicas, isNeeded } = this.#options;
    const needed: string[] = [];
    for (const id of (await (await replicas.existingStore())?.listImages()) ?? [])
      if (await isNeeded(id)) needed.push(id);
    await this.#collect(() => needed);
  }

  async #collect(needed: () => Iterable<string>): Promise<void> {
    const { replicas, uploadedBlobs, log } = this.#options;
    const store = await replicas.existingStore();
    const freedBytes = (await store?.collect(() => [...needed(), ...replicas.retained(), ...uploadedBlobs()])) ?? 0;
    if (freedBytes > 0) log.info({ freedBytes }, 'removed unused copies of images');
  }
}

function imagesAddedBy(changed: Changed): readonly string[] {
  if (changed.after === undefined) return [];
  if (changed.table === 'template') return localImageIds(changed.after);
  if (changed.table === 'imageUpload') return changed.after.Spec.Images.map(({ ID }) => ID);
  if (changed.table !== 'replicatedImage') return [];
  // A new copy is also a new source for the managers that have failed so far.
  const hasNewCopy = changed.after.Spec.Copies.length > (changed.before?.Spec.Copies.length ?? 0);
  return changed.before === undefined || hasNewCopy ? [changed.id] : [];
}
