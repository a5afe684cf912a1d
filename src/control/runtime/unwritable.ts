import type { Instant } from '../../base/index.ts';
import type { Changed, TableName, Transaction, View } from '../../store/index.ts';
import { Deadlines } from './deadlines.ts';
import { desiredStateChanged } from './desired-state.ts';
import { revertedChanges } from './reverted-changes.ts';

interface Subject {
  readonly table: TableName;
  readonly id: string;
  /** The object as it would have been written. */
  readonly before?: Changed['before'];
}

/**
 * Quarantines objects whose transaction the Raft log rejected permanently.
 *
 * Further transactions on them are skipped for a while, because they would be rejected too and delay the rest of their
 * pass. When the quarantine ends, all affected objects are reported as changed.
 */
export class UnwritableObjects {
  readonly #quarantined = new Map<string, Subject>();
  readonly #until = new Deadlines<string>();
  /** The changes that revert the skipped transactions, by object ID. They are delivered to the loops later. */
  readonly #skipped = new Map<string, Changed>();

  /** Quarantines the objects of a rejected transaction and returns their IDs. */
  quarantine(transaction: Transaction, until: Instant): readonly string[] {
    const subjects = subjectsOf(transaction);
    for (const subject of subjects) {
      this.#quarantined.set(subject.id, subject);
      this.#until.set(subject.id, until);
    }
    return subjects.map(({ id }) => id);
  }

  has(id: string): boolean {
    return this.#quarantined.has(id);
  }

  /** Returns whether a transaction must be skipped because it affects a quarantined object, and records it if so. */
  shouldSkip(transaction: Transaction, view: View): boolean {
    if (this.#quarantined.size === 0 || !subjectsOf(transaction).some(({ id }) => this.#quarantined.has(id)))
      return false;
    for (const changed of revertedChanges(transaction, view)) {
      // A task that was never created is covered by its service or by the task that it was to replace.
      if (changed.after !== undefined) this.#skipped.set(changed.id, changed);
    }
    return true;
  }

  /** Ends the quarantine early if the object is deleted or its desired state changes. */
  onChange(changed: Changed): void {
    if (!this.#quarantined.has(changed.id)) return;
    const isRespecified = changed.table === 'service' && desiredStateChanged(changed.before, changed.after);
    if (isRespecified || changed.after === undefined) this.#until.set(changed.id, Number.NEGATIVE_INFINITY);
  }

  /**
   * If any quarantine has expired, returns the current state of those objects and of all objects in skipped
   * transactions. Transactions on objects that are still quarantined will be skipped again.
   */
  takeExpired(view: View, now: Instant): readonly Changed[] {
    const due = this.#until.takeDue(now);
    if (due.length === 0) return [];
    const affected: Subject[] = [...due.flatMap((id) => this.#quarantined.get(id) ?? []), ...this.#skipped.values()];
    for (const id of due) this.#quarantined.delete(id);
    this.#skipped.clear();
    return affected.flatMap((subject) => {
      const after = view.get(subject.table, subject.id);
      // The objects belong to the table that they were read from.
      return after === undefined ? [] : [{ ...subject, after } as Changed];
    });
  }

  nextDeadline(): Instant | undefined {
    return this.#until.next();
  }

  clear(): void {
    this.#quarantined.clear();
    this.#until.clear();
    this.#skipped.clear();
  }
}

/**
 * Returns the objects that a transaction affects: those that it changes, and the services of the tasks that it creates.
 *
 * Tasks are included only if there are no other objects. Otherwise they are not what made the transaction too large,
 * and it must remain possible to stop them.
 */
function subjectsOf({ changes }: Transaction): readonly Subject[] {
  const subjects = changes.flatMap((change): readonly Subject[] => {
    if (change.kind === 'assign') return change.placements.map(({ taskId }) => ({ table: 'task', id: taskId }));
    if (change.kind === 'remove') return [{ table: change.table, id: change.id }];
    if (change.table === 'task' && change.object.Version.Index === 0)
      return [{ table: 'service', id: change.object.ServiceID }];
    return [{ table: change.table, id: change.object.ID }];
  });
  const others = subjects.filter(({ table }) => table !== 'task');
  return others.length > 0 ? others : subjects;
}
