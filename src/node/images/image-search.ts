import { baseError, type Clock, type Instant, messageOf, RucheError } from '../../base/index.ts';
import { onlyImage } from '../../engine/embedded/images/index.ts';
import { type Engine, engineError, type Fetched, type ImageArchives } from '../../engine/index.ts';
import type { NodeId } from '../../model/index.ts';
import { imageById, imageHeld, type Peers, rpcError } from '../../rpc/index.ts';
import type { Log } from '../context.ts';
import { nodeError } from '../errors.ts';

/** Workers that are asked at the same time. */
const ASKED_AT_ONCE = 64;
/** An image that nobody had is not looked for again for so long, ms: each task that needs it would have all workers asked. */
export const MISS_MEMORY_MS = 15_000;
/** A worker that sends nothing for so long is given up, ms: Docker writes all of an archive to its disk first. */
export const SILENCE_MS = 300_000;
/** And one that is not through by then, ms. */
const LONGEST_MS = 1_800_000;
/**
 * A worker that lied or fell silent is passed over for so many times as long as it took: it has no more than that part of a manager's time. Other
 * failures, a lost connection or a full disk here, come to the same when they are repeated: the first costs nothing, then it doubles.
 */
export const SHUN_FACTOR = 50;
const WORKERS_FAULTS: readonly string[] = ['image-archive-invalid', 'deadline-passed'];

export interface ImageSearchOptions {
  /** Of this node. */
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly engine: Pick<Engine, 'findImage'>;
  readonly archives: Pick<ImageArchives, 'loadImages'>;
  readonly clock: Clock;
  readonly log: Pick<Log, 'info' | 'warn'>;
  /** All of the cluster, as this node's manager knows them; none where it has no manager. */
  readonly workers: () => readonly NodeId[];
}

/**
 * Brings images to a manager from the workers that are connected to it. By id alone: what runs on a worker could change what a name means there,
 * and would run on all others then, while an id says what each byte has to be.
 */
export class ImageSearch {
  readonly #options: ImageSearchOptions;
  readonly #underWay = new Map<string, Promise<Fetched>>();
  readonly #missed = new Map<string, { readonly at: Instant; readonly outcome: Fetched }>();
  readonly #shunned = new Map<NodeId, { readonly until: Instant; readonly error: unknown }>();
  /** In a row. */
  readonly #failures = new Map<NodeId, number>();
  readonly #transfers = new Set<AbortController>();
  #isClosed = false;

  constructor(options: ImageSearchOptions) {
    this.#options = options;
  }

