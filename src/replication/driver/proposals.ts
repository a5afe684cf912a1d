import { type Entry, type MemberId, type Position, raftError } from '../../raft/index.ts';
import { replicationError } from '../errors.ts';
import type { CommittedEntry } from '../replicated-log.ts';

/** How long a leader may take to answer and to commit what another manager proposed, in ticks: as long as an action may take. */
const PATIENCE_TICKS = 200;

interface Proposal {
  readonly resolve: (entry: CommittedEntry) => void;
  readonly reject: (error: Error) => void;
  ticksLeft: number;
}

/** What was proposed here and has no outcome yet. Where nobody can tell any more it is `outcome-unknown`, and never proposed again. */
export class Proposals {
  /** By the place in the log that the leader gave them. */
  readonly #placed = new Map<number, Proposal & { readonly term: number }>();
  /** On their way to the leader, by ticket. */
  readonly #forwarded = new Map<number, Proposal>();
  #nextTicket = 1;

  get count(): number {
    return this.#placed.size + this.#forwarded.size;
  }

  /** This member leads and has written it behind its log. */
  placed({ index, term }: Position): Promise<CommittedEntry> {
    return new Promise((resolve, reject) => {
      this.#placed.set(index, { term, resolve, reject, ticksLeft: PATIENCE_TICKS });
    });
  }

  /** Another member leads; `send` gets the ticket with which it will answer. */
  forwarded(send: (ticket: number) => void): Promise<CommittedEntry> {
    const ticket = this.#nextTicket++;
    return new Promise((resolve, reject) => {
      this.#forwarded.set(ticket, { resolve, reject, ticksLeft: PATIENCE_TICKS });
      send(ticket);
    });
  }

  /** The leader took a forwarded one, into this place. It may be applied here already: then nobody looked at its outcome. */
  taken(ticket: number, { index, term }: Position, applied: number): void {
    const proposal = this.#forwarded.get(ticket);
    if (proposal === undefined) return;
    this.#forwarded.delete(ticket);
    if (index <= applied) proposal.reject(replicationError('outcome-unknown'));
    else this.#placed.set(index, { ...proposal, term });
  }

  /** The leader did not take it. */
  refused(ticket: number, error: Error): void {
    this.#forwarded.get(ticket)?.reject(error);
    this.#forwarded.delete(ticket);
  }

  isAwaited({ index }: Entry): boolean {
    return this.#placed.has(index);
  }

  applied(entries: readonly Entry[], leader: MemberId | undefined): void {
    if (this.#placed.size === 0) return;
    for (const entry of entries) {
      const proposal = this.#placed.get(entry.index);
      if (proposal === undefined) continue;
      this.#placed.delete(entry.index);
      if (proposal.term === entry.term) proposal.resolve(entry);
      // Another leader's entry stands in its place: it never was in the log.
      else proposal.reject(raftError('leadership-moving', { to: leader ?? 'another manager' }));
    }
  }

  tick(): void {
    for (const open of [this.#placed, this.#forwarded]) {
      for (const [key, proposal] of open) {
        if (--proposal.ticksLeft > 0) continue;
        open.delete(key);
        proposal.reject(replicationError('outcome-unknown'));
      }
    }
  }

  /** Whoever could have told of them does not any more. */
  loseAll(cause?: Error): void {
    const lost = [...this.#placed.values(), ...this.#forwarded.values()];
    this.#placed.clear();
    this.#forwarded.clear();
    for (const { reject } of lost) reject(replicationError('outcome-unknown', cause === undefined ? {} : { cause }));
  }
}
