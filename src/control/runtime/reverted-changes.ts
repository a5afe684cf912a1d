import type { TaskId } from '../../model/index.ts';
import { type Changed, idOf, type Transaction, type View } from '../../store/index.ts';

/** What loops are told when a transaction came to nothing: from what it would have made to what is there. */
export function takenBack(transaction: Transaction, view: View): readonly Changed[] {
  return transaction.changes.flatMap((change) => {
    if (change.kind === 'assign') return change.places.flatMap(({ taskId }) => unassigned(taskId, view));
    const id = change.kind === 'put' ? idOf(change.object) : change.id;
    const after = view.get(change.table, id);
    if (change.kind === 'remove' && after === undefined) return [];
    const before = change.kind === 'put' ? { before: change.object } : {};
    // Table and objects come from one change, so they fit each other.
    return [{ table: change.table, id, ...before, ...(after === undefined ? {} : { after }) } as Changed];
  });
}

/** A task that was to be placed. What it would have been is not told: who placed it looks at it again in any case. */
function unassigned(taskId: TaskId, view: View): readonly Changed[] {
  const after = view.get('task', taskId);
  return after === undefined ? [] : [{ table: 'task', id: taskId, after }];
}
