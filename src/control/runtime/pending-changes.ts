import { equalCanonical } from '../../model/index.ts';
import type { Changed, TableName, TaskPlacement, Transaction, View } from '../../store/index.ts';

/** The staged changes that the loops of a pipeline have seen or assume, and that no commit has confirmed yet. */
export class PendingChanges {
  readonly #changes = new Map<string, Changed>();
  /** Assignments of already committed tasks, in commit order. Those before `#next` are confirmed. */
  #assignments: TaskPlacement[] = [];
  #next = 0;

  get isEmpty(): boolean {
    return this.#changes.size === 0 && this.#next === this.#assignments.length;
  }

  clear(): void {
    this.#changes.clear();
    this.#assignments = [];
    this.#next = 0;
  }

  add(changed: Changed): void {
    this.#changes.set(changed.id, changed);
  }

  /** Records the task assignments in the transactions of one pass. */
  addAssignments(transactions: readonly Transaction[]): void {
    this.#assignments = [];
    this.#next = 0;
    for (const { changes } of transactions)
      for (const change of changes)
        if (change.kind === 'assign') for (const assignment of change.placements) this.#assignments.push(assignment);
  }

  /**
   * Records a committed change and returns whether it confirms the next expected assignment. If one assignment is
   * dropped, all later ones stay unconfirmed and are reverted, which is harmless.
   */
  confirm(changed: Changed): boolean {
    const assignment = this.#assignments[this.#next];
    const isAssignment =
      assignment !== undefined && assignment.taskId === changed.id && confirmsAssignment(assignment, changed);
    if (isAssignment) this.#next++;
    if (this.#changes.size === 0) return isAssignment;
    const staged = this.#changes.get(changed.id);
    if (staged !== undefined && matchesStaged(staged, changed)) this.#changes.delete(changed.id);
    return isAssignment;
  }

  /** Returns changes from the unconfirmed state to the actual state, and clears all pending changes. */
  revert(view: View): readonly Changed[] {
    const staged = [...this.#changes.values()].map((change) =>
      changedTo(view, change.table, change.id, change.after ?? change.before),
    );
    const assigned = this.#assignments
      .slice(this.#next)
      .map(({ taskId, task }) => changedTo(view, 'task', taskId, task));
    this.clear();
    return [...staged, ...assigned];
  }
}

function changedTo(view: View, table: TableName, id: string, before: Changed['before']): Changed {
  const after = view.get(table, id);
  // Both objects belong to this table.
  return { table, id, ...(before && { before }), ...(after && { after }) } as Changed;
}

/** Returns whether a committed change assigned the task. For a preassigned task, only the state shows this. */
function confirmsAssignment({ nodeId }: TaskPlacement, { table, after }: Changed): boolean {
  return table === 'task' && after !== undefined && after.NodeID === nodeId && after.Status.State === 'assigned';
}
/**
 * Returns whether a commit matches the staged change in the fields that loops depend on.
 *
 * A conflicting write that committed first causes a mismatch, because the staged change was then dropped. A write that
 * committed afterward is harmless.
 */
function matchesStaged(staged: Changed, actual: Changed): boolean {
  if (staged.after === undefined || actual.after === undefined) return staged.after === actual.after;
  if (staged.table === 'task' && actual.table === 'task') {
    const [a, b] = [staged.after, actual.after];
    return a?.DesiredState === b?.DesiredState && a?.NodeID === b?.NodeID && a?.Status.State === b?.Status.State;
  }
  if (staged.table === 'service' && actual.table === 'service') {
    const [a, b] = [staged.after, actual.after];
    const failures = [a, b].map((service) => service?.Internal.Rollout?.Failed.length);
    return (
      a?.UpdateStatus?.State === b?.UpdateStatus?.State &&
      failures[0] === failures[1] &&
      equalCanonical(a?.Endpoint, b?.Endpoint)
    );
  }
  if (staged.table === 'network' && actual.table === 'network')
    return (staged.after?.Allocated === undefined) === (actual.after?.Allocated === undefined);
  if (staged.table === 'node' && actual.table === 'node')
    return equalCanonical(staged.after?.Internal.Attachments, actual.after?.Internal.Attachments);
  return true;
}
