import { IdMap } from '../base/index.ts';
import type { Node, NodeState, Service, ServiceId, Task, TaskState, TaskTemplate } from '../model/index.ts';
import { nameKey } from '../model/index.ts';
import { DataPaths } from './indexes/data-paths.ts';
import { IdGroups } from './indexes/id-groups.ts';
import { PublishedPorts } from './indexes/published-ports.ts';
import { ServiceUses } from './indexes/service-uses.ts';
import { SharedTexts } from './string-pool.ts';
import { SortedIds } from './indexes/sorted-ids.ts';
import { StateCounts } from './indexes/state-counts.ts';
import { type TableName, type Tables, tableNames } from './tables.ts';
import { TaskIndex } from './indexes/task-index.ts';
import { TemplateReferences } from './indexes/template-references.ts';
import { TemplateUses } from './indexes/template-uses.ts';

export type Rows = { readonly [T in TableName]: IdMap<string, Tables[T]> };

/** The tables with all their indexes; `replace` is the one way to write, and keeps them equal. Knows no rules. */
export class Contents {
  readonly rows: Rows = {
    cluster: new IdMap(),
    node: new IdMap(),
    service: new IdMap(),
    task: new IdMap(),
    template: new IdMap(),
    network: new IdMap(),
    secret: new IdMap(),
    config: new IdMap(),
    volume: new IdMap(),
  };
  readonly tasks = new TaskIndex(this.rows.task);
  readonly uses = new ServiceUses();
  readonly texts = new SharedTexts();
  readonly ports = new PublishedPorts();
  readonly templateUses = new TemplateUses();
  readonly dataPaths = new DataPaths();
  readonly states = { task: new StateCounts<TaskState>(), node: new StateCounts<NodeState>() };
  readonly #ids = forEachTable(() => new SortedIds());
  readonly #names = forEachTable(() => new IdGroups<string>());
  readonly #templates = new TemplateReferences();

  /** Writes an object, or removes it; `before` is what the table holds now. */
  replace<T extends TableName>(
    table: T,
    id: string,
    before: Tables[T] | undefined,
    after: Tables[T] | undefined,
  ): void {
    if (after === undefined) this.rows[table].delete(id);
    else this.rows[table].set(id, after);
    if (table === 'template') {
      this.templateUses.replace(id, before as TaskTemplate | undefined, after as TaskTemplate | undefined);
      this.#templates.replace(before as TaskTemplate | undefined, after as TaskTemplate | undefined);
      return;
    }
    if (before === undefined) this.#ids[table].add(id);
    else if (after === undefined) this.#ids[table].remove(id);
    if (table === 'task') {
      // The table says what its objects are; TypeScript does not follow that through a type parameter.
      this.#replaceTask(before as Task | undefined, after as Task | undefined);
      return;
    }
    const oldName = before && nameOf(table, before);
    const name = after && nameOf(table, after);
    if (oldName !== name) {
      if (oldName) this.#names[table].remove(nameKey(oldName), id);
      if (name) this.#names[table].add(nameKey(name), id);
    }
    if (table === 'service') this.#replaceService(before as Service | undefined, after as Service | undefined);
    if (table === 'node') this.#replaceNode(before as Node | undefined, after as Node | undefined);
  }

  byName(table: TableName, name: string): Iterable<string> {
    return this.#names[table].of(nameKey(name));
  }

  byIdPrefix(table: TableName, prefix: string): readonly string[] {
    return this.#ids[table].withPrefix(prefix);
  }

  template(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#templates.of(serviceId, specVersion);
  }

  /** Keys of templates that nothing names any more. */
  takeUnnamed(): readonly string[] {
    return this.#templates.takeUnnamed();
  }

  #replaceTask(before: Task | undefined, after: Task | undefined): void {
    this.tasks.replace(before, after);
    this.states.task.replace(before?.Status.State, after?.Status.State);
    if (before?.ServiceID === after?.ServiceID && before?.Internal.SpecVersion === after?.Internal.SpecVersion) return;
    if (after !== undefined) this.#name(after.ServiceID, after.Internal.SpecVersion);
    if (before !== undefined) this.#unname(before.ServiceID, before.Internal.SpecVersion);
  }

  #replaceNode(before: Node | undefined, after: Node | undefined): void {
    this.states.node.replace(before?.Status.State, after?.Status.State);
    this.dataPaths.replace(before, after);
  }

  #replaceService(before: Service | undefined, after: Service | undefined): void {
    this.uses.replace(before, after);
    this.ports.replace(before, after);
    if (after !== undefined) {
      this.#name(after.ID, after.Internal.SpecVersion);
      this.#name(after.ID, after.Internal.PreviousSpecVersion);
    }
    if (before !== undefined) {
      this.#unname(before.ID, before.Internal.SpecVersion);
      this.#unname(before.ID, before.Internal.PreviousSpecVersion);
    }
  }

  #name(serviceId: ServiceId, specVersion: number | undefined): void {
    if (specVersion !== undefined) this.#templates.name(serviceId, specVersion);
  }

  #unname(serviceId: ServiceId, specVersion: number | undefined): void {
    if (specVersion !== undefined) this.#templates.unname(serviceId, specVersion);
  }
}

function forEachTable<V>(make: () => V): Readonly<Record<TableName, V>> {
  // Every table has its entry, since all names are listed.
  return Object.fromEntries(tableNames.map((table) => [table, make()])) as Record<TableName, V>;
}

/** By what an object is found besides its id. */
export function nameOf(table: TableName, object: Tables[TableName]): string | undefined {
  if (table === 'node') return 'Description' in object ? object.Description?.Hostname : undefined;
  if (table === 'volume') return 'Name' in object ? object.Name : undefined;
  return 'Spec' in object && 'Name' in object.Spec ? object.Spec.Name : undefined;
}
