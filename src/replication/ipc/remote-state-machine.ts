import { alone, deserializeError } from '../../base/index.ts';
import { checkEntry, decodeEntry } from '../../store/index.ts';
import type { CommittedEntry, SnapshotMark, StateMachine } from '../replicated-log.ts';
import type { LogLine, ToLog } from './messages.ts';
import { PieceReader, PieceSource } from './snapshot-chunks.ts';

/** Bytes of entries that may be on their way to the store: a store that is stuck must not fill the memory. */
const MAX_UNAPPLIED_BYTES = 16 * 1024 * 1024;

type Snapshot = Awaited<ReturnType<StateMachine['snapshot']>>;
type Heard = Extract<ToLog, { kind: 'applied' | 'restored' | 'snapshot' | 'piece' | 'last-piece' | 'more' | 'enough' }>;

/** The store at the other end of the line, as the log drives it. What was handed over counts as applied: answers follow it in order. */
export class SentMachine implements StateMachine {
  readonly #line: LogLine;
  readonly #source: PieceSource;
  /** By the bytes that the store proposed, its ticket for them. */
  readonly #tickets = new Map<Uint8Array, number>();
  #unappliedBytes = 0;
  #wake: () => void = () => undefined;
  #isOver = false;
  #restoring: PromiseWithResolvers<void> | undefined;
  #stream = 0;
  #wanted: { readonly reader: PieceReader; readonly resolve: (snapshot: Snapshot) => void } | undefined;

  constructor(line: LogLine) {
    this.#line = line;
    this.#source = new PieceSource((piece) => line.post(piece));
  }

  /** The store proposes these bytes, and keeps them until it has the answer. */
  own(bytes: Uint8Array, ticket: number): void {
    this.#tickets.set(bytes, ticket);
  }

  /** False where the entry went to the store by its ticket: that is its answer. */
  disown(bytes: Uint8Array): boolean {
    return this.#tickets.delete(bytes);
  }

  /** What the store proposes it has checked itself. */
  check(bytes: Uint8Array): void {
    if (!this.#tickets.has(bytes)) checkEntry(decodeEntry(bytes));
  }

  apply(entries: readonly CommittedEntry[]): void {
    for (const { bytes } of entries) this.#unappliedBytes += bytes.length;
    const sent = entries.map(({ index, term, bytes }) => {
      const ticket = this.#tickets.get(bytes);
      this.#tickets.delete(bytes);
      return { index, term, content: ticket ?? alone(bytes) };
    });
    this.#line.post({ kind: 'apply', entries: sent });
  }

  room(): Promise<void> | undefined {
    if (this.#isOver || this.#unappliedBytes < MAX_UNAPPLIED_BYTES) return undefined;
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  async restore(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const stream = ++this.#stream;
    this.#restoring = Promise.withResolvers<void>();
    this.#source.offer(stream, chunks);
    this.#line.post({ kind: 'restore', stream, mark: { index: mark.index, term: mark.term } });
    await this.#restoring.promise;
  }

  snapshot(): Promise<Snapshot> {
    const stream = ++this.#stream;
    const reader = new PieceReader(stream, (wish) => this.#line.post(wish));
    return new Promise((resolve) => {
      this.#wanted = { reader, resolve };
      this.#line.post({ kind: 'want-snapshot', stream });
    });
  }

  heard(message: Heard): void {
    switch (message.kind) {
      case 'applied':
        this.#unappliedBytes -= message.bytes;
        if (this.#unappliedBytes < MAX_UNAPPLIED_BYTES) this.#wake();
        return;
      case 'restored':
        if (message.error === undefined) this.#restoring?.resolve();
        else this.#restoring?.reject(deserializeError(message.error));
        return;
      case 'snapshot':
        if (message.stream === this.#wanted?.reader.stream)
          this.#wanted.resolve({ mark: message.mark, chunks: this.#wanted.reader });
        return;
      case 'piece':
      case 'last-piece':
        this.#wanted?.reader.heard(message);
        return;
      default:
        this.#source.heard(message);
    }
  }

  /** The store wants no more: nothing waits for it. */
  end(): void {
    this.#isOver = true;
    this.#wake();
  }
}
