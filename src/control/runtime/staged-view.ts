import { assert, unreachable } from '../../base/index.ts';
import {
  type Cluster,
  clockOffsetMs,
  type IndexName,
  type NetworkId,
  type NodeId,
  type ServiceId,
  type Task,
  type TaskTemplate,
} from '../../model/index.ts';
import {
  type Assign,
  type Changed,
  idOf,
  MAX_CHANGES,
  type ObjectChange,
  type Precondition,
  SecondaryIndexes,
  type TableName,
  type Tables,
  TaskIndex,
  type TaskPlacement,
  type Transaction,
  taskAssigner,
  type View,
} from '../../store/index.ts';

interface Draft {
  readonly preconditions: Map<string, Precondition>;
  readonly changes: Map<string, ObjectChange>;
}

/**
 * A sentinel draft for the transactions that assign already committed tasks. They are never merged with others, so a
 * change that depends on such a task waits for the next pass.
 */
const assignments: Draft = { preconditions: new Map(), changes: new Map() };

/** The staged state of one object, which is undefined after a removal. IDs are unique across tables. */
interface Written {
  readonly table: TableName;
  readonly object: Tables[TableName] | undefined;
  draft: Draft;
}

/**
 * A view of the store as it will be after the collected transactions are applied.
 *
 * A transaction that depends on an object written by an earlier one is merged into it. A task can thus be created,
 * allocated and assigned with one put in one Raft entry, and no transaction depends on another that may be dropped.
 */
