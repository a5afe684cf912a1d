import type { Instant } from '../../../base/index.ts';
import { sizeOf, type Transaction } from '../../../store/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import { type LoopContext, MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import { type Decision, MAX_CHANGES_PER_PASS, QUARANTINE_MS } from '../../runtime/worklist.ts';
import type { Assignments } from './assignments.ts';
import type { Group } from './request.ts';

/**
 * A deduplicated FIFO queue of the groups to schedule.
 *
 * It works like `Worklist`, but stores the groups themselves instead of keys, because there may be 100,000 groups of
 * one task each. A group that throws is quarantined without affecting the others. This is a hot path (see the
 * `scheduler` benchmark).
 */
export class GroupQueue {
  readonly #loop: string;
  #marked: Group[] = [];
  #next = 0;
  /** Groups that are quarantined, or that wait for a deadline. */
  readonly #deadlines = new Deadlines<Group>();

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
    this.#deadlines.clear();
  }

  nextDeadline(): Instant | undefined {
    return this.#next < this.#marked.length ? Number.NEGATIVE_INFINITY : this.#deadlines.next();
  }

  /** Schedules groups in order until the pass reaches its change limit, which includes `assignments`. */
  decide(context: LoopContext, out: Transaction[], assignments: Assignments, decide: (group: Group) => Decision): void {
    for (const group of this.#deadlines.takeDue(context.now)) this.mark(group);
    const work = context.work ?? { objectsLeft: MAX_OBJECTS_PER_PASS };
    let changes = 0;
    const unfinished: Group[] = [];
    while (changes + assignments.count < MAX_CHANGES_PER_PASS && work.objectsLeft > 0) {
      const group = this.#marked[this.#next];
      if (group === undefined) break;
      this.#next++;
      group.isMarked = false;
      if (context.now < group.quarantinedUntil) {
        this.#deadlines.set(group, group.quarantinedUntil);
        continue;
      }
      const decision = this.#tryDecide(group, context, decide);
      work.objectsLeft -= 1 + (decision.scanned ?? 0);
      for (const transaction of decision.transactions) {
        changes += sizeOf(transaction);
        out.push(transaction);
      }
      if (decision.more === true) unfinished.push(group);
      if (decision.recheckAt !== undefined) this.#deadlines.set(group, decision.recheckAt);
    }
    this.#compact();
    for (const group of unfinished) this.mark(group);
  }

  #compact(): void {
    if (this.#next * 2 < this.#marked.length) return;
    this.#marked = this.#marked.slice(this.#next);
    this.#next = 0;
  }

  #tryDecide(group: Group, context: LoopContext, decide: (group: Group) => Decision): Decision {
    try {
      return decide(group);
    } catch (error) {
      const until = context.now + QUARANTINE_MS;
      group.quarantinedUntil = until;
      this.#deadlines.set(group, until);
      context.onQuarantined?.({ loop: this.#loop, key: group.key, error, until });
      return { transactions: [] };
    }
  }
}
