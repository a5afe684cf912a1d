import type { Clock, Random } from '../../../src/base/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import type { MemberTransport } from '../../../src/replication/driver/transport.ts';
import { localLine } from '../../../src/replication/ipc/channels.ts';
import type { StoreLine, ToLog, ToStore } from '../../../src/replication/ipc/messages.ts';
import { LogServer } from '../../../src/replication/ipc/server.ts';
import { type ManagerLog, nextTurn } from '../../../src/replication/runtime.ts';
import {
  type HardState,
  type LogRecord,
  type Recovered,
  type SnapshotMark,
  type WriteAheadLog,
  walError,
} from '../../../src/wal/index.ts';

/** Test doubles: a Raft log on the caller's thread, an in-memory WAL and a recording logger. */

export const testNodeId = 'node' as NodeId;

/** Reaches nobody. */
const toNobody: MemberTransport = { send: () => undefined, listen: () => () => undefined };

export interface TestLogOptions {
  readonly id?: string;
  readonly wal: WriteAheadLog;
  readonly recovered: Recovered;
  /** Without it the log has one member, and never another one. */
  readonly transport?: MemberTransport;
  readonly isFounder?: boolean;
  readonly isSurvivor?: boolean;
  readonly clock: Clock;
  readonly random: Random;
}

/** The line to a log that runs on its store's own thread. */
export function lineToLog(options: TestLogOptions): StoreLine {
  const [near, far] = localLine<ToLog, ToStore>(nextTurn);
  const usual = { id: testNodeId, transport: toNobody, isFounder: true, isSurvivor: false };
  new LogServer({ ...usual, log: new MemoryLog(), nextTurn, ...options, line: far });
  return near;
}

/** What the next appends come to: durable at once, not before `release`, no room, or a broken disk. */
export type DiskMood = 'good' | 'slow' | 'full' | 'broken';

export class MemoryWal implements WriteAheadLog {
  mood: DiskMood = 'good';
  /** Records of each append, in order. */
  readonly appends: number[] = [];
  snapshots = 0;
  isClosed = false;
  #records: LogRecord[] = [];
  #hardState: HardState | undefined;
  #snapshot: { index: number; term: number; chunks: Uint8Array[] } | undefined;
  #held: (() => void)[] = [];

  get lastIndex(): number {
    return this.#records.at(-1)?.index ?? this.#snapshot?.index ?? 0;
  }

  async append(records: readonly LogRecord[], hardState?: HardState): Promise<void> {
    const { mood } = this;
    if (mood === 'full') throw walError('log-disk-full');
    this.appends.push(records.length);
    if (mood === 'slow') await new Promise<void>((resolve) => this.#held.push(resolve));
    // Read again: the disk may have broken while the append was under way.
    if (this.#isBroken()) throw walError('log-failed', { operation: 'sync' });
    for (const record of records) {
      if (record.index !== this.lastIndex + 1) throw new Error(`gap at ${record.index} after ${this.lastIndex}`);
      this.#records.push(record);
    }
    this.#hardState = hardState ?? this.#hardState;
  }

  async reserve(): Promise<void> {
    if (this.mood === 'full') throw walError('log-disk-full');
  }

  /** Ends the appends that are under way, well unless the disk is broken by now. */
  release(): void {
    for (const resolve of this.#held.splice(0)) resolve();
  }

  async writeSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>, keepAfter: number): Promise<void> {
    const written: Uint8Array[] = [];
    for await (const chunk of chunks) written.push(chunk);
    if (this.mood === 'full') throw walError('log-disk-full');
    if (this.#isBroken()) throw walError('log-failed', { operation: 'snapshot' });
    this.#snapshot = { ...mark, chunks: written };
    this.#records = this.#records.filter(({ index }) => index > keepAfter);
    this.snapshots++;
  }

  async installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.writeSnapshot(mark, chunks, Number.POSITIVE_INFINITY);
  }

  async *readSnapshot(index: number): AsyncGenerator<Uint8Array> {
    if (this.#snapshot?.index !== index) throw walError('snapshot-gone', { index });
    yield* this.#snapshot.chunks;
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  /** What a daemon finds that starts on this disk. */
  recovered(): Recovered {
    const snapshot = this.#snapshot;
    return {
      hardState: this.#hardState,
      snapshot: snapshot && { ...snapshot, chunks: () => each(snapshot.chunks) },
      records: this.#records.filter(({ index }) => index > (snapshot?.index ?? 0)),
      cutBytes: 0,
    };
  }

  #isBroken(): boolean {
    return this.mood === 'broken';
  }
}

async function* each(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

/** Remembers what was noted, as `level event`. */
export class MemoryLog implements ManagerLog {
  readonly events: string[] = [];
  readonly facts: Readonly<Record<string, unknown>>[] = [];

  info(facts: Readonly<Record<string, unknown>>, event: string): void {
    this.#note('info', facts, event);
  }

  warn(facts: Readonly<Record<string, unknown>>, event: string): void {
    this.#note('warn', facts, event);
  }

  error(facts: Readonly<Record<string, unknown>>, event: string): void {
    this.#note('error', facts, event);
  }

  #note(level: string, facts: Readonly<Record<string, unknown>>, event: string): void {
    this.events.push(`${level} ${event}`);
    this.facts.push(facts);
  }
}

/** Lets everything that waits in this and some following turns of the event loop happen. Moves no clock. */
export async function settle(turns = 5): Promise<void> {
  for (let turn = 0; turn < turns; turn++) await nextTurn();
}
