import type { Clock, Random } from '../../../src/base/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import type { MemberTransport } from '../../../src/replication/driver/transport.ts';
import { localChannel } from '../../../src/replication/ipc/channels.ts';
import type { ClientChannel, ClientMessage, ServerMessage } from '../../../src/replication/ipc/messages.ts';
import { RaftServer } from '../../../src/replication/ipc/server.ts';
import { type ManagerLog, nextTurn } from '../../../src/replication/runtime.ts';
import {
  type HardState,
  type LogRecord,
  type RecoveredState,
  type SnapshotMark,
  type WriteAheadLog,
  walError,
} from '../../../src/wal/index.ts';

/** Test doubles: a Raft log on the caller's thread, an in-memory WAL and a recording logger. */

export const testNodeId = 'node' as NodeId;

/** A transport that drops all messages. */
const nullTransport: MemberTransport = { send: () => undefined, listen: () => () => undefined };

export interface TestLogOptions {
  readonly id?: string;
  readonly wal: WriteAheadLog;
  readonly recovered: RecoveredState;
  /** Without a transport, the Raft cluster can only ever have one member. */
  readonly transport?: MemberTransport;
  readonly shouldBootstrap?: boolean;
  readonly forceNewCluster?: boolean;
  readonly clock: Clock;
  readonly random: Random;
}

/** Starts a Raft driver on the caller's thread and returns the store's IPC channel to it. */
export function startLocalRaft(options: TestLogOptions): ClientChannel {
  const [storeEnd, raftEnd] = localChannel<ClientMessage, ServerMessage>(nextTurn);
  const defaults = { id: testNodeId, transport: nullTransport, shouldBootstrap: true, forceNewCluster: false };
  new RaftServer({ ...defaults, log: new MemoryLog(), nextTurn, ...options, channel: raftEnd });
  return storeEnd;
}

/**
 * How appends behave: they succeed immediately, wait for `release`, fail with a full disk, or fail with an I/O error.
 */
export type DiskMode = 'good' | 'slow' | 'full' | 'broken';

export class MemoryWal implements WriteAheadLog {
  mode: DiskMode = 'good';
  /** The number of records in each append, in order. */
  readonly appends: number[] = [];
  snapshots = 0;
  isClosed = false;
  #records: LogRecord[] = [];
  #hardState: HardState | undefined;
  #snapshot: { index: number; term: number; chunks: Uint8Array[] } | undefined;
  #pendingAppends: (() => void)[] = [];

  get lastIndex(): number {
    return this.#records.at(-1)?.index ?? this.#snapshot?.index ?? 0;
  }

  async append(records: readonly LogRecord[], hardState?: HardState): Promise<void> {
    const { mode } = this;
    if (mode === 'full') throw walError('log-disk-full');
    this.appends.push(records.length);
    if (mode === 'slow') await new Promise<void>((resolve) => this.#pendingAppends.push(resolve));
    // Check again, because the disk may have failed during the append.
    if (this.#isBroken()) throw walError('log-failed', { operation: 'sync' });
    for (const record of records) {
      if (record.index !== this.lastIndex + 1) throw new Error(`gap at ${record.index} after ${this.lastIndex}`);
      this.#records.push(record);
    }
    this.#hardState = hardState ?? this.#hardState;
  }

  async reserve(): Promise<void> {
    if (this.mode === 'full') throw walError('log-disk-full');
  }

  /** Completes the pending appends. They succeed unless the disk is now broken. */
  release(): void {
    for (const resolve of this.#pendingAppends.splice(0)) resolve();
  }

  async writeSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>, keepAfter: number): Promise<void> {
    const written: Uint8Array[] = [];
    for await (const chunk of chunks) written.push(chunk);
    if (this.mode === 'full') throw walError('log-disk-full');
    if (this.#isBroken()) throw walError('log-failed', { operation: 'snapshot' });
    this.#snapshot = { ...mark, chunks: written };
    this.#records = this.#records.filter(({ index }) => index > keepAfter);
    this.snapshots++;
  }

  async installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.writeSnapshot(mark, chunks, Number.POSITIVE_INFINITY);
  }

  async *readSnapshot(index: number): AsyncGenerator<Uint8Array> {
    if (this.#snapshot?.index !== index) throw walError('snapshot-replaced', { index });
    yield* this.#snapshot.chunks;
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  /** Returns the state that a daemon would recover from this disk. */
  recovered(): RecoveredState {
    const snapshot = this.#snapshot;
    return {
      hardState: this.#hardState,
      snapshot: snapshot && { ...snapshot, chunks: () => toAsyncIterable(snapshot.chunks) },
      records: this.#records.filter(({ index }) => index > (snapshot?.index ?? 0)),
      truncatedBytes: 0,
    };
  }

  #isBroken(): boolean {
    return this.mode === 'broken';
  }
}

async function* toAsyncIterable(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

/** A logger that records each event as `level event`. */
export class MemoryLog implements ManagerLog {
  readonly events: string[] = [];
  readonly fields: Readonly<Record<string, unknown>>[] = [];

  info(fields: Readonly<Record<string, unknown>>, event: string): void {
    this.#record('info', fields, event);
  }

  warn(fields: Readonly<Record<string, unknown>>, event: string): void {
    this.#record('warn', fields, event);
  }

  error(fields: Readonly<Record<string, unknown>>, event: string): void {
    this.#record('error', fields, event);
  }

  #record(level: string, fields: Readonly<Record<string, unknown>>, event: string): void {
    this.events.push(`${level} ${event}`);
    this.fields.push(fields);
  }
}

/** Runs a few event loop iterations without advancing any clock. */
export async function settle(ticks = 5): Promise<void> {
  for (let tick = 0; tick < ticks; tick++) await nextTurn();
}
