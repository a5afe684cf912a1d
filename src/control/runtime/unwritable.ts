import type { Instant } from '../../base/index.ts';
import type { Changed, TableName, Transaction, View } from '../../store/index.ts';
import { Deadlines } from './deadlines.ts';
import { takenBack } from './reverted-changes.ts';
import { wishChanged } from '../tasks/index.ts';

interface Subject {
  readonly table: TableName;
  readonly id: string;
  /** What it would have been. */
  readonly before?: Changed['before'];
}

/**
 * Objects about which something was decided that no log entry can hold. What is decided about them again is left out for a while, since it
 * would be refused again, and with it whoever shares its act would wait. Afterwards all that it was about is news.
 */
export class Unwritable {
  readonly #resting = new Map<string, Subject>();
  readonly #until = new Deadlines<string>();
  /** What those who decided what was left out have to hear, by object. */
  readonly #leftOut = new Map<string, Changed>();

  /** The objects of a refused transaction rest; returns their ids. */
  rest(transaction: Transaction, until: Instant): readonly string[] {
    const subjects = subjectsOf(transaction);
    for (const subject of subjects) {
      this.#resting.set(subject.id, subject);
      this.#until.set(subject.id, until);
    }
    return subjects.map(({ id }) => id);
  }

  has(id: string): boolean {
    return this.#resting.has(id);
  }

  /** Whether a transaction is about an object that rests, and comes to nothing for it. */
  leavesOut(transaction: Transaction, view: View): boolean {
    if (this.#resting.size === 0 || !subjectsOf(transaction).some(({ id }) => this.#resting.has(id))) return false;
    for (const changed of takenBack(transaction, view)) {
      // For a task that it would have created there is its service, or what it was to replace.
      if (changed.after !== undefined) this.#leftOut.set(changed.id, changed);
    }
    return true;
  }

  /** An object that is gone, or wanted otherwise, may be written about at once. */
  note(changed: Changed): void {
    if (!this.#resting.has(changed.id)) return;
    const isOther = changed.table === 'service' && wishChanged(changed.before, changed.after);
    if (isOther || changed.after === undefined) this.#until.set(changed.id, Number.NEGATIVE_INFINITY);
  }

  /** When some have rested long enough: those and all that was left out, as they are now. What is about others that rest is left out again. */
  takeRested(view: View, now: Instant): readonly Changed[] {
    const due = this.#until.takeDue(now);
    if (due.length === 0) return [];
    const news: Subject[] = [...due.flatMap((id) => this.#resting.get(id) ?? []), ...this.#leftOut.values()];
    for (const id of due) this.#resting.delete(id);
    this.#leftOut.clear();
    return news.flatMap((told) => {
      const after = view.get(told.table, told.id);
      // The objects are of the table that they were read from.
      return after === undefined ? [] : [{ ...told, after } as Changed];
    });
  }

  nextDeadline(): Instant | undefined {
    return this.#until.next();
  }

  clear(): void {
    this.#resting.clear();
    this.#until.clear();
    this.#leftOut.clear();
  }
}

/**
 * What a transaction is about: the objects that it changes, and the services of the tasks that it creates. Tasks count only where they are all
 * there is: beside others they are not what is too large, and may be stopped all the same.
 */
function subjectsOf({ changes }: Transaction): readonly Subject[] {
  const subjects = changes.flatMap((change): readonly Subject[] => {
    if (change.kind === 'assign') return change.places.map(({ taskId }) => ({ table: 'task', id: taskId }));
    if (change.kind === 'remove') return [{ table: change.table, id: change.id }];
    if (change.table === 'task' && change.object.Version.Index === 0)
      return [{ table: 'service', id: change.object.ServiceID }];
    return [{ table: change.table, id: change.object.ID }];
  });
  const others = subjects.filter(({ table }) => table !== 'task');
  return others.length > 0 ? others : subjects;
}
