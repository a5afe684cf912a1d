import { assert } from '../base/index.ts';
import {
  type Configuration,
  decodeConfiguration,
  EMPTY_CONFIGURATION,
  isMember,
  type MemberId,
} from './configuration.ts';
import type { Entry, Persisted, Position, Snapshot } from './entry.ts';

interface ConfigurationAt {
  readonly index: number;
  readonly configuration: Configuration;
}

/**
 * A member's in-memory Raft log: the entries after `base` and the configurations among them. Terms never decrease along
 * the log, and committed entries are never overwritten.
 */
export class RaftLog {
  #base: Position;
  /** `#entries[i]` has the index `#base.index + 1 + i`. */
  #entries: Entry[];
  /** In log order. The first is the configuration at `#base`, and the last is the current one. */
  #configurations: ConfigurationAt[];
  #committed: number;

  constructor({ hardState, snapshot, entries }: Persisted) {
    this.#base = { index: snapshot?.index ?? 0, term: snapshot?.term ?? 0 };
    this.#entries = [];
    this.#configurations = [{ index: this.#base.index, configuration: snapshot?.configuration ?? EMPTY_CONFIGURATION }];
    for (const entry of entries) this.append(entry);
    this.#committed = Math.min(Math.max(hardState?.commit ?? 0, this.#base.index), this.lastIndex);
  }

  /** The last compacted index. A follower that needs an entry at or below it must receive a snapshot. */
  get baseIndex(): number {
    return this.#base.index;
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length;
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#base.term;
  }

  get committed(): number {
    return this.#committed;
  }

  /** The current configuration, which is the latest in the log, committed or not. */
  get configuration(): Configuration {
    return this.#newestConfiguration.configuration;
  }

  /** The index of the current configuration. */
  get configurationIndex(): number {
    return this.#newestConfiguration.index;
  }

  get #newestConfiguration(): ConfigurationAt {
    const newest = this.#configurations.at(-1);
    assert(newest, 'the log must have a configuration');
    return newest;
  }

  /** Returns the configuration in effect at `index`, which must not be below the base. */
  configurationAt(index: number): ConfigurationAt {
    const found = this.#configurations.findLast((item) => item.index <= index);
    assert(found, 'the index must not be below the base of the log', { index, base: this.#base.index });
    return found;
  }

  /**
   * Returns the index of the committed configuration that removed a member, or 0 if there is none. A joining member
   * that has not yet reached the entry that adds it does not count as removed.
   */
  removalIndex(id: MemberId): number {
    let removedAt = 0;
    let wasMember = false;
    for (const { index, configuration } of this.#configurations) {
      if (index > this.#committed) break;
      const isCurrentMember = isMember(configuration, id);
      if (isCurrentMember) removedAt = 0;
      else if (wasMember) removedAt = index;
      wasMember = isCurrentMember;
    }
    return removedAt;
  }

  /** Returns undefined for an index that was compacted or is past the end of the log. */
  termAt(index: number): number | undefined {
    if (index === this.#base.index) return this.#base.term;
    return this.#entries[index - this.#base.index - 1]?.term;
  }

  /**
   * Returns whether this log is more up-to-date than one with the given last entry. If so, that log's owner must not
   * get this member's vote (Raft paper, 5.4.1).
   */
  isNewerThan(lastIndex: number, lastTerm: number): boolean {
    return this.lastTerm > lastTerm || (this.lastTerm === lastTerm && this.lastIndex > lastIndex);
  }

  /** Returns the entries from `from` to `to` that fit in `limitBytes`, but at least one. */
  slice(from: number, to: number, limitBytes: number): Entry[] {
    const start = from - this.#base.index - 1;
    const end = Math.min(to, this.lastIndex) - this.#base.index;
    assert(start >= 0, 'the requested entries must not be compacted', { from, base: this.#base.index });
    let stop = start;
    for (let bytes = 0; stop < end; stop++) {
      bytes += this.#entries[stop]?.bytes.length ?? 0;
      if (bytes > limitBytes && stop > start) break;
    }
    return this.#entries.slice(start, stop);
  }

  append(entry: Entry): void {
    assert(
      entry.index === this.lastIndex + 1 && entry.term >= this.lastTerm,
      'an appended entry must follow the last entry',
      {
        index: entry.index,
        term: entry.term,
        lastIndex: this.lastIndex,
        lastTerm: this.lastTerm,
      },
    );
    this.#entries.push(entry);
    if (entry.kind !== 'configuration') return;
    this.#configurations.push({ index: entry.index, configuration: decodeConfiguration(entry.bytes) });
  }

  /**
   * Appends a leader's entries, which must follow an entry in this log. The log is truncated only at a term conflict,
   * so that a delayed or duplicated message cannot shorten it. Returns the index of the first new entry, if any.
   */
  merge(entries: readonly Entry[]): number | undefined {
    const firstNew = entries.findIndex(({ index, term }) => index > this.#base.index && this.termAt(index) !== term);
    const first = entries[firstNew];
    if (first === undefined) return undefined;
    this.#truncate(first.index);
    for (let at = firstNew; at < entries.length; at++) this.append(entries[at] ?? first);
    return first.index;
  }

  #truncate(from: number): void {
    assert(from > this.#committed, 'a committed entry must not be overwritten', { from, committed: this.#committed });
    this.#entries.length = from - this.#base.index - 1;
    while (this.configurationIndex >= from) this.#configurations.pop();
  }

  /** Returns whether the commit index advanced. */
  commitTo(index: number): boolean {
    if (index <= this.#committed) return false;
    assert(index <= this.lastIndex, 'the commit index must not exceed the last index', {
      index,
      lastIndex: this.lastIndex,
    });
    this.#committed = index;
    return true;
  }

  /**
   * Returns the last position at or below `index` whose term is at most `term`. Both sides of a rejected append use
   * this. Entries with a higher term cannot match the other log, so one probe skips a whole term of any length (thesis,
   * 3.5).
   */
  findConflictByTerm(index: number, term: number): Position {
    let at = Math.min(index, this.lastIndex);
    while (at > this.#base.index && (this.termAt(at) ?? 0) > term) at--;
    return { index: at, term: this.termAt(at) ?? 0 };
  }

  bytesBetween(after: number, to: number): number {
    let bytes = 0;
    for (let index = after + 1; index <= to; index++) {
      bytes += this.#entries[index - this.#base.index - 1]?.bytes.length ?? 0;
    }
    return bytes;
  }

  /** Discards the entries up to and including `index`. */
  compactTo(index: number): void {
    if (index <= this.#base.index) return;
    const term = this.termAt(index);
    assert(term !== undefined && index <= this.#committed, 'only committed entries can be compacted', { index });
    const baseConfiguration = this.configurationAt(index);
    this.#entries = this.#entries.slice(index - this.#base.index);
    this.#configurations = [baseConfiguration, ...this.#configurations.filter((item) => item.index > index)];
    this.#base = { index, term };
  }

  /** Resets the log to a leader's snapshot, which includes everything that was committed here. */
  restore({ index, term, configuration }: Snapshot): void {
    assert(index > this.#committed, 'a restored snapshot must be ahead of the commit index', {
      index,
      committed: this.#committed,
    });
    this.#base = { index, term };
    this.#entries = [];
    this.#configurations = [{ index, configuration }];
    this.#committed = index;
  }
}
