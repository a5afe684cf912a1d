import { assert, type Cancel, type Instant } from '../base/index.ts';
import {
  type Cluster,
  clockOffsetMs,
  DEFAULT_DATA_PATH_MTU,
  type IndexName,
  kindNames,
  type NetworkId,
  type NodeId,
  type NodeState,
  type Service,
  type ServiceId,
  type Task,
  type TaskState,
  type TaskTemplate,
} from '../model/index.ts';
import { taskAssigner } from './assign.ts';
import type {
  Assign,
  Change,
  Changed,
  Commit,
  Entry,
  LoggedChange,
  LoggedTransaction,
  ObjectChange,
  Outcome,
  Put,
} from './change.ts';
import { type CapturedState, captureState, readSnapshot } from './codec/snapshot.ts';
import { Contents } from './contents.ts';
import type { AddressOwners } from './indexes/network-owners.ts';
import type { TaskTotals } from './indexes/service-totals.ts';
import { expandPatch } from './patch.ts';
import { type AssignTargets, findFailedPrecondition } from './preconditions.ts';
import { applyStamp, compactTask, createStamp, type Stamp, withChosenTemplate, withSpecVersions } from './stamp.ts';
import { idOf, type TableName, type Tables, templateKey } from './tables.ts';
import { listedTemplates, resolvedTemplates } from './templates.ts';
import type { View } from './view.ts';
import { Watch, type WatchOptions } from './watch.ts';

export interface Applied {
  readonly commit: Commit;
  /** One outcome for each transaction of the entry, in order. */
  readonly outcomes: readonly Outcome[];
}

export interface StateTotals {
  readonly task: ReadonlyMap<TaskState, number>;
  readonly node: ReadonlyMap<NodeState, number>;
}

/** The number of objects that copying and undoing handle between two yields. */
const OBJECTS_PER_STEP = 256;

/** The replicated state. As a `View`, it reflects the last applied entry. */
export class Store implements View {
  #contents = new Contents();
  #index = 0;
  #storeTime: Instant = 0;
  readonly #listeners = new Set<(commit: Commit) => void>();
  readonly #watches = new Set<Watch>();

  /**
   * Copies a state into a private store, to try out changes. The stores share their objects, which are immutable. It
   * reads `view` only before the first yield, and then yields after every few milliseconds of work.
   */
  static *copyOf(view: View): Generator<undefined, Store> {
    const copy = new Store();
    copy.#index = view.index;
    copy.#storeTime = view.storeTime;
    // As in a snapshot, services and nodes precede their tasks.
    const tables = kindNames.map((table) => ({ table, objects: [...view.list(table)] }));
    let copied = 0;
    for (const { table, objects } of tables)
      for (const object of objects) {
        copy.#contents.replace(table, idOf(object), undefined, object);
        if (++copied % OBJECTS_PER_STEP === 0) yield;
      }
    return copy;
  }

  /**
   * Takes back the most recent changes of a private copy, given in the order in which they were applied. Watchers are
   * not notified, and the index and the time do not go back.
   */
  *undo(changes: readonly Changed[]): Generator<undefined> {
    for (const [undone, { table, id, before, after }] of changes.toReversed().entries()) {
      this.#contents.replace(table, id, after, before);
      if ((undone + 1) % OBJECTS_PER_STEP === 0) yield;
    }
  }

  get index(): number {
    return this.#index;
  }

  get storeTime(): Instant {
    return this.#storeTime;
  }

