import { assert } from '../../../src/base/index.ts';
import type { Entry, Position } from '../../../src/raft/entry.ts';

export function textOf(entry: Entry): string {
  return entry.kind === 'command' ? new TextDecoder().decode(entry.bytes) : entry.kind;
}

/** What is known of one entry, by its name. */
interface Named {
  readonly text: string;
  readonly previousTerm: number;
}

/** Raft's promises (Raft, figure 3), checked on everything that any member does. Throws where one is broken. */
export class Observer {
  readonly #leaders = new Map<number, string>();
  readonly #lastOfLeader = new Map<number, number>();
  readonly #entries = new Map<string, Named>();
  /** By index: what the first state machine to get there applied. */
  readonly #committed: { readonly term: number; readonly text: string }[] = [];
  /** The highest index that a client knows of, by an acknowledged write or a finished read. */
  #visible = 0;

  get committedIndex(): number {
    return Math.max(0, this.#committed.length - 1);
  }

  get visible(): number {
    return this.#visible;
  }

  /** Election safety, and leader completeness. `termAt` reads the new leader's log; 0 for what it dropped. */
  sawLeader(id: string, term: number, termAt: (index: number) => number | undefined): void {
    const known = this.#leaders.get(term);
    assert(known === undefined || known === id, 'election safety: a term has one leader', { term, known, id });
    if (known === id) return;
    this.#leaders.set(term, id);
    for (const [index, entry] of this.#committed.entries()) {
      const found = index === 0 ? 0 : termAt(index);
      const isThere = found === 0 || found === entry.term;
      assert(isThere, 'leader completeness: a leader has what is committed', { id, index, found, entry });
    }
  }

  /** Log matching, by induction: an entry's name tells its content and the name of the one before. Leader append-only. */
  sawWrite(writer: { id: string; term: number; isLeader: boolean }, entries: readonly Entry[], before: Position): void {
    let previousTerm = before.term;
    for (const entry of entries) {
      const name = `${entry.index}/${entry.term}`;
      const known = this.#entries.get(name);
      const text = textOf(entry);
      if (known === undefined) this.#entries.set(name, { text, previousTerm });
      else {
        const isSame = known.text === text && known.previousTerm === previousTerm;
        assert(isSame, 'log matching: one name, one entry, one past', {
          id: writer.id,
          name,
          known,
          text,
          previousTerm,
        });
      }
      previousTerm = entry.term;
    }
    const last = entries.at(-1)?.index;
    const first = entries[0]?.index;
    if (!writer.isLeader || last === undefined || first === undefined) return;
    const seen = this.#lastOfLeader.get(writer.term) ?? 0;
    assert(first > seen, 'leader append-only: a leader replaces nothing', { ...writer, first, seen });
    this.#lastOfLeader.set(writer.term, last);
  }

  /** State machine safety. */
  sawApply(id: string, entry: Entry, previous: number): void {
    assert(entry.index === previous + 1, 'entries are applied in order', { id, index: entry.index, previous });
    const known = this.#committed[entry.index];
    const text = textOf(entry);
    if (known === undefined) {
      this.#committed[0] ??= { term: 0, text: '' };
      assert(entry.index === this.#committed.length, 'the first to apply an entry goes in order', { id, entry });
      this.#committed.push({ term: entry.term, text });
      return;
    }
    const isSame = known.term === entry.term && known.text === text;
    assert(isSame, 'state machine safety: an index has one entry', {
      id,
      index: entry.index,
      known,
      text,
      term: entry.term,
    });
  }

  /** A state that came as a snapshot is what applying would have made. */
  sawState(id: string, index: number, commands: readonly string[]): void {
    const expected = this.#committed
      .slice(1, index + 1)
      .filter(({ text }) => text !== 'no-op' && text !== 'configuration');
    const isSame = commands.join() === expected.map(({ text }) => text).join();
    assert(isSame, 'state machine safety: a snapshot holds what was committed', { id, index });
  }

  sawAcknowledged(index: number): void {
    this.#visible = Math.max(this.#visible, index);
  }

  /** Linearizable reads: `floor` is what `visible` was when the read began. */
  sawRead(id: string, applied: number, floor: number): void {
    assert(applied >= floor, 'linearizable reads: a read sees what was known when it began', { id, applied, floor });
    this.#visible = Math.max(this.#visible, applied);
  }
}
