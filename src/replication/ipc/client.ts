import { type Cancel, type Clock, deserializeError, serializeError } from '../../base/index.ts';
import { type MemberChange, raftError, type Status } from '../../raft/index.ts';
import { replicationError } from '../errors.ts';
import {
  type CommittedEntry,
  type Leadership,
  LeadershipNotifier,
  type MemberLog,
  type StateMachine,
} from '../replicated-log.ts';
import type { NextTurn } from '../runtime.ts';
import type { Ask, Found, Pulse, StoreLine, ToStore } from './messages.ts';
import { PieceReader, PieceSource } from './snapshot-chunks.ts';

/** Between two words to the log, ms: it takes a store that says nothing for 5 s for stuck. */
const PULSE_MS = 1_000;

/** Bytes of entries applied between two turns of the event loop: some eighty tasks, 2 ms. */
const SLICE_BYTES = 32_000;

/** Applied, and not told yet: a word for each entry would wake the log's thread for nothing. */
const UNTOLD_BYTES = 256 * 1024;

export interface LinkedLogOptions {
  readonly line: StoreLine;
  readonly machine: StateMachine;
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly pulse: () => Pulse;
  /** Called once, when the log or the state can't be trusted any more. */
  readonly onFatal: (error: Error) => void;
  readonly onRemoved: () => void;
  readonly onSnapshot: () => void;
}

/** Where a proposal stands in the log; other answers have none. */
type Place = Extract<ToStore, { kind: 'answer' }>['place'];

interface Asked {
  /** Of a proposal. */
  readonly bytes?: Uint8Array;
  readonly resolve: (place: Place) => void;
  readonly reject: (error: Error) => void;
}

type Ordered = Exclude<ToStore, { kind: 'piece' | 'last-piece' | 'more' | 'enough' }>;

/** Resolves when all that the disk knew to be committed is applied. Rejects with what the log says, or with `entry-not-applied`. */
export async function openLinkedLog(options: LinkedLogOptions): Promise<LinkedLog> {
  const log = new LinkedLog(options);
  try {
    await log.opened;
    return log;
  } catch (error) {
    await log.close();
    throw error;
  }
}

/**
 * The log of this member, which runs at the other end of a line (`LogServer`). What it says is taken in its order: who waits for an answer
 * finds all applied that was committed before it.
 */
export class LinkedLog implements MemberLog {
  /** Absent until it is open. */
  found: Found | undefined;
  readonly #options: LinkedLogOptions;
  readonly #opened = Promise.withResolvers<void>();
  readonly #asked = new Map<number, Asked>();
  readonly #leadership = new LeadershipNotifier({ role: 'follower', term: 0 });
  readonly #source: PieceSource;
  #reader: PieceReader | undefined;
  #inbox: Ordered[] = [];
  #isWorking = false;
  #sliceBytes = 0;
  #untoldBytes = 0;
  #lastTicket = 0;
  #status: Status | undefined;
  /** Of the members, under way. */
  #changes = 0;
  #wasSnapshotWanted = false;
  #cancelPulse: Cancel = () => undefined;
  #closing: Promise<void> | undefined;
  #failure: Error | undefined;
  /** The other end has no log to close. */
  #isNotOpened = false;

  constructor(options: LinkedLogOptions) {
    this.#options = options;
    this.#source = new PieceSource((piece) => options.line.post(piece));
    options.line.listen((message) => this.#receive(message));
    this.#pulse();
  }

  get opened(): Promise<void> {
    return this.#opened.promise;
  }

  async propose(bytes: Uint8Array, asLeader = false): Promise<CommittedEntry> {
    const { machine, pulse } = this.#options;
    machine.check(bytes);
    const { role, term, leader } = this.#leadership.current;
    if (asLeader && role !== 'leader') throw raftError('not-leader', { leader });
    // The snapshot that is wanted is made with the next entry, which is this one.
    if (pulse().isSnapshotWanted !== this.#wasSnapshotWanted) this.#tell();
    const place = await this.#ask({ what: 'propose', bytes, ...(asLeader && { term }) }, bytes);
    if (place === undefined) throw replicationError('outcome-unknown');
    return { ...place, bytes };
  }

  async readBarrier(isUrgent = false): Promise<void> {
    if (this.#leadsAlone()) return;
    await this.#ask({ what: 'read', isUrgent });
  }

  leadership(): Leadership {
    return this.#leadership.current;
  }

  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#leadership.subscribe(listener);
  }

  status(): Status {
    if (this.#status === undefined) throw replicationError('manager-starting');
    return this.#status;
  }

  async changeMembers(changes: readonly MemberChange[]): Promise<void> {
    this.#changes++;
    try {
      await this.#ask({ what: 'change-members', changes });
    } finally {
      this.#changes--;
    }
  }

  async transferLeadership(): Promise<void> {
    await this.#ask({ what: 'hand-over' });
  }

  /**
   * Whether nothing can be committed but what this store proposes. Who proposed hears of it once it is applied here, so that a read has nothing
   * to wait for. Only this store's own word lets others have a say.
   */
  #leadsAlone(): boolean {
    if (this.#leadership.current.role !== 'leader' || this.#changes > 0) return false;
    if (this.#failure !== undefined || this.#closing !== undefined) return false;
    // Learners propose, too.
    const { voters, outgoingVoters, learners } = this.status().configuration;
    return voters.length + outgoingVoters.length + learners.length === 1;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (!this.#isNotOpened) await Promise.allSettled([this.#post({ what: 'close' })]);
    this.#cancelPulse();
    this.#rejectAll(replicationError('manager-stopping'));
  }

  #ask(ask: Ask, bytes?: Uint8Array): Promise<Place> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#closing !== undefined) return Promise.reject(replicationError('manager-stopping'));
    return this.#post(ask, bytes);
  }

  #post(ask: Ask, bytes?: Uint8Array): Promise<Place> {
    const ticket = ++this.#lastTicket;
    return new Promise((resolve, reject) => {
      this.#asked.set(ticket, { resolve, reject, ...(bytes && { bytes }) });
      this.#options.line.post({ kind: 'ask', ticket, ...ask });
    });
  }

  #pulse(): void {
    this.#tell();
    this.#cancelPulse = this.#options.clock.after(PULSE_MS, () => this.#pulse());
  }

  #tell(): void {
    const pulse = this.#options.pulse();
    this.#wasSnapshotWanted = pulse.isSnapshotWanted;
    this.#options.line.post({ kind: 'pulse', ...pulse });
  }

  #receive(message: ToStore): void {
    switch (message.kind) {
      case 'piece':
      case 'last-piece':
        this.#reader?.heard(message);
        return;
      case 'more':
      case 'enough':
        this.#source.heard(message);
        return;
      default:
        this.#inbox.push(message);
        if (!this.#isWorking) this.#work();
    }
  }

  /** Takes what has come, in order, until somebody else should have a turn. */
  #work(): void {
    this.#isWorking = false;
    for (let message = this.#inbox.shift(); message !== undefined; message = this.#inbox.shift()) {
      const rest = this.#take(message);
      if (rest === undefined) continue;
      this.#isWorking = true;
      rest.then(() => this.#work());
      return;
    }
  }

  /** Gives what to wait for before the next message is taken. */
  #take(message: Ordered): Promise<void> | undefined {
    switch (message.kind) {
      case 'apply':
        return this.#options.machine.room?.() === undefined
          ? this.#apply(message.entries)
          : this.#applyLater(message.entries);
      case 'restore':
        return this.#restore(message);
      case 'answer':
        this.#answered(message);
        return message.place && this.#options.nextTurn();
      case 'status':
        this.#status = message.status;
        return undefined;
      case 'leadership':
        this.#leadership.publish(message.leadership);
        return undefined;
      default:
        this.#takeRare(message);
        return undefined;
    }
  }

