import { assert, type Random } from '../../../src/base/index.ts';
import type { MemberId } from '../../../src/raft/configuration.ts';
import type { Effects } from '../../../src/raft/effects.ts';
import type { Entry, HardState } from '../../../src/raft/entry.ts';
import type { ChunkMessage, Message } from '../../../src/raft/messages.ts';
import type { PersistBatch } from '../../../src/raft/persistence.ts';
import type { Raft, RaftOptions } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { entryText, type Observer } from './observer.ts';
import { SimulatedDisk, type StoredSnapshot } from './simulated-disk.ts';

/** The number of commands in one snapshot chunk. */
const CHUNK_COMMANDS = 2;

/** The `Raft` class, either the real one or a mutant. */
export type RaftClass = new (options: RaftOptions, persisted: ReturnType<SimulatedDisk['read']>) => Raft;

export interface SimulatedMemberOptions {
  readonly raftClass: RaftClass;
  readonly observer: Observer;
  readonly random: Random;
  readonly settings: Partial<Settings>;
  readonly send: (message: Message) => void;
  /** Records an event for the transcript. */
  readonly onEvent: (id: MemberId, event: string) => void;
  /** Whether this member's disk completes writes immediately. */
  readonly isDiskFast: (id: MemberId) => boolean;
}

interface PendingRead {
  readonly minIndex: number;
  index: number | undefined;
}

/**
 * A Raft member with a simulated driver that follows the loop in src/raft/index.ts. Its state machine is a list of
 * commands.
 */
export class SimulatedMember {
  readonly id: MemberId;
  readonly disk: SimulatedDisk;
  raft: Raft | undefined;
  commands: string[] = [];
  applied = 0;
  readonly writing: PersistBatch[] = [];
  readonly #options: SimulatedMemberOptions;
  /** The term of each entry that was submitted to the disk, whether or not the write has completed. */
  #terms: number[] = [0];
  #proposals = new Map<number, number>();
  #reads = new Map<number, PendingRead[]>();
  #receivedCommands: string[] = [];
  #pendingChunks: ChunkMessage[] = [];
  /**
   * The snapshot being sent to each follower. Like an open file, it stays readable after a newer snapshot replaces it.
   */
  readonly #sending = new Map<MemberId, StoredSnapshot>();

  constructor(
    id: MemberId,
    options: SimulatedMemberOptions,
    entries: readonly Entry[],
    hardState: HardState | undefined,
  ) {
    this.id = id;
    this.#options = options;
    this.disk = new SimulatedDisk(entries, hardState);
  }

  start(): void {
    const { raftClass: RaftImplementation, random, settings } = this.#options;
    const persisted = this.disk.read();
    const { snapshot } = this.disk;
    this.commands = [...(snapshot?.commands ?? [])];
    this.applied = snapshot?.metadata.index ?? 0;
    this.#terms = Array.from({ length: this.applied + 1 }, () => 0);
    this.#terms[this.applied] = snapshot?.metadata.term ?? 0;
    for (const { index, term } of persisted.entries) this.#terms[index] = term;
    this.raft = new RaftImplementation({ id: this.id, random, settings }, persisted);
    this.drive();
  }

  /** Stops the member immediately. Only the first `finished` in-flight writes reach the disk. */
  crash(finished: number): void {
    this.raft = undefined;
    this.#pendingChunks = [];
    for (const batch of this.writing.splice(0).slice(0, finished)) this.disk.write(batch);
    this.#proposals = new Map();
    this.#reads = new Map();
  }

  get isRunning(): boolean {
    return this.raft !== undefined;
  }