export class StagedView implements View {
  readonly #base: View;
  readonly #drafts: Draft[] = [];
  readonly #assignments: Transaction[] = [];
  readonly #written = new Map<string, Written>();
  /** Assignments not yet in `#written`. They are applied lazily, because usually nothing reads after the scheduler. */
  #unapplied: Assign[] = [];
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
   * Stages a transaction and returns its changes, excluding assignments of already committed tasks.
   *
   * Returns `undefined` if merging would exceed `MAX_CHANGES` or the transaction depends on an assignment. It must then
   * be decided again in the next pass.
   */
  add(transaction: Transaction): readonly Changed[] | undefined {
    const [first] = transaction.changes;
    if (first?.kind === 'assign') return this.#addAssign(first, transaction);
    const owners = this.#ownersOf(transaction);
    if (owners.has(assignments)) return undefined;
    const target = this.#mergeDrafts(owners, transaction);
    if (target === undefined) return undefined;
    for (const precondition of transaction.preconditions) {
      if (this.#draftRequiredBy(precondition) !== undefined) continue;
      target.preconditions.set(preconditionKey(precondition), precondition);
    }
    return objectChanges(transaction).map((change) => this.#write(change, target));
  }

  /** Stages an assignment. If the task is already staged, the assignment joins the transaction that writes it. */
  #addAssign(assign: Assign, transaction: Transaction): readonly Changed[] | undefined {
    assert(transaction.changes.length === 1, 'an assignment must be the only change in its transaction');
    const changes: Changed[] = [];
    const placements: TaskPlacement[] = [];
    for (const assignment of assign.placements) {
      // Earlier assignments need not be applied first, because a task is never assigned twice.
      const written = this.#written.size === 0 ? undefined : this.#written.get(assignment.taskId);
      if (written === undefined) {
        placements.push(assignment);
        continue;
      }
      // The ID is a task ID, so the staged object is a task.
      const before = written.object as Task | undefined;
      assert(before !== undefined, 'an assigned task must exist', { id: assignment.taskId });
      const object = taskAssigner(assign, 0, clockOffsetMs(this.#base))(before, assignment.nodeId);
      changes.push(
        ...(this.add(assignTransaction(object, assignment)) ?? [
          { table: 'task', id: assignment.taskId, after: before },
        ]),
      );
    }
    if (placements.length > 0) {
      const change = placements.length === assign.placements.length ? assign : { ...assign, placements };
      this.#assignments.push({ preconditions: transaction.preconditions, changes: [change] });
      this.#unapplied.push(change);
    }
    return changes;
  }

  /** Returns all staged transactions, ready to propose. */
  transactions(): Transaction[] {
    const merged = this.#drafts
      .filter((draft) => draft.changes.size > 0)
      .map((draft) => ({ preconditions: [...draft.preconditions.values()], changes: [...draft.changes.values()] }));
    return [...merged, ...this.#assignments];
  }

  cluster(): Cluster | undefined {
    const cluster = this.#base.cluster();
    const written = cluster === undefined ? undefined : this.#written.get(cluster.ID);
    // The ID is the cluster's, so the staged object is a cluster.
    return written === undefined ? cluster : (written.object as Cluster | undefined);
  }

  get<T extends TableName>(table: T, id: string): Tables[T] | undefined {
    const written = this.#writes().get(id);
    // The ID belongs to this table, so the object has its type.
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

  liveNodeCount(): number {
    return this.#base.liveNodeCount();
  }

  smallestDataPathMtu(): number {
    return this.#base.smallestDataPathMtu();
  }

  buildOrigins(): Iterable<NodeId> {
    return this.#base.buildOrigins();
  }

  taskTotals(serviceId: ServiceId) {
    return this.#base.taskTotals(serviceId);
  }

  addressOwners(networkId: NetworkId) {
    return this.#base.addressOwners(networkId);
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

  /** Returns the drafts that write an object that this transaction writes or depends on. */
  #ownersOf(transaction: Transaction): Set<Draft> {
    const owners = new Set<Draft>();
    for (const change of objectChanges(transaction)) {
      const owner = this.#writes().get(idOfChange(change))?.draft;
      if (owner !== undefined) owners.add(owner);
    }
    for (const precondition of transaction.preconditions) {
      const owner = this.#draftRequiredBy(precondition);
      if (owner !== undefined) owners.add(owner);
    }
    return owners;
  }

  /** Returns the draft that a precondition depends on, or `undefined` if the committed object also satisfies it. */
  #draftRequiredBy(precondition: Precondition): Draft | undefined {
    if (!('id' in precondition)) return undefined;
    const owner = this.#writes().get(precondition.id)?.draft;
    if (owner === undefined || precondition.kind === 'revision' || precondition.kind === 'absent') return owner;
    const committed = this.#base.get(precondition.table, precondition.id);
    if (committed === undefined) return owner;
    if (precondition.kind === 'exists' || precondition.kind === 'unused') return undefined;
    const unchanged = 'Version' in committed && committed.Version.Index === precondition.index;
    return unchanged ? undefined : owner;
  }

  #mergeDrafts(owners: ReadonlySet<Draft>, transaction: Transaction): Draft | undefined {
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
    if (this.#unapplied.length > 0) this.#applyAssignments();
    return this.#written;
  }

  #applyAssignments(): void {
    for (const assign of this.#unapplied) {
      const assigned = taskAssigner(assign, 0, clockOffsetMs(this.#base));
      for (const { taskId, nodeId, task } of assign.placements) {
        const before = task ?? this.#base.get('task', taskId);
        assert(before !== undefined, 'an assigned task must exist', { id: taskId });
        const after = assigned(before, nodeId);
        this.#written.set(taskId, { table: 'task', object: after, draft: assignments });
        this.#stage('task', taskId, after);
      }
    }
    this.#unapplied = [];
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
    assert(other === undefined || other.table === change.table, 'IDs must be unique across tables', { id });
    this.#writes().set(id, { table: change.table, object: after, draft });
    if (after === undefined && this.#base.get(change.table, id) === undefined) draft.changes.delete(id);
    else draft.changes.set(id, preserveNewVersion(draft.changes.get(id), change));
    // The table and the objects come from the same change, so their types match.
    return { table: change.table, id, ...(before && { before }), ...(after && { after }) } as Changed;
  }
}

/** The staged objects of one table. They are indexed lazily, because most passes never query what they wrote. */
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

/** Keeps the `newVersion` flag of an earlier write, such as a rollback, whose spec the later write includes. */
function preserveNewVersion(earlier: ObjectChange | undefined, change: ObjectChange): ObjectChange {
  if (change.kind === 'remove' || earlier?.kind !== 'put' || earlier.newVersion !== true) return change;
  return { ...change, newVersion: true };
}

/** Returns the changes of a transaction that contains no assignment. */
function objectChanges({ changes }: Transaction): readonly ObjectChange[] {
  return changes.map((change) => {
    assert(change.kind !== 'assign', 'an assignment must be the only change in its transaction');
    return change;
  });
}

/** Returns the transaction that assigns one task. */
function assignTransaction(object: Task, { taskId, nodeId, revision }: TaskPlacement): Transaction {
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

/** Returns a key for deduplicating preconditions. */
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
    case 'hostFree':
      return `host ${precondition.host}${precondition.path} ${precondition.stack} ${precondition.exceptId ?? ''}`;
    case 'locksFree':
      return `locks ${precondition.locks}`;
    case 'networkFree':
      return `network ${precondition.subnets} ${precondition.vxlanIds} ${precondition.isIngress}`;
    default:
      return unreachable(precondition);
  }
}