  #takeRare(message: Exclude<Ordered, { kind: 'apply' | 'restore' | 'answer' | 'status' | 'leadership' }>): void {
    const { onRemoved, onSnapshot, machine, line } = this.#options;
    switch (message.kind) {
      case 'opened':
        this.found = message.found;
        this.#leadership.publish(message.leadership);
        this.#status = message.status;
        this.#opened.resolve();
        return;
      case 'not-opened':
        this.#isNotOpened = true;
        this.#fail(deserializeError(message.error));
        return;
      case 'want-snapshot': {
        const { stream } = message;
        void Promise.resolve(machine.snapshot()).then(({ mark, chunks }) => {
          this.#source.offer(stream, chunks);
          line.post({ kind: 'snapshot', stream, mark });
        });
        return;
      }
      case 'snapshot-written':
        onSnapshot();
        return;
      case 'removed':
        onRemoved();
        return;
      default:
        this.#fail(deserializeError(message.error));
    }
  }

  async #applyLater(entries: Extract<ToStore, { kind: 'apply' }>['entries']): Promise<void> {
    const { machine } = this.#options;
    for (let room = machine.room?.(); room !== undefined; room = machine.room?.()) await room;
    await this.#apply(entries);
  }

  #apply(entries: Extract<ToStore, { kind: 'apply' }>['entries']): Promise<void> | undefined {
    const { machine, nextTurn } = this.#options;
    if (this.#failure !== undefined) return undefined;
    let isAnswer = false;
    try {
      for (const { index, term, content } of entries) {
        const isOwn = typeof content === 'number';
        const bytes = isOwn ? this.#asked.get(content)?.bytes : content;
        if (bytes === undefined) throw new Error(`the entry ${index} was proposed here and is not known`);
        machine.apply([{ index, term, bytes }]);
        this.#sliceBytes += bytes.length;
        this.#untoldBytes += bytes.length;
        if (!isOwn) continue;
        this.#answered({ ticket: content, place: { index, term } });
        isAnswer = true;
      }
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(String(error)));
      return undefined;
    }
    if (this.#untoldBytes >= UNTOLD_BYTES) {
      this.#options.line.post({ kind: 'applied', bytes: this.#untoldBytes });
      this.#untoldBytes = 0;
    }
    // Whoever asked looks at what came of it before more is applied.
    if (this.#sliceBytes < SLICE_BYTES && !isAnswer) return undefined;
    this.#sliceBytes = 0;
    return nextTurn();
  }

  async #restore({ stream, mark }: Extract<ToStore, { kind: 'restore' }>): Promise<void> {
    const { machine, line } = this.#options;
    const reader = new PieceReader(stream, (wish) => line.post(wish));
    this.#reader = reader;
    const [restored] = await Promise.allSettled([machine.restore(mark, reader)]);
    line.post({ kind: 'restored', ...(restored.status === 'rejected' && { error: serializeError(restored.reason) }) });
  }

  #answered({ ticket, place, error }: Omit<Extract<ToStore, { kind: 'answer' }>, 'kind'>): void {
    const asked = this.#asked.get(ticket);
    this.#asked.delete(ticket);
    if (error === undefined) asked?.resolve(place);
    else asked?.reject(deserializeError(error));
  }

  #fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#rejectAll(replicationError('outcome-unknown', { cause: error }));
    // Who opens it tells of it; later the process can't go on.
    if (this.found !== undefined) this.#options.onFatal(error);
    else this.#opened.reject(error);
  }

  #rejectAll(error: Error): void {
    for (const { reject } of this.#asked.values()) reject(error);
    this.#asked.clear();
  }
}
