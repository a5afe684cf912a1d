import { assert, unreachable } from '../../base/index.ts';
import type { Cluster, IndexName, NodeId, ServiceId, Task, TaskTemplate } from '../../model/index.ts';
import {
  type Assign,
  type AssignedPlace,
  assignedBy,
  type Changed,
  idOf,
  MAX_CHANGES,
  type ObjectChange,
  type Precondition,
  SecondaryIndexes,
  type TableName,
  type Tables,
  TaskIndex,
  type Transaction,
  type View,
} from '../../store/index.ts';

interface Draft {
  readonly preconditions: Map<string, Precondition>;
  readonly changes: Map<string, ObjectChange>;
}

/**
 * Stands for the transactions that place committed tasks. They are not folded with others: whatever builds on a task that one of them
 * places waits for the next act.
 */
const assignments: Draft = { preconditions: new Map(), changes: new Map() };

/** What became of one object here; `undefined` for a removed one. Ids are unique over all tables, so they alone are keys. */
interface Written {
  readonly table: TableName;
  readonly object: Tables[TableName] | undefined;
  draft: Draft;
}

/**
 * The store as it will be once the transactions collected here are applied. A transaction that builds on an object written by an
 * earlier one is folded into that one, so that a task can be created, made pending and placed by one put in one log entry, and no
 * transaction depends on another that may be dropped.
 */
export class StagedView implements View {
  readonly #base: View;
  readonly #drafts: Draft[] = [];
  readonly #assignments: Transaction[] = [];
  readonly #written = new Map<string, Written>();
  /** Those of `#assignments` whose tasks do not stand in `#written` yet: most acts place last, and nobody asks. */
  #unread: Assign[] = [];
  readonly #tables = new Map<TableName, StagedTable<TableName>>();

  constructor(base: View) {
    this.#base = base;
  }

  get index() {
    return this.#base.index;
  }

  get storeTime() {
    return this.#base.storeTime;
  }

