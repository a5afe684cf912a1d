import { assert } from '../../../src/base/index.ts';
import type { Entry, Position } from '../../../src/raft/entry.ts';

export function entryText(entry: Entry): string {
  return entry.kind === 'command' ? new TextDecoder().decode(entry.bytes) : entry.kind;
}

/** What was observed of the entry with a given index and term. */
interface ObservedEntry {
  readonly text: string;
  readonly previousTerm: number;
}

/** Checks Raft's safety properties (Raft paper, figure 3) on every action of every member. Throws on a violation. */
export class Observer {
  readonly #leaders = new Map<number, string>();
  readonly #lastIndexByTerm = new Map<number, number>();
  readonly #entries = new Map<string, ObservedEntry>();
  /** The entry that was first applied at each index. */
  readonly #committed: { readonly term: number; readonly text: string }[] = [];
  /** The highest index that a client has observed through an acknowledged write or a completed read. */
  #visible = 0;

  get committedIndex(): number {
    return Math.max(0, this.#committed.length - 1);
  }

  get visible(): number {
    return this.#visible;
  }

  /**
   * Checks election safety and leader completeness. `termAt` reads the new leader's log and returns 0 for compacted
   * entries.
   */
  onLeader(id: string, term: number, termAt: (index: number) => number | undefined): void {
    const existing = this.#leaders.get(term);
    assert(existing === undefined || existing === id, 'election safety: a term must have at most one leader', {
      term,
      existing,
      id,
    });
    if (existing === id) return;
    this.#leaders.set(term, id);
    for (const [index, entry] of this.#committed.entries()) {
      const found = index === 0 ? 0 : termAt(index);
      const isPresent = found === 0 || found === entry.term;
      assert(isPresent, 'leader completeness: a leader must have all committed entries', { id, index, found, entry });
    }
  }

  /**
   * Checks leader append-only, and log matching by induction: an index and term determine an entry's content and the
   * previous term.
   */
  onWrite(writer: { id: string; term: number; isLeader: boolean }, entries: readonly Entry[], before: Position): void {
    let previousTerm = before.term;
    for (const entry of entries) {
      const key = `${entry.index}/${entry.term}`;
      const existing = this.#entries.get(key);
      const text = entryText(entry);
      if (existing === undefined) this.#entries.set(key, { text, previousTerm });
      else {
        const isSame = existing.text === text && existing.previousTerm === previousTerm;
        assert(
          isSame,
          'log matching: entries with the same index and term must have the same content and predecessor',
          {
            id: writer.id,
            key,
            existing,
            text,
            previousTerm,
          },
        );
      }
      previousTerm = entry.term;
    }
    const last = entries.at(-1)?.index;
    const first = entries[0]?.index;
    if (!writer.isLeader || last === undefined || first === undefined) return;
    const previousLast = this.#lastIndexByTerm.get(writer.term) ?? 0;
    assert(first > previousLast, 'leader append-only: a leader must not overwrite its entries', {
      ...writer,
      first,
      previousLast,
    });
    this.#lastIndexByTerm.set(writer.term, last);
  }

  /** Checks state machine safety. */
  onApply(id: string, entry: Entry, previous: number): void {
    assert(entry.index === previous + 1, 'entries must be applied in order', { id, index: entry.index, previous });
    const existing = this.#committed[entry.index];
    const text = entryText(entry);
    if (existing === undefined) {
      this.#committed[0] ??= { term: 0, text: '' };
      assert(entry.index === this.#committed.length, 'a newly committed entry must follow the last committed one', {
        id,
        entry,
      });
      this.#committed.push({ term: entry.term, text });
      return;
    }
    const isSame = existing.term === entry.term && existing.text === text;
    assert(isSame, 'state machine safety: all members must apply the same entry at an index', {
      id,
      index: entry.index,
      existing,
      text,
      term: entry.term,
    });
  }

  /** Checks that a restored snapshot equals the result of applying the committed entries. */
  onRestore(id: string, index: number, commands: readonly string[]): void {
    const expected = this.#committed
      .slice(1, index + 1)
      .filter(({ text }) => text !== 'no-op' && text !== 'configuration');
    const isSame = commands.join() === expected.map(({ text }) => text).join();
    assert(isSame, 'state machine safety: a snapshot must contain exactly the committed commands', { id, index });
  }

  onAcknowledged(index: number): void {
    this.#visible = Math.max(this.#visible, index);
  }

  /** Checks that a read is linearizable. `minIndex` is the value of `visible` when the read started. */
  onRead(id: string, applied: number, minIndex: number): void {
    assert(applied >= minIndex, 'linearizability: a read must see everything that was visible when it started', {
      id,
      applied,
      minIndex,
    });
    this.#visible = Math.max(this.#visible, applied);
  }
}
