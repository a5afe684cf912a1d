import { type Clock, messageOf, RucheError, sleep } from '../../base/index.ts';
import type { ChunkMessage, Snapshot } from '../../raft/index.ts';
import { type WriteAheadLog, walError } from '../../wal/index.ts';
import type { StateMachine } from '../replicated-log.ts';
import type { ManagerLog } from '../runtime.ts';
import type { RaftRunner } from './raft-runner.ts';
import { markOf } from './records.ts';
import { DISK_FULL_RETRY_MS } from './wal-writer.ts';

/** For the next chunk, ms: the largest takes half a minute at 1 Mbit/s. Its leader may be gone, and the next one have entries to send instead. */
export const ARRIVAL_PATIENCE_MS = 120_000;

export interface SnapshotReceiverOptions {
  readonly wal: WriteAheadLog;
  readonly machine: StateMachine;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly runner: RaftRunner;
  /** Resolves when the disk and the state machine have all that they were given before. */
  readonly settled: () => Promise<void>;
  /** The state machine holds the snapshot, and so does the disk. */
  readonly onInstalled: (snapshot: Snapshot) => void;
}

/** A snapshot that arrives, chunk by chunk. */
class IncomingSnapshot {
  readonly snapshot: Snapshot;
  #waiting: ChunkMessage[] = [];
  #wake: () => void = () => undefined;
  isGivenUp = false;
  last: ChunkMessage | undefined;

  constructor(snapshot: Snapshot) {
    this.snapshot = snapshot;
  }

  push(chunk: ChunkMessage): void {
    this.#waiting.push(chunk);
    this.#wake();
  }

  giveUp(): void {
    this.isGivenUp = true;
    this.#wake();
  }

  /** The chunks, each told to be stored when the next is asked for. */
  async *chunks({ clock, runner, settled }: SnapshotReceiverOptions): AsyncGenerator<Uint8Array> {
    while (this.last === undefined) {
      const chunk = this.#waiting.shift();
      if (this.isGivenUp) throw walError('snapshot-gone', { index: this.snapshot.index });
      if (chunk === undefined) {
        const cancel = clock.after(ARRIVAL_PATIENCE_MS, () => {
          if (this.isGivenUp || this.#waiting.length > 0) return;
          this.giveUp();
          runner.notify((raft) => raft.chunkRefused());
        });
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        cancel();
        continue;
      }
      yield chunk.bytes;
      if (chunk.isLast) this.last = chunk;
      else runner.notify((raft) => raft.chunkStored(chunk));
    }
    await settled();
  }
}

/** Takes a leader's snapshot: onto the disk as it arrives, then in place of the log, then in place of the state. */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #incoming: IncomingSnapshot | undefined;
  #installing: Promise<void> = Promise.resolve();
  readonly #closing = new AbortController();

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  take(chunks: readonly ChunkMessage[]): void {
    for (const chunk of chunks) {
      if (chunk.number === 0) this.#begin(chunk.snapshot);
      this.#incoming?.push(chunk);
    }
  }

  async close(): Promise<void> {
    this.#incoming?.giveUp();
    this.#closing.abort();
    await this.#installing;
  }

  #begin(snapshot: Snapshot): void {
    this.#incoming?.giveUp();
    const incoming = new IncomingSnapshot(snapshot);
    this.#incoming = incoming;
    this.#installing = this.#installing.then(() => this.#install(incoming));
  }

  async #install(incoming: IncomingSnapshot): Promise<void> {
    const { wal, machine, clock, log, runner, onInstalled } = this.#options;
    const { snapshot } = incoming;
    const { index } = snapshot;
    try {
      await wal.installSnapshot(markOf(snapshot), incoming.chunks(this.#options));
      await machine.restore(snapshot, wal.readSnapshot(index));
      log.info({ index }, 'snapshot installed');
      onInstalled(snapshot);
      const { last } = incoming;
      if (last !== undefined) runner.notify((raft) => raft.chunkStored(last));
    } catch (error) {
      if (incoming.isGivenUp && error instanceof RucheError && error.code === 'snapshot-gone') return;
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        log.warn({ index, error: messageOf(error) }, 'snapshot not installed');
        // Told at once, the leader would send it again for each chunk that is still on its way, and each time more of them.
        await sleep(clock, DISK_FULL_RETRY_MS, this.#closing.signal);
        runner.notify((raft) => raft.chunkRefused());
      } else runner.fail(error);
    }
  }
}
