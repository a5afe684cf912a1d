import { equalCanonical } from '../../model/index.ts';
import type { AssignedPlace, Changed, TableName, Transaction, View } from '../../store/index.ts';

/** What the loops of a pipeline were told, or hold for granted, and no commit has told since. */
export class Expected {
  readonly #changes = new Map<string, Changed>();
  /** Places of committed tasks, in the order in which their commit tells of them: up to `#next` it has. */
  #places: AssignedPlace[] = [];
  #next = 0;

  get isEmpty(): boolean {
    return this.#changes.size === 0 && this.#next === this.#places.length;
  }

  clear(): void {
    this.#changes.clear();
    this.#places = [];
    this.#next = 0;
  }

  add(changed: Changed): void {
    this.#changes.set(changed.id, changed);
  }

  /** The places that these transactions give, all of one act. */
  addPlaces(transactions: readonly Transaction[]): void {
    this.#places = [];
    this.#next = 0;
    for (const { changes } of transactions)
      for (const change of changes)
        if (change.kind === 'assign') for (const place of change.places) this.#places.push(place);
  }

  /**
   * A commit told of a change; returns whether it gives a task its place. Of places behind one that was not given nobody knows: all of them
   * are taken back, which does no harm.
   */
  note(changed: Changed): boolean {
    const place = this.#places[this.#next];
    const isPlace = place !== undefined && place.taskId === changed.id && isPlaced(place, changed);
    if (isPlace) this.#next++;
    if (this.#changes.size === 0) return isPlace;
    const told = this.#changes.get(changed.id);
    if (told !== undefined && isAsExpected(told, changed)) this.#changes.delete(changed.id);
    return isPlace;
  }

  /** Changes from what was expected, and did not come about, to what is. Nothing is expected afterwards. */
  takeBack(view: View): readonly Changed[] {
    const told = [...this.#changes.values()].map((one) => changedTo(view, one.table, one.id, one.after ?? one.before));
    const placed = this.#places.slice(this.#next).map(({ taskId, task }) => changedTo(view, 'task', taskId, task));
    this.clear();
    return [...told, ...placed];
  }
}

function changedTo(view: View, table: TableName, id: string, before: Changed['before']): Changed {
  const after = view.get(table, id);
  // Both objects are of this table.
  return {
    table,
    id,
    ...(before === undefined ? {} : { before }),
    ...(after === undefined ? {} : { after }),
  } as Changed;
}

/** Whether a commit gave a task its place. One that came with its node shows it by its state alone. */
function isPlaced({ nodeId }: AssignedPlace, { table, after }: Changed): boolean {
  return table === 'task' && after !== undefined && after.NodeID === nodeId && after.Status.State === 'assigned';
}
/**
 * Whether a commit left an object as the loops were told, in what they decide on. Another writer's change that came first shows
 * here, since what was decided then did not come about; one that came after does no harm.
 */
function isAsExpected(told: Changed, is: Changed): boolean {
  if (told.after === undefined || is.after === undefined) return told.after === is.after;
  if (told.table === 'task' && is.table === 'task') {
    const [a, b] = [told.after, is.after];
    return a?.DesiredState === b?.DesiredState && a?.NodeID === b?.NodeID && a?.Status.State === b?.Status.State;
  }
  if (told.table === 'service' && is.table === 'service') {
    const [a, b] = [told.after, is.after];
    const failures = [a, b].map((service) => service?.Internal.Rollout?.Failed.length);
    return (
      a?.UpdateStatus?.State === b?.UpdateStatus?.State &&
      failures[0] === failures[1] &&
      equalCanonical(a?.Endpoint, b?.Endpoint)
    );
  }
  if (told.table === 'network' && is.table === 'network')
    return (told.after?.Allocated === undefined) === (is.after?.Allocated === undefined);
  if (told.table === 'node' && is.table === 'node')
    return equalCanonical(told.after?.Internal.Attachments, is.after?.Internal.Attachments);
  return true;
}