  /** Brings the image with this id (`sha256:…`) here. Never rejects. Who asks meanwhile shares the search. */
  bring(id: string): Promise<Fetched> {
    const now = this.#options.clock.now();
    for (const [image, { at }] of this.#missed) if (now - at >= MISS_MEMORY_MS) this.#missed.delete(image);
    for (const [worker, { until }] of this.#shunned) if (now >= until) this.#shunned.delete(worker);
    const missed = this.#missed.get(id);
    if (missed !== undefined) return Promise.resolve(missed.outcome);
    const search = this.#underWay.get(id) ?? this.#search(id).finally(() => this.#underWay.delete(id));
    this.#underWay.set(id, search);
    return search;
  }

  /** Gives up what is under way, and resolves when the engine has let go of it. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const transfer of this.#transfers) transfer.abort(ended());
    await Promise.all(this.#underWay.values());
  }

  async #search(image: string): Promise<Fetched> {
    const { peers, clock } = this.#options;
    const workers = this.#options.workers().filter((worker) => peers.remoteOf(worker) !== undefined);
    let outcome: Fetched = { isHere: false };
    for (let at = 0; at < workers.length && !this.#isClosed; at += ASKED_AT_ONCE) {
      const asked = workers.slice(at, at + ASKED_AT_ONCE);
      // One that does not answer, or is too old to, has nothing to give.
      const answers = await Promise.allSettled(asked.map((worker) => peers.call(worker, imageHeld, { image })));
      for (const [place, worker] of asked.entries()) {
        const answer = answers[place];
        if (answer?.status !== 'fulfilled' || !answer.value.isHeld || this.#isClosed) continue;
        outcome = await this.#bringFrom(worker, image);
        if (outcome.isHere) return outcome;
      }
    }
    this.#missed.set(image, { at: clock.now(), outcome });
    return outcome;
  }

  async #bringFrom(worker: NodeId, image: string): Promise<Fetched> {
    const shunned = this.#shunned.get(worker);
    const ends = { from: worker, to: this.#options.nodeId };
    if (shunned !== undefined) return notBrought(ends, shunned.error, 'not tried for now, after: ');
    const { archives, clock, engine, log } = this.#options;
    const beganAt = clock.now();
    const ending = new AbortController();
    this.#transfers.add(ending);
    const { signal } = ending;
    const cancel = clock.after(LONGEST_MS, () => ending.abort(tooLong(LONGEST_MS)));
    try {
      await archives.loadImages(await onlyImage(image, () => this.#archive(worker, image, signal)), signal);
      // An engine may have ids of another kind.
      if ((await engine.findImage(image, signal)) === undefined) throw engineError('image-unknown', { name: image });
      this.#failures.delete(worker);
      log.info({ image, worker }, 'image brought from a worker');
      return { isHere: true };
    } catch (error) {
      const passedOverMs = this.#shun(worker, error, clock.now() - beganAt);
      log.warn({ image, worker, reason: messageOf(error), passedOverMs }, 'image not brought from a worker');
      return notBrought(ends, error);
    } finally {
      cancel();
      this.#transfers.delete(ending);
      ending.abort(ended());
    }
  }

  /** Gives for how long, ms. */
  #shun(worker: NodeId, error: unknown, tookMs: number): number {
    const before = this.#failures.get(worker) ?? 0;
    this.#failures.set(worker, before + 1);
    const isItsFault = error instanceof RucheError && WORKERS_FAULTS.includes(error.code);
    const forMs = tookMs * (isItsFault ? SHUN_FACTOR : Math.min(SHUN_FACTOR, 2 ** before - 1));
    const until = Math.max(this.#options.clock.now() + forMs, this.#shunned.get(worker)?.until ?? 0);
    if (forMs > 0) this.#shunned.set(worker, { until, error });
    return forMs;
  }

  async *#archive(worker: NodeId, image: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    const { peers, clock } = this.#options;
    const stream = await peers.open(worker, imageById, { image }, { signal });
    const giveUp = (): void => stream.reset(signal.reason ?? ended());
    signal.addEventListener('abort', giveUp, { once: true });
    const next = (): Promise<Uint8Array | undefined> =>
      stream.receive().finally(clock.after(SILENCE_MS, () => stream.reset(tooLong(SILENCE_MS))));
    try {
      signal.throwIfAborted();
      for (let piece = await next(); piece !== undefined; piece = await next())
        yield Buffer.from(piece.buffer, piece.byteOffset, piece.length);
      stream.end();
    } finally {
      signal.removeEventListener('abort', giveUp);
      giveUp();
    }
  }
}

/** Characters of a reason that are shown with a task: it may hold a worker's own words. */
const SHOWN_LENGTH = 300;

/** A node has the image, and it did not come from there. Other nodes hear of it: what is no refusal stays in the log. */
export function notBrought(ends: { readonly from: NodeId; readonly to: NodeId }, error: unknown, lead = ''): Fetched {
  const told = error instanceof RucheError ? error.message : 'the log of the latter says why';
  const reason = `${lead}${told.slice(0, SHOWN_LENGTH).replaceAll(/\p{Cc}/gu, ' ')}`;
  return { isHere: false, failure: nodeError('image-not-brought', { ...ends, reason }) };
}

function tooLong(timeoutMs: number): RucheError {
  return baseError('deadline-passed', { what: 'waiting for the image', timeoutMs });
}

function ended(): RucheError {
  return rpcError('stream-ended', { name: imageById.name });
}
