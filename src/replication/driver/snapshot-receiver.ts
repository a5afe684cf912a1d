import { type Clock, messageOf, RucheError, sleep } from '../../base/index.ts';
import type { ChunkMessage, Snapshot } from '../../raft/index.ts';
import { type WriteAheadLog, walError } from '../../wal/index.ts';
import type { StateMachine } from '../replicated-log.ts';
import type { ManagerLog } from '../runtime.ts';
import type { SnapshotMeter } from '../snapshot-meter.ts';
import type { RaftRunner } from './raft-runner.ts';
import { toWalSnapshot } from './records.ts';
import { DISK_FULL_RETRY_MS } from './wal-writer.ts';

/**
 * How long to wait for the next chunk, in milliseconds. The largest chunk takes 30 s at 1 Mbit/s. The leader may have
 * failed, and its successor may send entries instead.
 */
export const CHUNK_TIMEOUT_MS = 120_000;

export interface SnapshotReceiverOptions {
  readonly wal: WriteAheadLog;
  readonly machine: StateMachine;
  readonly meter: SnapshotMeter;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly runner: RaftRunner;
  /** Resolves when all earlier writes are durable and all earlier entries are applied. */
  readonly settled: () => Promise<void>;
  /** Called when the snapshot is durable and the state machine has restored it. */
  readonly onInstalled: (snapshot: Snapshot) => void;
}

/** Buffers the chunks of a snapshot as they arrive. */
class IncomingSnapshot {
  readonly snapshot: Snapshot;
  #queue: ChunkMessage[] = [];
  #wake: () => void = () => undefined;
  isAborted = false;
  last: ChunkMessage | undefined;

  constructor(snapshot: Snapshot) {
    this.snapshot = snapshot;
  }

  push(chunk: ChunkMessage): void {
    this.#queue.push(chunk);
    this.#wake();
  }

  abort(): void {
    this.isAborted = true;
    this.#wake();
  }

  /** Yields the chunks. Each is reported as stored when the consumer requests the next. */
  async *chunks({ clock, runner, settled }: SnapshotReceiverOptions): AsyncGenerator<Uint8Array> {
    while (this.last === undefined) {
      const chunk = this.#queue.shift();
      if (this.isAborted) throw walError('snapshot-replaced', { index: this.snapshot.index });
      if (chunk === undefined) {
        const cancel = clock.after(CHUNK_TIMEOUT_MS, () => {
          if (this.isAborted || this.#queue.length > 0) return;
          this.abort();
          runner.notify((raft) => raft.snapshotInstallFailed());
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

/** Receives a leader's snapshot. It streams the chunks to disk, replaces the log, and restores the state machine. */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #incoming: IncomingSnapshot | undefined;
  #installing: Promise<void> = Promise.resolve();
  readonly #closing = new AbortController();

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  receive(chunks: readonly ChunkMessage[]): void {
    for (const chunk of chunks) {
      if (chunk.number === 0) this.#start(chunk.snapshot);
      this.#incoming?.push(chunk);
    }
  }

  async close(): Promise<void> {
    this.#incoming?.abort();
    this.#closing.abort();
    await this.#installing;
  }

  #start(snapshot: Snapshot): void {
    this.#incoming?.abort();
    const incoming = new IncomingSnapshot(snapshot);
    this.#incoming = incoming;
    this.#installing = this.#installing.then(() => this.#install(incoming));
  }

  async #install(incoming: IncomingSnapshot): Promise<void> {
    const { wal, machine, meter, clock, log, runner, onInstalled } = this.#options;
    const { snapshot } = incoming;
    const { index } = snapshot;
    try {
      await wal.installSnapshot(toWalSnapshot(snapshot), incoming.chunks(this.#options));
      await machine.restore(snapshot, meter.measure(wal.readSnapshot(index)));
      log.info({ index }, 'snapshot installed');
      onInstalled(snapshot);
      const { last } = incoming;
      if (last !== undefined) runner.notify((raft) => raft.chunkStored(last));
    } catch (error) {
      if (incoming.isAborted && error instanceof RucheError && error.code === 'snapshot-replaced') return;
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        log.warn({ index, error: messageOf(error) }, 'failed to install snapshot');
        // Delay the report. Otherwise the leader would restart the transfer for every chunk still in flight,
        // multiplying the traffic.
        await sleep(clock, DISK_FULL_RETRY_MS, this.#closing.signal);
        runner.notify((raft) => raft.snapshotInstallFailed());
      } else runner.fail(error);
    }
  }
}
