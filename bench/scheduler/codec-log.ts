import { assert } from '../../src/base/index.ts';
import { MAX_ENTRY_CHANGES } from '../../src/manager/proposer.ts';
import {
  type Commit,
  checkEntry,
  decodeEntry,
  encodeTransaction,
  joinEntry,
  MAX_TRANSACTION_BYTES,
  type Store,
  sizeInEntry,
  type Transaction,
} from '../../src/store/index.ts';

/**
 * An in-memory log that processes transactions as the proposer, entry validation and the state machine do. It batches
 * them into the same entries, and encodes, decodes, validates and applies each entry once.
 */
export class CodecLog {
  readonly store: Store;
  storeTime: number;

  constructor(store: Store) {
    this.store = store;
    this.storeTime = store.storeTime;
  }

  /**
   * Commits transactions in as many entries as needed and calls `onCommit` for each entry. Every transaction must
   * apply.
   */
  commit(transactions: readonly Transaction[], onCommit: (commit: Commit) => void = () => undefined): void {
    let batch: Uint8Array[] = [];
    let changes = 0;
    let bytes = 0;
    for (const transaction of transactions) {
      const encoded = encodeTransaction(transaction);
      const isFull =
        changes + transaction.changes.length > MAX_ENTRY_CHANGES ||
        bytes + sizeInEntry(encoded) > MAX_TRANSACTION_BYTES;
      if (isFull && batch.length > 0) {
        onCommit(this.#append(batch));
        batch = [];
        changes = 0;
        bytes = 0;
      }
      batch.push(encoded);
      changes += transaction.changes.length;
      bytes += sizeInEntry(encoded);
    }
    if (batch.length > 0) onCommit(this.#append(batch));
  }

  #append(transactions: readonly Uint8Array[]): Commit {
    const entry = decodeEntry(joinEntry({ epoch: 1, storeTime: this.storeTime }, transactions));
    checkEntry(entry);
    const { commit, outcomes } = this.store.apply(this.store.index + 1, entry);
    for (const outcome of outcomes)
      assert(outcome.applied, 'transactions apply because there is no concurrent writer', { outcome });
    return commit;
  }
}