  /**
   * Takes a transaction in. Returns what it changes but for committed tasks that are placed, or `undefined` when folding would make a
   * transaction larger than `MAX_CHANGES`, or when it builds on an assignment: then it is to be decided again on the next view.
   */
  add(transaction: Transaction): readonly Changed[] | undefined {
    const [first] = transaction.changes;
    if (first?.kind === 'assign') return this.#addAssign(first, transaction);
    const owners = this.#ownersOf(transaction);
    if (owners.has(assignments)) return undefined;
    const target = this.#merged(owners, transaction);
    if (target === undefined) return undefined;
    for (const precondition of transaction.preconditions) {
      if (this.#writerBehind(precondition) !== undefined) continue;
      target.preconditions.set(preconditionKey(precondition), precondition);
    }
    return objectChanges(transaction).map((change) => this.#write(change, target));
  }

  /** Tasks that were written here are placed by the transaction that writes them, each for itself. */
  #addAssign(assign: Assign, transaction: Transaction): readonly Changed[] | undefined {
    assert(transaction.changes.length === 1, 'an assignment is a transaction of its own');
    const changes: Changed[] = [];
    const places: AssignedPlace[] = [];
    for (const place of assign.places) {
      // Without those that were placed before: nobody places a task twice.
      const written = this.#written.size === 0 ? undefined : this.#written.get(place.taskId);
      if (written === undefined) {
        places.push(place);
        continue;
      }
      // The id is a task's, so what was written is a task.
      const before = written.object as Task | undefined;
      assert(before !== undefined, 'a task that is placed exists', { id: place.taskId });
      const object = assignedBy(assign, 0)(before, place.nodeId);
      changes.push(...(this.add(placing(object, place)) ?? [{ table: 'task', id: place.taskId, after: before }]));
    }
    if (places.length > 0) {
      const change = places.length === assign.places.length ? assign : { ...assign, places };
      this.#assignments.push({ preconditions: transaction.preconditions, changes: [change] });
      this.#unread.push(change);
    }
    return changes;
  }

  /** Everything taken in, ready to propose. */
  transactions(): Transaction[] {
    const folded = this.#drafts
      .filter((draft) => draft.changes.size > 0)
      .map((draft) => ({ preconditions: [...draft.preconditions.values()], changes: [...draft.changes.values()] }));
    return [...folded, ...this.#assignments];
  }

  cluster(): Cluster | undefined {
    const cluster = this.#base.cluster();
    const written = cluster === undefined ? undefined : this.#written.get(cluster.ID);
    // The id is the cluster's, so what was written is one.
    return written === undefined ? cluster : (written.object as Cluster | undefined);
  }

  get<T extends TableName>(table: T, id: string): Tables[T] | undefined {
    const written = this.#writes().get(id);
    // The id is of this table, so the object is of its type.
    return written === undefined ? this.#base.get(table, id) : (written.object as Tables[T] | undefined);
  }

  *list<T extends TableName>(table: T): Iterable<Tables[T]> {
    for (const object of this.#base.list(table)) if (!this.#writes().has(idOf(object))) yield object;
    for (const written of this.#writes().values()) {
      if (written.table === table && written.object !== undefined) yield written.object as Tables[T];
    }
  }

  count(table: TableName): number {
    let count = this.#base.count(table);
    for (const [id, written] of this.#writes()) {
      if (written.table !== table) continue;
      const existed = this.#base.get(table, id) !== undefined;
      count += Number(written.object !== undefined) - Number(existed);
    }
    return count;
  }

  smallestDataPathMtu(): number {
    return this.#base.smallestDataPathMtu();
  }

  byName<T extends TableName>(table: T, name: string): ReadonlyArray<Tables[T]> {
    return [...this.#merge(table, this.#base.byName(table, name), (staged) => staged.indexes.byName(name))];
  }

  find<T extends TableName>(table: T, index: IndexName<T>, key: string): Iterable<Tables[T]> {
    return this.#merge(table, this.#base.find(table, index, key), (staged) => staged.indexes.find(index, key));
  }

  byIdPrefix<T extends TableName>(table: T, prefix: string): ReadonlyArray<Tables[T]> {
    return this.#base.byIdPrefix(table, prefix);
  }

  template(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#base.template(serviceId, specVersion);
  }

  tasksOfService(serviceId: ServiceId): Iterable<Task> {
    return this.#merge('task', this.#base.tasksOfService(serviceId), ({ tasks }) => tasks.ofService(serviceId));
  }

  *slotsOfService(serviceId: ServiceId): Iterable<number> {
    yield* this.#base.slotsOfService(serviceId);
    const staged = [...(this.#indexed('task')?.tasks.slotsOf(serviceId) ?? [])];
    for (const slot of staged) if (isEmpty(this.#base.tasksOfSlot(serviceId, slot))) yield slot;
  }

  tasksOfSlot(serviceId: ServiceId, slot: number): Iterable<Task> {
    return this.#merge('task', this.#base.tasksOfSlot(serviceId, slot), ({ tasks }) => tasks.ofSlot(serviceId, slot));
  }

  tasksOfNode(nodeId: NodeId): Iterable<Task> {
    return this.#merge('task', this.#base.tasksOfNode(nodeId), ({ tasks }) => tasks.ofNode(nodeId));
  }

  /** Yields the committed results of an index query that no staged write replaces, followed by the staged results. */
  *#merge<T extends TableName>(
    table: T,
    committed: Iterable<Tables[T]>,
    query: (staged: StagedTable<T>) => Iterable<string>,
  ): Iterable<Tables[T]> {
    for (const object of committed) if (!this.#writes().has(idOf(object))) yield object;
    const staged = this.#indexed(table);
    if (staged === undefined) return;
    for (const id of query(staged)) {
      const object = staged.rows.get(id);
      // A loop may keep an iterator across steps, and a later loop may have removed the object in the meantime.
      if (object !== undefined) yield object;
    }
  }

  /** The drafts whose objects this transaction writes, or whose outcome it takes for granted. */
  #ownersOf(transaction: Transaction): Set<Draft> {
    const owners = new Set<Draft>();
    for (const change of objectChanges(transaction)) {
      const owner = this.#writes().get(idOfChange(change))?.draft;
      if (owner !== undefined) owners.add(owner);
    }
    for (const precondition of transaction.preconditions) {
      const owner = this.#writerBehind(precondition);
      if (owner !== undefined) owners.add(owner);
    }
    return owners;
  }

  /** The draft whose change this precondition was decided on; `undefined` when the committed object satisfies it as well. */
  #writerBehind(precondition: Precondition): Draft | undefined {
    if (!('id' in precondition)) return undefined;
    const owner = this.#writes().get(precondition.id)?.draft;
    if (owner === undefined || precondition.kind === 'revision' || precondition.kind === 'absent') return owner;
    const committed = this.#base.get(precondition.table, precondition.id);
    if (committed === undefined) return owner;
    if (precondition.kind === 'exists' || precondition.kind === 'unused') return undefined;
    const unchanged = 'Version' in committed && committed.Version.Index === precondition.index;
    return unchanged ? undefined : owner;
  }

  #merged(owners: ReadonlySet<Draft>, transaction: Transaction): Draft | undefined {
    const [first, ...others] = owners;
    if (first === undefined) {
      const draft: Draft = { preconditions: new Map(), changes: new Map() };
      this.#drafts.push(draft);
      return draft;
    }
    let size = first.changes.size;
    for (const other of others) size += other.changes.size;
    for (const change of objectChanges(transaction)) {
      if (!this.#writes().has(idOfChange(change))) size++;
    }
    if (size > MAX_CHANGES) return undefined;
    for (const other of others) this.#join(first, other);
    return first;
  }

  #join(into: Draft, from: Draft): void {
    for (const [key, precondition] of from.preconditions) into.preconditions.set(key, precondition);
    for (const [id, change] of from.changes) into.changes.set(id, change);
    for (const written of this.#writes().values()) if (written.draft === from) written.draft = into;
    this.#drafts.splice(this.#drafts.indexOf(from), 1);
  }

  #writes(): Map<string, Written> {
    if (this.#unread.length > 0) this.#readAssignments();
    return this.#written;
  }

  #readAssignments(): void {
    for (const assign of this.#unread) {
      const assigned = assignedBy(assign, 0);
      for (const { taskId, nodeId, task } of assign.places) {
        const before = task ?? this.#base.get('task', taskId);
        assert(before !== undefined, 'a task that is placed exists', { id: taskId });
        const after = assigned(before, nodeId);
        this.#written.set(taskId, { table: 'task', object: after, draft: assignments });
        this.#stage('task', taskId, after);
      }
    }
    this.#unread = [];
  }

  #stage(table: TableName, id: string, object: Tables[TableName] | undefined): void {
    let staged = this.#tables.get(table);
    if (staged === undefined) {
      staged = new StagedTable(table);
      this.#tables.set(table, staged);
    }
    staged.unindexed.set(id, object);
  }

  /** Returns the staged objects of a table with up-to-date indexes, or undefined if the table was not written. */
  #indexed<T extends TableName>(table: T): StagedTable<T> | undefined {
    this.#writes();
    // `#stage` creates each entry for the table that is its key.
    const staged = this.#tables.get(table) as StagedTable<T> | undefined;
    staged?.updateIndexes();
    return staged;
  }

  #write(change: ObjectChange, draft: Draft): Changed {
    const id = idOfChange(change);
    const before = this.get(change.table, id);
    const after = change.kind === 'put' ? change.object : undefined;
    this.#stage(change.table, id, after);
    const other = this.#writes().get(id);
    assert(other === undefined || other.table === change.table, 'ids are unique over all tables', { id });
    this.#writes().set(id, { table: change.table, object: after, draft });
    if (after === undefined && this.#base.get(change.table, id) === undefined) draft.changes.delete(id);
    else draft.changes.set(id, keepingVersion(draft.changes.get(id), change));
    // Table and objects come from one change, so they fit each other.
    return {
      table: change.table,
      id,
      ...(before === undefined ? {} : { before }),
      ...(after === undefined ? {} : { after }),
    } as Changed;
  }
}

/** The staged objects of one table. Indexing is deferred until the first query, because most passes never query what they wrote. */
class StagedTable<T extends TableName> {
  /** Writes since the last query; undefined marks a removal. */
  readonly unindexed = new Map<string, Tables[T] | undefined>();
  readonly rows = new Map<string, Tables[T]>();
  readonly indexes: SecondaryIndexes<T>;
  /** Stays empty unless this is the task table. */
  readonly tasks = new TaskIndex(this.rows as Map<string, Task>);
  readonly #table: T;

  constructor(table: T) {
    this.#table = table;
    this.indexes = new SecondaryIndexes(table);
  }

  updateIndexes(): void {
    if (this.unindexed.size === 0) return;
    for (const [id, after] of this.unindexed) {
      const before = this.rows.get(id);
      if (after === undefined) this.rows.delete(id);
      else this.rows.set(id, after);
      this.indexes.replace(id, before, after);
      if (this.#table === 'task') this.tasks.replace(before as Task | undefined, after as Task | undefined);
    }
    this.unindexed.clear();
  }
}

function isEmpty(tasks: Iterable<Task>): boolean {
  return tasks[Symbol.iterator]().next().done === true;
}

/** A write on top of one that moves the version, as a roll-back does, moves it too: it builds on the spec that the first accepted. */
function keepingVersion(earlier: ObjectChange | undefined, change: ObjectChange): ObjectChange {
  if (change.kind === 'remove' || earlier?.kind !== 'put' || earlier.newVersion !== true) return change;
  return { ...change, newVersion: true };
}

/** The changes of a transaction that assigns nothing. */
function objectChanges({ changes }: Transaction): readonly ObjectChange[] {
  return changes.map((change) => {
    assert(change.kind !== 'assign', 'an assignment is a transaction of its own');
    return change;
  });
}

/** The transaction that places one task. */
function placing(object: Task, { taskId, nodeId, revision }: AssignedPlace): Transaction {
  return {
    preconditions: [
      { kind: 'revision', table: 'task', id: taskId, revision },
      { kind: 'exists', table: 'node', id: nodeId },
    ],
    changes: [{ kind: 'put', table: 'task', object }],
  };
}

function idOfChange(change: ObjectChange): string {
  return change.kind === 'put' ? idOf(change.object) : change.id;
}

/** Equal for equal preconditions. */
function preconditionKey(precondition: Precondition): string {
  switch (precondition.kind) {
    case 'revision':
      return `revision ${precondition.id} ${precondition.revision}`;
    case 'version':
      return `version ${precondition.id} ${precondition.index}`;
    case 'exists':
    case 'absent':
    case 'unused':
      return `${precondition.kind} ${precondition.id}`;
    case 'nameFree':
      return `name ${precondition.table} ${precondition.exceptId ?? ''} ${precondition.name}`;
    case 'portFree':
      return `port ${precondition.port} ${precondition.mode} ${precondition.exceptId ?? ''}`;
    default:
      return unreachable(precondition);
  }
}
