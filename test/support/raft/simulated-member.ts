import { assert, type Random } from '../../../src/base/index.ts';
import type { Effects } from '../../../src/raft/effects.ts';
import type { Entry, HardState, MemberId } from '../../../src/raft/entry.ts';
import type { ChunkMessage, Message } from '../../../src/raft/messages.ts';
import type { PersistBatch } from '../../../src/raft/persistence.ts';
import type { Raft, RaftOptions } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { type Observer, textOf } from './observer.ts';
import { SimulatedDisk, type StoredSnapshot } from './simulated-disk.ts';

/** Commands in one chunk of a snapshot. */
const CHUNK_COMMANDS = 2;

/** Makes a member: of the sources, or of sources with a bug in them. */
export type RaftMaker = new (options: RaftOptions, persisted: ReturnType<SimulatedDisk['read']>) => Raft;

export interface Seams {
  readonly maker: RaftMaker;
  readonly observer: Observer;
  readonly random: Random;
  readonly settings: Partial<Settings>;
  readonly send: (message: Message) => void;
  /** What a reader of a transcript wants to know. */
  readonly note: (id: MemberId, what: string) => void;
  /** Whether this disk finishes a write at once. */
  readonly isDiskFast: (id: MemberId) => boolean;
}

interface OpenRead {
  readonly floor: number;
  index: number | undefined;
}

/** One member with its shell, as index.ts describes the loop: the state machine is a list of commands. */
export class SimulatedMember {
  readonly id: MemberId;
  readonly disk: SimulatedDisk;
  raft: Raft | undefined;
  commands: string[] = [];
  applied = 0;
  readonly writing: PersistBatch[] = [];
  readonly #seams: Seams;
  /** Everything that was handed to the disk, finished or not. */
  #terms: number[] = [0];
  #proposals = new Map<number, number>();
  #reads = new Map<number, OpenRead[]>();
  #arriving: string[] = [];
  #storing: ChunkMessage[] = [];
  /** Snapshots that followers are getting: open files, which go on when a newer one takes their place. */
  readonly #sending = new Map<MemberId, StoredSnapshot>();

  constructor(id: MemberId, seams: Seams, entries: readonly Entry[], hardState: HardState | undefined) {
    this.id = id;
    this.#seams = seams;
    this.disk = new SimulatedDisk(entries, hardState);
  }

  start(): void {
    const { maker: Maker, random, settings } = this.#seams;
    const persisted = this.disk.read();
    const { snapshot } = this.disk;
    this.commands = [...(snapshot?.commands ?? [])];
    this.applied = snapshot?.mark.index ?? 0;
    this.#terms = Array.from({ length: this.applied + 1 }, () => 0);
    this.#terms[this.applied] = snapshot?.mark.term ?? 0;
    for (const { index, term } of persisted.entries) this.#terms[index] = term;
    this.raft = new Maker({ id: this.id, random, settings }, persisted);
    this.turn();
  }

  /** Ends at once. The first `finished` of the writes under way are whole on the disk. */
  crash(finished: number): void {
    this.raft = undefined;
    this.#storing = [];
    for (const batch of this.writing.splice(0).slice(0, finished)) this.disk.write(batch);
    this.#proposals = new Map();
    this.#reads = new Map();
  }

  get isRunning(): boolean {
    return this.raft !== undefined;
  }

