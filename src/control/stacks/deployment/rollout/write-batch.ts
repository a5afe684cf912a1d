import { assert } from '../../../../base/index.ts';
import type { StoredStack } from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { StagedView } from '../../../runtime/staged-view.ts';
import { allOf, unchanged } from '../../../runtime/writes.ts';
import { putDeployment } from '../revisions/deployments.ts';

/** A batch takes no further write after this many changes. The last write can add about a hundred more. */
const FULL_AT_CHANGES = 40;

/** A batch is also full when its objects have about this many characters as JSON. */
const FULL_AT_CHARACTERS = 200_000;

/**
 * The writes of one step of a deployment. They commit in one transaction with the stack, so the stored progress always
 * says which writes have happened, and a new leader repeats none of them.
 */
export class Batch {
  readonly #staged: StagedView;
  #changes = 0;
  #characters = 0;

  constructor(view: View) {
    this.#staged = new StagedView(view);
  }

  /** The store after the batch. Removals must be decided on it, because several can write to the same network. */
  get view(): View {
    return this.#staged;
  }

  get isEmpty(): boolean {
    return this.#changes === 0;
  }

  get isFull(): boolean {
    return this.#changes >= FULL_AT_CHANGES || this.#characters >= FULL_AT_CHARACTERS;
  }

  add(transaction: Transaction): void {
    assert(this.#staged.add(transaction) !== undefined, 'a write fits in its batch');
    this.#changes += transaction.changes.length;
    this.#characters += JSON.stringify(transaction.changes, withoutBigints).length;
  }

  /** Returns the writes as one transaction. */
  transaction(): Transaction {
    return allOf(this.#staged.transactions());
  }

  /** Returns the transaction that also replaces the stack `before` with `after`, or removes it. */
  commit(before: StoredStack, after: StoredStack | undefined): Transaction {
    const { preconditions, changes } = this.transaction();
    const own: Transaction =
      after === undefined
        ? { preconditions: [unchanged('stack', before)], changes: [{ kind: 'remove', table: 'stack', id: before.ID }] }
        : putDeployment(after);
    return { preconditions: [...own.preconditions, ...preconditions], changes: [...own.changes, ...changes] };
  }
}

function withoutBigints(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}
