import { IdMap } from '../base/index.ts';
import {
  DEFAULT_DATA_PATH_MTU,
  type Node,
  type NodeState,
  type Service,
  type ServiceId,
  type Task,
  type TaskState,
  type TaskTemplate,
} from '../model/index.ts';
import { NetworkOwners } from './indexes/network-owners.ts';
import { SecondaryIndexes } from './indexes/secondary-indexes.ts';
import { ServiceTotals } from './indexes/service-totals.ts';
import { SortedIds } from './indexes/sorted-ids.ts';
import { TaskIndex } from './indexes/task-index.ts';
import { TemplateReferences } from './indexes/template-references.ts';
import { StringInterner } from './strings.ts';
import { perTable, type TableName, type Tables } from './tables.ts';

export type Rows = { readonly [T in TableName]: IdMap<string, Tables[T]> };

/** The tables and their indexes. All writes go through `replace`, which keeps the two consistent. */
export class Contents {
  readonly rows: Rows = perTable(() => new IdMap());
  readonly indexes: { readonly [T in TableName]: SecondaryIndexes<T> } = perTable(
    (table) => new SecondaryIndexes(table),
  );
  readonly tasks = new TaskIndex(this.rows.task);
  readonly strings = new StringInterner();
  readonly states = { task: new Counts<TaskState>(), node: new Counts<NodeState>() };
  /** The number of nodes for each data path MTU. */
  readonly mtus = new Counts<number>();
  readonly serviceTotals = new ServiceTotals(({ NodeID }) => isLiveNode(this.rows.node.get(NodeID ?? '')));
  readonly networkOwners = new NetworkOwners();
  readonly #ids: Readonly<Record<TableName, SortedIds>> = perTable(() => new SortedIds());
  readonly #templates = new TemplateReferences();

  /** Writes or removes an object. `before` is the object that the table holds now. */
  replace<T extends TableName>(
    table: T,
    id: string,
    before: Tables[T] | undefined,
    after: Tables[T] | undefined,
  ): void {
    if (after === undefined) this.rows[table].delete(id);
    else this.rows[table].set(id, after);
    this.indexes[table].replace(id, before, after);
    // The casts are needed because TypeScript does not narrow `Tables[T]` when `table` is compared.
    if (table === 'template') {
      this.#templates.replace(before as TaskTemplate | undefined, after as TaskTemplate | undefined);
      return;
    }
    if (before === undefined) this.#ids[table].add(id);
    else if (after === undefined) this.#ids[table].remove(id);
    if (table === 'task') this.#replaceTask(before as Task | undefined, after as Task | undefined);
    else if (table === 'service') this.#replaceService(before as Service | undefined, after as Service | undefined);
    else if (table === 'node') this.#replaceNode(before as Node | undefined, after as Node | undefined);
  }

  byIdPrefix(table: TableName, prefix: string): readonly string[] {
    return this.#ids[table].withPrefix(prefix);
  }

  template(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#templates.get(serviceId, specVersion);
  }

  /** Returns and forgets the keys of templates that are no longer referenced. */
  takeUnreferenced(): readonly string[] {
    return this.#templates.drainUnreferenced();
  }

  #replaceTask(before: Task | undefined, after: Task | undefined): void {
    this.tasks.replace(before, after);
    this.serviceTotals.replace(before, after);
    this.networkOwners.replaceTask(before, after);
    this.states.task.replace(before?.Status.State, after?.Status.State);
    if (before?.ServiceID === after?.ServiceID && before?.Internal.SpecVersion === after?.Internal.SpecVersion) return;
    if (after !== undefined) this.#retainTemplate(after.ServiceID, after.Internal.SpecVersion);
    if (before !== undefined) this.#releaseTemplate(before.ServiceID, before.Internal.SpecVersion);
  }

  #replaceNode(before: Node | undefined, after: Node | undefined): void {
    this.states.node.replace(before?.Status.State, after?.Status.State);
    this.mtus.replace(before && mtuOf(before), after && mtuOf(after));
    this.networkOwners.replaceNode(before, after);
    const node = after ?? before;
    if (node === undefined || isLiveNode(before) === isLiveNode(after)) return;
    const tasks = [...this.tasks.ofNode(node.ID)].flatMap((id) => this.rows.task.get(id) ?? []);
    this.serviceTotals.onNodeChange(tasks, isLiveNode(after));
  }

  #replaceService(before: Service | undefined, after: Service | undefined): void {
    this.networkOwners.replaceService(before, after);
    if (after !== undefined) {
      this.#retainTemplate(after.ID, after.Internal.SpecVersion);
      this.#retainTemplate(after.ID, after.Internal.PreviousSpecVersion);
    }
    if (before !== undefined) {
      this.#releaseTemplate(before.ID, before.Internal.SpecVersion);
      this.#releaseTemplate(before.ID, before.Internal.PreviousSpecVersion);
    }
  }

  #retainTemplate(serviceId: ServiceId, specVersion: number | undefined): void {
    if (specVersion !== undefined) this.#templates.addReference(serviceId, specVersion);
  }

  #releaseTemplate(serviceId: ServiceId, specVersion: number | undefined): void {
    if (specVersion !== undefined) this.#templates.removeReference(serviceId, specVersion);
  }
}

function isLiveNode(node: Node | undefined): boolean {
  return node !== undefined && node.Status.State !== 'down';
}

function mtuOf({ Description }: Node): number {
  return Description?.Internal?.DataPath?.MTU ?? DEFAULT_DATA_PATH_MTU;
}

/** Counts the objects of a table by the value of one field. */
class Counts<K> {
  /** A value that no object has is either missing or has the count 0. */
  readonly all = new Map<K, number>();

  replace(before: K | undefined, after: K | undefined): void {
    if (before === after) return;
    if (before !== undefined) this.all.set(before, (this.all.get(before) ?? 0) - 1);
    if (after !== undefined) this.all.set(after, (this.all.get(after) ?? 0) + 1);
  }
}