  /** Feeds an input to the core and performs the effects. Does nothing while the member is down. */
  drive(input?: (raft: Raft) => void): void {
    const { raft } = this;
    if (raft === undefined) return;
    const { role, term, leader } = raft;
    input?.(raft);
    const effects = raft.takeEffects();
    this.#recordRoleChange(raft, { role, term, leader });
    this.#write(raft, effects.persist);
    for (const message of effects.messages) this.#options.send(message);
    this.#apply(raft, effects);
    for (const { requestId, index } of effects.reads)
      for (const read of this.#reads.get(requestId) ?? []) read.index = index;
    this.#finishReads();
    this.#transferChunks(effects);
    if (this.writing.length > 0 && this.#options.isDiskFast(this.id)) this.finishWrite();
  }

  propose(text: string): void {
    this.drive((raft) => {
      const { index, term } = raft.propose([new TextEncoder().encode(text)]);
      this.#proposals.set(index, term);
    });
  }

  read(): void {
    this.drive((raft) => {
      const requestId = raft.read();
      const pending: PendingRead = { minIndex: this.#options.observer.visible, index: undefined };
      this.#reads.set(requestId, [...(this.#reads.get(requestId) ?? []), pending]);
    });
  }

  /** Completes the oldest in-flight write. */
  finishWrite(): void {
    const batch = this.writing.shift();
    if (batch === undefined) return;
    this.disk.write(batch);
    this.drive((raft) => raft.persisted(batch.number));
  }

  takeSnapshot(keepEntries: number): void {
    this.drive((raft) => {
      if (this.applied <= (this.disk.snapshot?.metadata.index ?? 0)) return;
      const metadata = raft.snapshotAt(this.applied);
      if (metadata === undefined) return;
      this.disk.store({ metadata, commands: [...this.commands] }, 'self');
      raft.snapshotStored(metadata, keepEntries);
    });
  }

  #write(raft: Raft, batches: readonly PersistBatch[]): void {
    const { role, term } = raft;
    for (const batch of batches) {
      const first = batch.entries[0];
      if (first !== undefined) {
        const before = { index: first.index - 1, term: this.#terms[first.index - 1] ?? 0 };
        this.#options.observer.onWrite({ id: this.id, term, isLeader: role === 'leader' }, batch.entries, before);
        this.#terms.length = first.index;
        for (const entry of batch.entries) this.#terms.push(entry.term);
      }
      this.writing.push(batch);
    }
  }

  #recordRoleChange(raft: Raft, before: Pick<Raft, 'role' | 'term' | 'leader'>): void {
    const { role, term, leader } = raft;
    if (role === before.role && term === before.term && leader === before.leader) return;
    if (role === 'leader') {
      this.#options.observer.onLeader(this.id, term, (index) => this.#terms[index]);
      this.#options.onEvent(this.id, `leader in term ${term}`);
    } else if (before.role === 'leader') this.#options.onEvent(this.id, `stepped down in term ${term}`);
    else if (leader !== undefined && leader !== before.leader)
      this.#options.onEvent(this.id, `follower of ${leader} in term ${term}`);
    else if (role === 'candidate' && term > before.term) this.#options.onEvent(this.id, `candidate in term ${term}`);
  }

  #apply(raft: Raft, { committed }: Effects): void {
    for (const entry of committed) {
      this.#options.observer.onApply(this.id, entry, this.applied);
      this.applied = entry.index;
      if (entry.kind === 'command') {
        this.commands.push(entryText(entry));
        this.#options.onEvent(this.id, `applied ${entryText(entry)}`);
      }
      const proposedIn = this.#proposals.get(entry.index);
      this.#proposals.delete(entry.index);
      if (proposedIn === entry.term) this.#options.observer.onAcknowledged(entry.index);
      else if (proposedIn !== undefined) this.#options.onEvent(this.id, `proposal at ${entry.index} was lost`);
    }
    if (committed.length > 0) raft.applied(this.applied);
  }

  #finishReads(): void {
    for (const [requestId, reads] of this.#reads) {
      if (reads.some(({ index }) => index === undefined || index > this.applied)) continue;
      this.#reads.delete(requestId);
      for (const { minIndex } of reads) {
        this.#options.observer.onRead(this.id, this.applied, minIndex);
        this.#options.onEvent(this.id, `read ${this.commands.join(' ') || 'nothing'}`);
      }
    }
  }

  get pendingReads(): number {
    return this.#reads.size;
  }

  #transferChunks({ chunksToSend, chunksToStore }: Effects): void {
    for (const request of chunksToSend) {
      const { to } = request;
      const newest = this.disk.snapshot;
      if (newest?.metadata.index === request.snapshot.index) this.#sending.set(to, newest);
      const snapshot = this.#sending.get(to);
      if (snapshot?.metadata.index !== request.snapshot.index) {
        this.drive((raft) => raft.snapshotUnavailable(to));
        continue;
      }
      const from = request.number * CHUNK_COMMANDS;
      if (from > 0 && from >= snapshot.commands.length) continue;
      const chunkCommands = snapshot.commands.slice(from, from + CHUNK_COMMANDS);
      const isLast = from + CHUNK_COMMANDS >= snapshot.commands.length;
      this.#options.send({ ...request, bytes: new TextEncoder().encode(JSON.stringify(chunkCommands)), isLast });
    }
    this.#pendingChunks.push(...chunksToStore);
    if (this.#options.isDiskFast(this.id)) this.storeChunks();
  }

  /** Makes the received chunks durable. With a slow disk, messages and elections continue until this is called. */
  storeChunks(): void {
    for (let chunk = this.#pendingChunks.shift(); chunk !== undefined; chunk = this.#pendingChunks.shift())
      this.#store(chunk);
  }

  #store(chunk: ChunkMessage): void {
    if (chunk.number === 0) this.#receivedCommands = [];
    const chunkCommands: readonly string[] = JSON.parse(new TextDecoder().decode(chunk.bytes));
    this.#receivedCommands.push(...chunkCommands);
    if (chunk.isLast) {
      const { index, term } = chunk.snapshot;
      // Earlier writes must complete before the snapshot replaces the log.
      while (this.writing.length > 0) this.finishWrite();
      this.disk.store({ metadata: chunk.snapshot, commands: this.#receivedCommands }, 'leader');
      this.#options.observer.onRestore(this.id, index, this.#receivedCommands);
      this.commands = [...this.#receivedCommands];
      this.applied = index;
      this.#terms = Array.from({ length: index + 1 }, () => 0);
      this.#terms[index] = term;
      this.#options.onEvent(this.id, `installed the snapshot at ${index}`);
    }
    this.drive((raft) => raft.chunkStored(chunk));
  }

  /** The Raft core. Throws if the member is down. */
  get running(): Raft {
    assert(this.raft, 'the member is not running', { id: this.id });
    return this.raft;
  }
}
