import { RucheError } from '../../base/index.ts';
import type { ChunkRequest, MemberId } from '../../raft/index.ts';
import type { WriteAheadLog } from '../../wal/index.ts';
import type { MessageRouter } from './message-router.ts';
import type { RaftRunner } from './raft-runner.ts';

export interface SnapshotSenderOptions {
  readonly wal: WriteAheadLog;
  readonly runner: RaftRunner;
  readonly router: MessageRouter;
}

/** One snapshot as it is read for one follower: its file stays open, also when a newer one takes its place. */
class Reader {
  readonly index: number;
  readonly #chunks: AsyncGenerator<Uint8Array>;
  /** Read, not asked for yet: whether there is one more says which is the last. */
  #ahead: Promise<IteratorResult<Uint8Array>>;
  next = 0;

  constructor(index: number, chunks: AsyncGenerator<Uint8Array>) {
    this.index = index;
    this.#chunks = chunks;
    this.#ahead = chunks.next();
    // Told where it is waited for.
    this.#ahead.catch(() => undefined);
  }

  /** The chunk of this number, which is not below `next`; nothing after the last. */
  async read(number: number): Promise<{ readonly bytes: Uint8Array; readonly isLast: boolean } | undefined> {
    for (;;) {
      const { done, value } = await this.#ahead;
      if (done === true) return undefined;
      this.#ahead = this.#chunks.next();
      const { done: isLast = false } = await this.#ahead;
      if (this.next++ === number) return { bytes: value, isLast };
    }
  }

  async close(): Promise<void> {
    await this.#chunks.return(undefined);
  }
}

/** Reads the chunks of snapshots that followers need and sends them, for each follower one after the other. */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #readers = new Map<MemberId, Reader>();
  /** What each follower waits for. */
  readonly #underWay = new Map<MemberId, Promise<void>>();

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  request(requests: readonly ChunkRequest[]): void {
    for (const request of requests) this.#next(request.to, () => this.#serve(request));
  }

  /** Nobody needs chunks from this member now. */
  async stop(): Promise<void> {
    for (const [to, reader] of this.#readers) {
      this.#readers.delete(to);
      this.#next(to, () => reader.close());
    }
    await Promise.all(this.#underWay.values());
  }

  #next(to: MemberId, work: () => Promise<void>): void {
    this.#underWay.set(to, (this.#underWay.get(to) ?? Promise.resolve()).then(work));
  }

  async #serve(request: ChunkRequest): Promise<void> {
    const { runner, router } = this.#options;
    const { to, number, snapshot } = request;
    try {
      const reader = await this.#reader(to, snapshot.index, number);
      const chunk = await reader.read(number);
      if (chunk !== undefined) router.send(to, { ...request, ...chunk });
    } catch (error) {
      this.#readers.delete(to);
      if (error instanceof RucheError && error.code === 'snapshot-gone') runner.notify((raft) => raft.snapshotGone(to));
      else runner.fail(error);
    }
  }

  async #reader(to: MemberId, index: number, number: number): Promise<Reader> {
    const known = this.#readers.get(to);
    if (known?.index === index && known.next <= number) return known;
    await known?.close();
    const reader = new Reader(index, this.#options.wal.readSnapshot(index));
    this.#readers.set(to, reader);
    return reader;
  }
}
