/**
 * The in-memory replicated state: tables, indexes, transactions, watches and the snapshot codec. The store is
 * deterministic, so two stores that apply the same entries are equal.
 * - Objects are immutable. Only `Store.apply` sets versions, revisions, templates and store time.
 * - Preconditions are checked in log order, and each transaction sees the effects of the earlier ones.
 * - Listing and starting a watch without an `await` in between misses no change. A watcher that falls behind is
 *   notified.
 */

export { taskAssigner } from './assign.ts';
export {
  type AnyPut,
  type Assign,
  type Change,
  type Changed,
  type Commit,
  type Entry,
  MAX_CHANGES,
  type ObjectChange,
  type Outcome,
  type Precondition,
  sizeOf,
  type TaskPlacement,
  type Transaction,
} from './change.ts';
export {
  decodeEntry,
  encodeEntry,
  encodeTransaction,
  joinEntry,
  MAX_TRANSACTION_BYTES,
  sizeInEntry,
  withStoreTime,
} from './codec/entry.ts';
export { checkEntry } from './codec/entry-check.ts';
export { packedPortCount } from './codec/port-ranges.ts';
export { snapshotSlices } from './codec/snapshot.ts';
export { NO_LEADER_MESSAGE, storeError } from './errors.ts';
export { checkFeatureLevel, requireFeature } from './feature-gate.ts';
export { SecondaryIndexes } from './indexes/secondary-indexes.ts';
export { TaskIndex } from './indexes/task-index.ts';
export { withTaskPatches } from './patch.ts';
export { roleOfStack, serviceCountsFor, servicesFor, stackCountsFor, stacksFor } from './roles.ts';
export { Store } from './store.ts';
export { idOf, type TableName, type Tables, templateKey, type WritableTable } from './tables.ts';
export type { View } from './view.ts';
export { Watch } from './watch.ts';