  /** Calls the core, then does what it asks for. Does nothing while the member is down. */
  turn(input?: (raft: Raft) => void): void {
    const { raft } = this;
    if (raft === undefined) return;
    const { role, term, leader } = raft;
    input?.(raft);
    const effects = raft.takeEffects();
    this.#noteRole(raft, { role, term, leader });
    this.#write(raft, effects.persist);
    for (const message of effects.messages) this.#seams.send(message);
    this.#apply(raft, effects);
    for (const { ticket, index } of effects.reads) for (const read of this.#reads.get(ticket) ?? []) read.index = index;
    this.#finishReads();
    this.#stream(effects);
    if (this.writing.length > 0 && this.#seams.isDiskFast(this.id)) this.finishWrite();
  }

  propose(text: string): void {
    this.turn((raft) => {
      const { index, term } = raft.propose([new TextEncoder().encode(text)]);
      this.#proposals.set(index, term);
    });
  }

  read(): void {
    this.turn((raft) => {
      const ticket = raft.read();
      const open: OpenRead = { floor: this.#seams.observer.visible, index: undefined };
      this.#reads.set(ticket, [...(this.#reads.get(ticket) ?? []), open]);
    });
  }

  /** The oldest write becomes durable. */
  finishWrite(): void {
    const batch = this.writing.shift();
    if (batch === undefined) return;
    this.disk.write(batch);
    this.turn((raft) => raft.persisted(batch.number));
  }

  takeSnapshot(keepEntries: number): void {
    this.turn((raft) => {
      if (this.applied <= (this.disk.snapshot?.mark.index ?? 0)) return;
      const mark = raft.snapshotAt(this.applied);
      if (mark === undefined) return;
      this.disk.store({ mark, commands: [...this.commands] }, 'self');
      raft.snapshotStored(mark, keepEntries);
    });
  }

  #write(raft: Raft, batches: readonly PersistBatch[]): void {
    const { role, term } = raft;
    for (const batch of batches) {
      const first = batch.entries[0];
      if (first !== undefined) {
        const before = { index: first.index - 1, term: this.#terms[first.index - 1] ?? 0 };
        this.#seams.observer.sawWrite({ id: this.id, term, isLeader: role === 'leader' }, batch.entries, before);
        this.#terms.length = first.index;
        for (const entry of batch.entries) this.#terms.push(entry.term);
      }
      this.writing.push(batch);
    }
  }

  #noteRole(raft: Raft, before: Pick<Raft, 'role' | 'term' | 'leader'>): void {
    const { role, term, leader } = raft;
    if (role === before.role && term === before.term && leader === before.leader) return;
    if (role === 'leader') {
      this.#seams.observer.sawLeader(this.id, term, (index) => this.#terms[index]);
      this.#seams.note(this.id, `leader in term ${term}`);
    } else if (before.role === 'leader') this.#seams.note(this.id, `leader no more, term ${term}`);
    else if (leader !== undefined && leader !== before.leader)
      this.#seams.note(this.id, `follower of ${leader} in term ${term}`);
    else if (role === 'candidate' && term > before.term) this.#seams.note(this.id, `candidate in term ${term}`);
  }

  #apply(raft: Raft, { committed }: Effects): void {
    for (const entry of committed) {
      this.#seams.observer.sawApply(this.id, entry, this.applied);
      this.applied = entry.index;
      if (entry.kind === 'command') {
        this.commands.push(textOf(entry));
        this.#seams.note(this.id, `applied ${textOf(entry)}`);
      }
      const proposedIn = this.#proposals.get(entry.index);
      this.#proposals.delete(entry.index);
      if (proposedIn === entry.term) this.#seams.observer.sawAcknowledged(entry.index);
      else if (proposedIn !== undefined) this.#seams.note(this.id, `its proposal at ${entry.index} is lost`);
    }
    if (committed.length > 0) raft.applied(this.applied);
  }

  #finishReads(): void {
    for (const [ticket, reads] of this.#reads) {
      if (reads.some(({ index }) => index === undefined || index > this.applied)) continue;
      this.#reads.delete(ticket);
      for (const { floor } of reads) {
        this.#seams.observer.sawRead(this.id, this.applied, floor);
        this.#seams.note(this.id, `read ${this.commands.join(' ') || 'nothing'}`);
      }
    }
  }

  get openReads(): number {
    return this.#reads.size;
  }

  #stream({ chunksToSend, chunksToStore }: Effects): void {
    for (const request of chunksToSend) {
      const { to } = request;
      const newest = this.disk.snapshot;
      if (newest?.mark.index === request.snapshot.index) this.#sending.set(to, newest);
      const snapshot = this.#sending.get(to);
      if (snapshot?.mark.index !== request.snapshot.index) {
        this.turn((raft) => raft.snapshotGone(to));
        continue;
      }
      const from = request.number * CHUNK_COMMANDS;
      if (from > 0 && from >= snapshot.commands.length) continue;
      const piece = snapshot.commands.slice(from, from + CHUNK_COMMANDS);
      const isLast = from + CHUNK_COMMANDS >= snapshot.commands.length;
      this.#seams.send({ ...request, bytes: new TextEncoder().encode(JSON.stringify(piece)), isLast });
    }
    this.#storing.push(...chunksToStore);
    if (this.#seams.isDiskFast(this.id)) this.storeChunks();
  }

  /** The chunks that arrived become durable; a slow disk takes its time, and messages, votes and elections go on meanwhile. */
  storeChunks(): void {
    for (let chunk = this.#storing.shift(); chunk !== undefined; chunk = this.#storing.shift()) this.#store(chunk);
  }

  #store(chunk: ChunkMessage): void {
    if (chunk.number === 0) this.#arriving = [];
    const piece: readonly string[] = JSON.parse(new TextDecoder().decode(chunk.bytes));
    this.#arriving.push(...piece);
    if (chunk.isLast) {
      const { index, term } = chunk.snapshot;
      // What was given to the log before it is replaced goes first.
      while (this.writing.length > 0) this.finishWrite();
      this.disk.store({ mark: chunk.snapshot, commands: this.#arriving }, 'leader');
      this.#seams.observer.sawState(this.id, index, this.#arriving);
      this.commands = [...this.#arriving];
      this.applied = index;
      this.#terms = Array.from({ length: index + 1 }, () => 0);
      this.#terms[index] = term;
      this.#seams.note(this.id, `installed the snapshot at ${index}`);
    }
    this.turn((raft) => raft.chunkStored(chunk));
  }

  /** For scripts and checks that need to know it runs. */
  get running(): Raft {
    assert(this.raft, 'the member runs', { id: this.id });
    return this.raft;
  }
}
