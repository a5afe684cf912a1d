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

/** Reads one snapshot for one follower. The file stays open even if a newer snapshot replaces it. */
class SnapshotReader {
  readonly index: number;
  readonly #chunks: AsyncGenerator<Uint8Array>;
  /** The next chunk, read ahead to determine whether the current one is the last. */
  #readAhead: Promise<IteratorResult<Uint8Array>>;
  next = 0;

  constructor(index: number, chunks: AsyncGenerator<Uint8Array>) {
    this.index = index;
    this.#chunks = chunks;
    this.#readAhead = chunks.next();
    // `read` reports the error when it awaits this promise.
    this.#readAhead.catch(() => undefined);
  }

  /** Returns the chunk with this number, which must be at least `next`, or undefined past the last chunk. */
  async read(number: number): Promise<{ readonly bytes: Uint8Array; readonly isLast: boolean } | undefined> {
    for (;;) {
      const { done, value } = await this.#readAhead;
      if (done === true) return undefined;
      this.#readAhead = this.#chunks.next();
      const { done: isLast = false } = await this.#readAhead;
      if (this.next++ === number) return { bytes: value, isLast };
    }
  }

  async close(): Promise<void> {
    await this.#chunks.return(undefined);
  }
}

/** Reads and sends the snapshot chunks that followers need, sequentially for each follower. */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #readers = new Map<MemberId, SnapshotReader>();
  /** The tail of each follower's work queue. */
  readonly #queues = new Map<MemberId, Promise<void>>();

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  request(requests: readonly ChunkRequest[]): void {
    for (const request of requests) this.#enqueue(request.to, () => this.#serve(request));
  }

  /** Closes all readers and waits for queued work to finish. */
  async stop(): Promise<void> {
    for (const [to, reader] of this.#readers) {
      this.#readers.delete(to);
      this.#enqueue(to, () => reader.close());
    }
    await Promise.all(this.#queues.values());
  }

  #enqueue(to: MemberId, work: () => Promise<void>): void {
    this.#queues.set(to, (this.#queues.get(to) ?? Promise.resolve()).then(work));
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
      if (error instanceof RucheError && error.code === 'snapshot-replaced')
        runner.notify((raft) => raft.snapshotUnavailable(to));
      else runner.fail(error);
    }
  }

  async #reader(to: MemberId, index: number, number: number): Promise<SnapshotReader> {
    const existing = this.#readers.get(to);
    if (existing?.index === index && existing.next <= number) return existing;
    await existing?.close();
    const reader = new SnapshotReader(index, this.#options.wal.readSnapshot(index));
    this.#readers.set(to, reader);
    return reader;
  }
}
