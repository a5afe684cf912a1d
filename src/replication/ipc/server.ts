import { type Cancel, type Instant, messageOf, RucheError, serializeError } from '../../base/index.ts';
import { isMember, type MemberId, raftError, type Status } from '../../raft/index.ts';
import { entryAt } from '../../store/index.ts';
import { type Recovered, walError } from '../../wal/index.ts';
import { DISK_STALL_MS, isStalled, RaftDriver, type RaftDriverOptions } from '../driver/raft-driver.ts';
import type { Ask, LogLine, Pulse, ToLog, ToStore } from './messages.ts';
import { SentMachine } from './remote-state-machine.ts';

/** Between two looks at what the store should know, ms. */
const BEAT_MS = 200;
const SECOND_BEATS = 5;

/** So many looks without a word of the store, 5 s, and it counts as stuck. Only looks count: after a pause of the machine both have slept. */
const SILENT_BEATS = 25;

type StoresOwn =
  | 'machine'
  | 'snapshotInterval'
  | 'entriesForSlowFollowers'
  | 'oldSnapshots'
  | 'isSnapshotWanted'
  | 'onSnapshot'
  | 'isStuck'
  | 'adopt'
  | 'onFatal'
  | 'onRemoved';

export interface ServeLogOptions extends Omit<RaftDriverOptions, StoresOwn> {
  readonly line: LogLine;
}

type Answer = Omit<Extract<ToStore, { kind: 'answer' }>, 'kind' | 'ticket'>;

/**
 * Runs a member's log for the store at the other end of the line, from its first word on. A leader whose store says nothing for 5 s hands the
 * lead over, for it could decide nothing; nor does such a member stand for an election.
 */
export class LogServer {
  readonly #options: Omit<ServeLogOptions, 'recovered'>;
  /** Until it is applied. */
  #recovered: Recovered | undefined;
  readonly #machine: SentMachine;
  /** Nothing where it could not be opened. */
  #opening: Promise<RaftDriver | undefined> | undefined;
  #log: RaftDriver | undefined;
  #pulse: (Pulse & { readonly heardAt: Instant }) | undefined;
  #beats = 0;
  #silentBeats = 0;
  #cancelBeat: Cancel = () => undefined;

  constructor({ recovered, ...options }: ServeLogOptions) {
    this.#options = options;
    this.#recovered = recovered;
    this.#machine = new SentMachine(options.line);
    options.line.listen((message) => this.#receive(message));
  }

  /** Whether another member leads: nobody but that one waits for what this one says, and it can do without. */
  get isLed(): boolean {
    const { role, leader } = this.#log?.leadership() ?? {};
    return role === 'follower' && leader !== undefined;
  }

  /** Whether a member belongs by the newest configuration that is written here, committed or not. */
  sharesLog(member: MemberId): boolean {
    return this.#log !== undefined && isMember(this.#log.status().configuration, member);
  }

  #receive(message: ToLog): void {
    this.#silentBeats = 0;
    if (message.kind === 'ask') void this.#answer(message);
    else if (message.kind === 'pulse') {
      this.#pulse = { ...message, heardAt: this.#options.clock.now() };
      if (this.#recovered === undefined) return;
      this.#opening = this.#open(this.#pulse, this.#recovered);
      this.#recovered = undefined;
    } else this.#machine.heard(message);
  }

  async #open(first: Pulse, recovered: Recovered): Promise<RaftDriver | undefined> {
    const { line, ...options } = this.#options;
    const told = () => this.#pulse ?? first;
    const found = { records: recovered.records.length, cutBytes: recovered.cutBytes };
    try {
      const log = await RaftDriver.open({
        ...options,
        recovered,
        machine: this.#machine,
        snapshotInterval: () => told().snapshotInterval,
        entriesForSlowFollowers: () => told().entriesForSlowFollowers,
        oldSnapshots: () => told().oldSnapshots ?? 0,
        isSnapshotWanted: () => told().isSnapshotWanted,
        onSnapshot: () => line.post({ kind: 'snapshot-written' }),
        isStuck: () => this.#silentBeats >= SILENT_BEATS,
        adopt: (bytes) => entryAt(bytes, this.#storeTime()),
        onFatal: (error) => line.post({ kind: 'fatal', error: serializeError(error) }),
        onRemoved: () => line.post({ kind: 'removed' }),
      });
      this.#log = log;
      line.post({ kind: 'opened', leadership: log.leadership(), status: log.status(), found });
      log.onLeadership((leadership) => {
        // First: whoever leads looks at once who can be reached.
        line.post({ kind: 'status', status: log.status() });
        line.post({ kind: 'leadership', leadership });
      });
      this.#beat(log);
      return log;
    } catch (error) {
      await options.wal.close();
      line.post({ kind: 'not-opened', error: serializeError(error) });
      return undefined;
    }
  }

  /** As the store counted it last, and what went by since. */
  #storeTime(): Instant {
    if (this.#pulse === undefined) return 0;
    return this.#pulse.storeTime + Math.max(0, this.#options.clock.now() - this.#pulse.heardAt);
  }

  async #answer({ ticket, ...ask }: { readonly ticket: number } & Ask): Promise<void> {
    const { line } = this.#options;
    let answer: Answer | undefined;
    try {
      const log = await this.#opening;
      if (log === undefined) throw walError('log-closed');
      answer = await this.#carryOut(log, ticket, ask);
    } catch (error) {
      answer = { error: serializeError(error) };
    }
    if (answer !== undefined) line.post({ kind: 'answer', ticket, ...answer });
  }

