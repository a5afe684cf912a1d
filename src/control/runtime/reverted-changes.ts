import type { TaskId } from '../../model/index.ts';
import { type Changed, idOf, type Transaction, type View } from '../../store/index.ts';

/** Returns the changes that undo a dropped transaction, from the state it would have produced to the actual state. */
export function revertedChanges(transaction: Transaction, view: View): readonly Changed[] {
  return transaction.changes.flatMap((change) => {
    if (change.kind === 'assign') return change.placements.flatMap(({ taskId }) => unassigned(taskId, view));
    const id = change.kind === 'put' ? idOf(change.object) : change.id;
    const after = view.get(change.table, id);
    if (change.kind === 'remove' && after === undefined) return [];
    const before = change.kind === 'put' ? { before: change.object } : {};
    // The table and the objects come from the same change, so their types match.
    return [{ table: change.table, id, ...before, ...(after === undefined ? {} : { after }) } as Changed];
  });
}

/** Reverts an assignment. `before` is omitted, because the scheduler reloads the task anyway. */
function unassigned(taskId: TaskId, view: View): readonly Changed[] {
  const after = view.get('task', taskId);
  return after === undefined ? [] : [{ table: 'task', id: taskId, after }];
}
