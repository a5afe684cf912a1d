import type { Instant } from '../../base/index.ts';
import type { Books } from './node-set.ts';
import { type Candidate, FAILURES_TO_AVOID } from './candidate.ts';
import { hasRoom } from './filters.ts';
import { type Request, requestKey } from './request.ts';
import { type Chooser, chooserOf } from './spread.ts';

/** Nodes that are looked at for a task before all are put in order for it. */
const LOOKED_AT = 64;

/** Up to one task for so many nodes is few: putting the nodes in order costs more than looking for one each time. */
const NODES_A_TASK = 8;

/** Whether it pays to look for nodes one by one. */
export function isFew({ service, asks }: Request, tasks: number, nodes: number): boolean {
  if (tasks * NODES_A_TASK > nodes && tasks > 1) return false;
  // Where the service has nothing yet, one task may go to any branch of its preferences.
  return asks.spread.length === 0 || (tasks === 1 && service.active === 0);
}

/**
 * Chooses for a few tasks: the node with the fewest tasks that has none of the service and did not fail it is the best one in
 * Swarm's order. Where there is none among the first, all nodes are put in order.
 */
export class FewChooser implements Chooser {
  readonly #books: Books;
  readonly #request: Request;
  readonly #now: Instant;
  #all: Chooser | undefined;

  constructor(books: Books, request: Request, now: Instant) {
    this.#books = books;
    this.#request = request;
    this.#now = now;
  }

  best(): Candidate | undefined {
    if (this.#all === undefined) {
      const eligible = this.#books.eligible(this.#request);
      const best = eligible.first(this, LOOKED_AT);
      if (best !== undefined) return best;
      this.#all = chooserOf(eligible.all(), this.#request, requestKey(this.#request), this.#now);
    }
    return this.#all.best();
  }

  placed(): void {
    this.#all?.placed();
  }

  /** Whether no node with more tasks can be better. */
  willDo(candidate: Candidate): boolean {
    const { service } = this.#request;
    return (
      (service.active === 0 || service.activeOn(candidate) === 0) &&
      hasRoom(candidate, this.#request) &&
      (!candidate.hasFailures || candidate.failuresOf(requestKey(this.#request), this.#now) < FAILURES_TO_AVOID)
    );
  }
}