  /**
   * Applies the Raft log entry at `index` and synchronously notifies all watchers. The result is deterministic. An
   * exception indicates a bug and leaves the store unusable.
   */
  apply(index: number, entry: Entry): Applied {
    assert(index > this.#index, 'entries must be applied once and in order', { index, applied: this.#index });
    const storeTime = Math.max(this.#storeTime, entry.storeTime);
    const offsetMs = clockOffsetMs(this);
    const stamp = createStamp(index, storeTime, offsetMs);
    const changes: Changed[] = [];
    const outcomes = entry.transactions.map((transaction) => this.#applyTransaction(transaction, stamp, changes));
    for (const key of this.#contents.takeUnreferenced()) this.#write('template', key, undefined, changes);
    const commit: Commit = {
      index,
      previousIndex: this.#index,
      storeTime,
      changes,
      ...(offsetMs !== 0 && { clockOffsetMs: offsetMs }),
    };
    this.#index = index;
    this.#storeTime = storeTime;
    for (const listener of this.#listeners) listener(commit);
    for (const watch of this.#watches) watch.push(commit);
    return { commit, outcomes };
  }

  /** Calls `listener` synchronously for every future commit, in log order. The listener must not throw or block. */
  onCommit(listener: (commit: Commit) => void): Cancel {
    const wrapper = (commit: Commit) => listener(commit);
    this.#listeners.add(wrapper);
    return () => {
      this.#listeners.delete(wrapper);
    };
  }

  /** Returns a watch that buffers all future commits for an asynchronous reader. */
  watch(options: WatchOptions = {}): Watch {
    return new Watch(options, (watch) => {
      this.#watches.add(watch);
      return () => {
        this.#watches.delete(watch);
      };
    });
  }

  /** Captures references to all objects, so that a snapshot can be encoded while the store keeps changing. */
  capture(): CapturedState {
    return captureState(this.#contents.rows, this.#index, this.#storeTime);
  }

  /**
   * Replaces all state with a snapshot and sends an overflow to all watches. The store serves the old state until the
   * promise resolves.
   *
   * @throws `snapshot-corrupt` or `snapshot-version`, in which case the store is unchanged.
   */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const contents = new Contents();
    const header = await readSnapshot(chunks, (table, object) => {
      // Services and nodes precede tasks in a snapshot, so tasks can reuse their ID strings.
      const row =
        table === 'task' ? compactTask(object as Task, undefined, contents, Number.POSITIVE_INFINITY) : object;
      contents.replace(table, idOf(row), undefined, row);
    });
    this.#contents = contents;
    this.#index = header.index;
    this.#storeTime = header.storeTime;
    for (const watch of this.#watches) watch.reset();
  }

  cluster(): Cluster | undefined {
    for (const cluster of this.#contents.rows.cluster.values()) return cluster;
    return undefined;
  }

  get<T extends TableName>(table: T, id: string): Tables[T] | undefined {
    return this.#contents.rows[table].get(id);
  }

  list<T extends TableName>(table: T): Iterable<Tables[T]> {
    return this.#contents.rows[table].values();
  }

  count(table: TableName): number {
    return this.#contents.rows[table].size;
  }

  liveNodeCount(): number {
    return this.count('node') - (this.#contents.states.node.all.get('down') ?? 0);
  }

  smallestDataPathMtu(): number {
    const mtus = [...this.#contents.mtus.all].filter(([, nodes]) => nodes > 0).map(([mtu]) => mtu);
    return mtus.length === 0 ? DEFAULT_DATA_PATH_MTU : Math.min(...mtus);
  }

  buildOrigins(): Iterable<NodeId> {
    // The keys of this index are node IDs.
    return this.#contents.indexes.service.keys('buildOrigin') as Iterable<NodeId>;
  }

  taskTotals(serviceId: ServiceId): TaskTotals {
    return this.#contents.serviceTotals.of(serviceId);
  }

  addressOwners(networkId: NetworkId): AddressOwners {
    return this.#contents.networkOwners.of(networkId);
  }

  /** The number of tasks and nodes in each state, maintained incrementally. A state with no objects may be missing. */
  get states(): StateTotals {
    const { task, node } = this.#contents.states;
    return { task: task.all, node: node.all };
  }

  byName<T extends TableName>(table: T, name: string): ReadonlyArray<Tables[T]> {
    return this.#getAll(table, this.#contents.indexes[table].byName(name));
  }

  /** Reads the index only when the iteration begins, because a loop's start creates an iterator and uses it after later writes. */
  *find<T extends TableName>(table: T, index: IndexName<T>, key: string): Iterable<Tables[T]> {
    for (const id of this.#contents.indexes[table].find(index, key)) yield this.#indexedRow(table, id);
  }

  byIdPrefix<T extends TableName>(table: T, prefix: string): ReadonlyArray<Tables[T]> {
    return this.#getAll(table, this.#contents.byIdPrefix(table, prefix));
  }

  template(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#contents.template(serviceId, specVersion);
  }

  tasksOfService(serviceId: ServiceId): Iterable<Task> {
    return this.#iterate('task', this.#contents.tasks.ofService(serviceId));
  }

  slotsOfService(serviceId: ServiceId): Iterable<number> {
    return this.#contents.tasks.slotsOf(serviceId);
  }

  tasksOfSlot(serviceId: ServiceId, slot: number): Iterable<Task> {
    return this.#iterate('task', this.#contents.tasks.ofSlot(serviceId, slot));
  }

  tasksOfNode(nodeId: NodeId): Iterable<Task> {
    return this.#iterate('task', this.#contents.tasks.ofNode(nodeId));
  }

  #applyTransaction(transaction: LoggedTransaction, stamp: Stamp, changes: Changed[]): Outcome {
    const targets: AssignTargets = { tasks: [], nodes: [] };
    const failed = findFailedPrecondition(this.#contents, transaction, targets);
    if (failed !== undefined) return { applied: false, failed, index: stamp.index };
    // A patch refers to the task before the transaction, so it is expanded before any change is applied.
    const expanded = transaction.changes.map((change) => this.#expand(change));
    for (const change of expanded) {
      if (change.kind === 'assign') this.#applyAssign(change, targets, stamp, changes);
      else this.#applyChange(change, stamp, changes);
    }
    return { applied: true, index: stamp.index };
  }

  #expand(change: LoggedChange): Change {
    if (change.kind !== 'patch') return change;
    const before = this.#contents.rows.task.get(change.id);
    assert(before !== undefined, 'the task of a patch must exist', { id: change.id });
    return expandPatch(change, before);
  }

  #applyChange(change: ObjectChange, stamp: Stamp, changes: Changed[]): void {
    if (change.kind === 'remove') {
      this.#write(change.table, change.id, undefined, changes);
      return;
    }
    const { table, object } = change;
    const before = this.#contents.rows[table].get(object.ID);
    const after = applyStamp(change, before, stamp);
    // The casts are safe because `applyStamp` and `rows` both preserve the table's object type.
    if (table === 'service')
      this.#applyService(change, after as Service, before as Service | undefined, stamp, changes);
    else if (table === 'task') this.#writeTask(after as Task, before as Task | undefined, stamp, changes);
    else this.#write(table, after.ID, after, changes);
  }

  /**
   * Consumes the assignment's tasks and nodes from `targets`. No other change in the same transaction may write one of
   * these tasks.
   */
  #applyAssign(change: Assign, targets: AssignTargets, stamp: Stamp, changes: Changed[]): void {
    const assigned = taskAssigner(change, stamp.index, clockOffsetMs(this));
    const nodes = targets.nodes.splice(0, change.placements.length);
    for (const [at, before] of targets.tasks.splice(0, change.placements.length).entries()) {
      const node = nodes[at];
      assert(node !== undefined, 'a placement has no node', { id: before.ID });
      const after = assigned(before, node.ID);
      this.#contents.replace('task', before.ID, before, after);
      changes.push({ table: 'task', id: before.ID, before, after });
    }
  }

  #writeTask(task: Task, before: Task | undefined, { storeTime }: Stamp, changes: Changed[]): void {
    const compacted = compactTask(task, before, this.#contents, storeTime);
    this.#write('task', compacted.ID, compacted, changes);
  }

  #applyService(
    change: Put<'service'>,
    object: Service,
    before: Service | undefined,
    stamp: Stamp,
    changes: Changed[],
  ) {
    if (before !== undefined && change.newVersion !== true) {
      const waitingFor = (request: string) => this.find('template', 'imageRequest', request);
      const rows = [
        ...resolvedTemplates(before, object, waitingFor, stamp.index),
        ...listedTemplates(object, this.template(object.ID, before.Internal.SpecVersion), stamp.index),
      ];
      for (const row of rows) this.#write('template', templateKey(row.ServiceID, row.SpecVersion), row, changes);
      this.#write('service', object.ID, withSpecVersions(object, before.Internal), changes);
      return;
    }
    const { service, row } = withChosenTemplate(object, before, this.#contents, stamp.index);
    if (row !== undefined) this.#write('template', templateKey(service.ID, row.SpecVersion), row, changes);
    this.#write('service', service.ID, service, changes);
  }

  #write(table: TableName, id: string, after: Tables[TableName] | undefined, changes: Changed[]): void {
    const before = this.#contents.rows[table].get(id);
    if (before === undefined && after === undefined) return;
    this.#contents.replace(table, id, before, after);
    // Both objects belong to `table`, so this is a member of the union.
    changes.push({ table, id, ...(before && { before }), ...(after && { after }) } as Changed);
  }

  *#iterate<T extends TableName>(table: T, ids: Iterable<string>): Iterable<Tables[T]> {
    for (const id of ids) yield this.#indexedRow(table, id);
  }

  #indexedRow<T extends TableName>(table: T, id: string): Tables[T] {
    const object = this.#contents.rows[table].get(id);
    assert(object !== undefined, 'an index references a missing object', { table, id });
    return object;
  }

  #getAll<T extends TableName>(table: T, ids: Iterable<string>): Tables[T][] {
    return [...this.#iterate(table, ids)];
  }
}
