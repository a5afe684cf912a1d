import { HEAP_FULL_PERCENT, type NodeId, nameOf } from '../model/index.ts';
import { type Change, storeError, type Transaction, type View } from '../store/index.ts';

/**
 * Rejects a transaction that adds a config or a secret while any manager's heap is nearly full.
 *
 * Every manager holds the same state, so managers of the same size would all exit at their limit. None of them could start
 * again, and nothing could be removed. Other changes stay possible, because the user needs them to free memory.
 *
 * @param heapPercents Returns the share of each manager's heap limit that is in use.
 * @throws `manager-memory-full`
 */
export function checkHeapCapacity(
  view: View,
  { changes }: Transaction,
  heapPercents: () => ReadonlyMap<NodeId, number>,
): void {
  if (!changes.some((change) => addsPayload(view, change))) return;
  for (const [id, percent] of heapPercents()) {
    const manager = view.get('node', id);
    if (manager !== undefined && percent >= HEAP_FULL_PERCENT)
      throw storeError('manager-memory-full', { manager: nameOf('node', manager), percent });
  }
}

function addsPayload(view: View, change: Change): boolean {
  if (change.kind !== 'put' || (change.table !== 'config' && change.table !== 'secret')) return false;
  return view.get(change.table, change.object.ID) === undefined;
}
