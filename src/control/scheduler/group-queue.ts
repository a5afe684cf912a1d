import type { Instant } from '../../base/index.ts';
import { sizeOf, type Transaction } from '../../store/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import { type LoopContext, MAX_OBJECTS_PER_ACT } from '../runtime/loop.ts';
import { type Decision, MAX_CHANGES_PER_ACT, QUARANTINE_MS } from '../runtime/worklist.ts';
import type { Assignments } from './assignments.ts';
import type { Group } from './group.ts';

/**
 * The groups that are to be placed, in the order in which they were marked, each once. As `Worklist`, but for groups themselves and not
 * for keys, since there may be 100,000 of one task. One that throws rests, and touches no other. Hot path: bench `scheduler`.
 */
export class Turns {
  readonly #loop: string;
  #marked: Group[] = [];
  #next = 0;
  readonly #resting = new Deadlines<Group>();

  constructor(loop: string) {
    this.#loop = loop;
  }

  mark(group: Group): void {
    if (group.isMarked) return;
    group.isMarked = true;
    this.#marked.push(group);
  }

  clear(): void {
    this.#marked = [];
    this.#next = 0;
    this.#resting.clear();
  }

  nextDeadline(): Instant | undefined {
    return this.#next < this.#marked.length ? Number.NEGATIVE_INFINITY : this.#resting.next();
  }

  /** Gives groups their turn until the act has as many changes as it may have, `assignments` included. */
  decide(context: LoopContext, out: Transaction[], assignments: Assignments, decide: (group: Group) => Decision): void {
    for (const group of this.#resting.takeDue(context.now)) this.mark(group);
    const work = context.work ?? { objectsLeft: MAX_OBJECTS_PER_ACT };
    let changes = 0;
    const more: Group[] = [];
    while (changes + assignments.count < MAX_CHANGES_PER_ACT && work.objectsLeft > 0) {
      const group = this.#marked[this.#next];
      if (group === undefined) break;
      this.#next++;
      group.isMarked = false;
      if (context.now < group.restsUntil) {
        this.#resting.set(group, group.restsUntil);
        continue;
      }
      const decision = this.#try(group, context, decide);
      work.objectsLeft -= 1 + (decision.walked ?? 0);
      for (const transaction of decision.transactions) {
        changes += sizeOf(transaction);
        out.push(transaction);
      }
      if (decision.more === true) more.push(group);
    }
    this.#forgetTaken();
    for (const group of more) this.mark(group);
  }

  #forgetTaken(): void {
    if (this.#next * 2 < this.#marked.length) return;
    this.#marked = this.#marked.slice(this.#next);
    this.#next = 0;
  }

  #try(group: Group, context: LoopContext, decide: (group: Group) => Decision): Decision {
    try {
      return decide(group);
    } catch (error) {
      const until = context.now + QUARANTINE_MS;
      group.restsUntil = until;
      this.#resting.set(group, until);
      context.quarantined?.({ loop: this.#loop, key: group.key, error, until });
      return { transactions: [] };
    }
  }
}
