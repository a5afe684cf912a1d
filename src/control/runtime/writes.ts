import type { InternalMeta } from '../../model/index.ts';
import type { Change, Precondition, Tables, Transaction, WritableTable } from '../../store/index.ts';

type Stored<T extends WritableTable> = Tables[T] & { readonly ID: string; readonly Internal: InternalMeta };

/** Returns a precondition that the object has not been written since it was read. */
export function unchanged<T extends WritableTable>(table: T, object: Stored<T>): Precondition {
  return { kind: 'revision', table, id: object.ID, revision: object.Internal.Revision };
}

/** Returns a transaction that writes a modified copy of an object, unless the object was written since it was read. */
export function putIfUnchanged<T extends WritableTable>(table: T, object: Stored<T>): Transaction {
  // The cast is safe, because the signature ties the object to its table.
  const change = { kind: 'put', table, object } as unknown as Change;
  return { preconditions: [unchanged<T>(table, object)], changes: [change] };
}

/** Joins transactions that write different objects. */
export function allOf(parts: readonly Transaction[]): Transaction {
  return {
    preconditions: parts.flatMap(({ preconditions }) => preconditions),
    changes: parts.flatMap(({ changes }) => changes),
  };
}