  /** Nothing where the store has its answer. */
  async #carryOut(log: RaftDriver, ticket: number, ask: Ask): Promise<Answer | undefined> {
    switch (ask.what) {
      case 'propose':
        return await this.#propose(log, ticket, ask);
      case 'read':
        await log.readBarrier(ask.isUrgent);
        return {};
      case 'change-members':
        log.changeMembers(ask.changes);
        this.#options.line.post({ kind: 'status', status: log.status() });
        return {};
      case 'hand-over':
        log.transferLeadership();
        return {};
      default:
        this.#cancelBeat();
        this.#machine.end();
        await log.close();
        return {};
    }
  }

  async #propose(
    log: RaftDriver,
    ticket: number,
    { bytes, term }: { bytes: Uint8Array; term?: number },
  ): Promise<Answer | undefined> {
    const told = log.leadership();
    // Its word that it leads may have crossed with the news that it does not, or does so again.
    if (term !== undefined && (told.role !== 'leader' || told.term !== term))
      throw raftError('not-leader', { leader: told.leader });
    this.#machine.own(bytes, ticket);
    try {
      const entry = await log.propose(bytes, term !== undefined);
      return this.#machine.disown(bytes) ? { place: { index: entry.index, term: entry.term } } : undefined;
    } catch (error) {
      this.#machine.disown(bytes);
      throw error;
    }
  }

  #beat(log: RaftDriver): void {
    this.#cancelBeat = this.#options.clock.after(BEAT_MS, () => {
      this.#beat(log);
      this.#beats++;
      this.#silentBeats++;
      const status = log.status();
      const hasOthers = status.others.length > 0;
      // Whoever leads acts on who can be reached; elsewhere it is for people.
      if (hasOthers || this.#beats % SECOND_BEATS === 0) this.#options.line.post({ kind: 'status', status });
      if (!hasOthers) return;
      if (this.#silentBeats % SILENT_BEATS === 0) this.#letGo(log, 'the store does not answer');
      // It commits with the disks of the others only until its backlog is full.
      else if (this.#beats % SILENT_BEATS === 0 && log.diskStalledMs >= DISK_STALL_MS && othersCanElect(status))
        this.#letGo(log, 'the disk takes nothing');
    });
  }

  #letGo(log: RaftDriver, why: string): void {
    const { log: notes } = this.#options;
    try {
      log.transferLeadership();
      notes.warn({}, `lead handed over: ${why}`);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      notes.warn({ reason: messageOf(error) }, `${why}, and nobody can take the lead`);
    }
  }
}

/** Without the vote of this leader, which would have to be on its disk first. Where they can't, it at least serves reads. */
function othersCanElect({ configuration: { voters }, others }: Status): boolean {
  const able = others.filter((other) => other.isActive && !isStalled(other) && voters.includes(other.id));
  return able.length > voters.length / 2;
}
