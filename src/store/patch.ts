import type { Task } from '../model/index.ts';
import {
  type LoggedChange,
  type LoggedTransaction,
  type Precondition,
  type Put,
  patchableFields,
  type TaskPatch,
  type Transaction,
} from './change.ts';
import type { View } from './view.ts';

const patchable: ReadonlySet<string> = new Set(patchableFields);

/**
 * Returns a transaction with the same effect that takes less space in the Raft log. A put of a task and the precondition on
 * that task's revision become one `TaskPatch`.
 *
 * A revision is the index of a committed entry, so it identifies the same task on every manager. The patch therefore
 * yields the task of the put wherever the precondition holds, even if `view` lags behind the leader. A put stays a put if
 * `view` does not have the task at that revision.
 *
 * @param view The committed state.
 */
export function withTaskPatches(view: View, transaction: Transaction): LoggedTransaction {
  const revisions = new Map<string, Extract<Precondition, { kind: 'revision' }>>();
  for (const precondition of transaction.preconditions)
    if (precondition.kind === 'revision' && precondition.table === 'task') revisions.set(precondition.id, precondition);
  if (revisions.size === 0) return transaction;

  const implied = new Set<Precondition>();
  const changes = transaction.changes.map((change): LoggedChange => {
    if (change.kind !== 'put' || change.table !== 'task' || change.newVersion) return change;
    const precondition = revisions.get(change.object.ID);
    const before = view.get('task', change.object.ID);
    if (precondition === undefined || before?.Internal.Revision !== precondition.revision) return change;
    const fields = changedFields(before, change.object);
    if (fields === undefined) return change;
    implied.add(precondition);
    return { kind: 'patch', table: 'task', id: before.ID, revision: precondition.revision, fields };
  });
  return { preconditions: transaction.preconditions.filter((precondition) => !implied.has(precondition)), changes };
}

/** Returns the put that a patch stands for. `before` is the task at the patch's revision. */
export function expandPatch({ fields }: TaskPatch, before: Task): Put<'task'> {
  return { kind: 'put', table: 'task', object: { ...before, ...fields } };
}

/**
 * Returns the fields that differ, or `undefined` if a patch cannot express the difference. Writers copy a task with a spread,
 * so comparing by identity is enough. An equal copy of a field only costs space.
 */
function changedFields(before: Task, after: Task): TaskPatch['fields'] | undefined {
  // The casts are safe because the keys are those of a task.
  for (const name in before) if (after[name as keyof Task] === undefined) return undefined;
  const fields: Record<string, unknown> = {};
  for (const name in after) {
    const value = after[name as keyof Task];
    if (value === before[name as keyof Task]) continue;
    if (!patchable.has(name)) return undefined;
    fields[name] = value;
  }
  // Only a put compresses long lists of ports.
  if (after.Status !== before.Status && after.Status.PortStatus?.Ports?.length) return undefined;
  return fields;
}
