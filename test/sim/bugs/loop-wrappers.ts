import type { Loop, LoopContext } from '../../../src/control/index.ts';
import type { Node, Service, ServiceSpec, Task, TaskTemplate } from '../../../src/model/index.ts';
import type { Change, Changed, Commit, TableName, Tables, Transaction, View } from '../../../src/store/index.ts';

/** Wraps loops so that their transactions are transformed before they are proposed. */
export function mapTransactions(
  transform: (transactions: readonly Transaction[], view: View, context: LoopContext) => readonly Transaction[],
) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(view),
      mark: (commit) => loop.mark(commit),
      reconcile: (view, context) => transform(loop.reconcile(view, context), view, context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

/** Transforms every task that the loops write. The write is dropped if `transform` returns `undefined`. */
export function mapWrittenTasks(transform: (task: Task, view: View) => Task | undefined) {
  return mapTransactions((transactions, view) =>
    transactions.map((transaction) => ({
      ...transaction,
      changes: transaction.changes.flatMap((change): readonly Change[] => {
        if (change.kind !== 'put' || change.table !== 'task') return [change];
        const object = transform(change.object, view);
        return object === undefined ? [] : [{ ...change, object }];
      }),
    })),
  );
}

/** Transforms every change that the loops write. The change is dropped if `transform` returns `undefined`. */
export function mapWrites(transform: (change: Change, view: View) => Change | undefined) {
  return mapTransactions((transactions, view) =>
    transactions.map(
      (transaction): Transaction => ({
        ...transaction,
        changes: transaction.changes.flatMap((change) => transform(change, view) ?? []),
      }),
    ),
  );
}

/** Transforms every service that the loops write. */
export function mapWrittenServices(transform: (service: Service, view: View) => Service) {
  return mapWrites((change, view) =>
    change.kind === 'put' && change.table === 'service'
      ? { ...change, object: transform(change.object, view) }
      : change,
  );
}

/** Transformations applied to objects when a loop reads them. */
interface ReadTransform {
  readonly node?: (node: Node) => Node;
  readonly task?: (task: Task) => Task;
  /** Applied to both the current and the previous spec of a service. */
  readonly spec?: (spec: ServiceSpec) => ServiceSpec;
  readonly template?: (template: TaskTemplate) => TaskTemplate;
}

/** Makes the loops read transformed nodes. The real spec and description are restored when a loop writes a node. */
export function mapReadNodes(node: (node: Node) => Node) {
  const transformReads = mapReads({ node });
  const restoreOriginal = mapWrites((change, view) => {
    const actual = change.kind === 'put' && change.table === 'node' ? view.get('node', change.object.ID) : undefined;
    if (actual === undefined || change.kind !== 'put' || change.table !== 'node') return change;
    return { ...change, object: { ...change.object, Spec: actual.Spec, ...pickDescription(actual) } };
  });
  return (loops: readonly Loop[]): readonly Loop[] => restoreOriginal(transformReads(loops));
}

function pickDescription({ Description }: Node): Pick<Node, 'Description'> {
  return Description === undefined ? {} : { Description };
}

/** Makes the loops read transformed tasks. */
export function mapReadTasks(task: (task: Task) => Task) {
  return mapReads({ task });
}

/** Makes the loops read transformed service specs. The real specs are restored when a loop writes a service. */
export function mapReadSpecs(spec: (spec: ServiceSpec) => ServiceSpec) {
  const { forward, inverse } = invertible(spec);
  const transformReads = mapReads({ spec: forward });
  const restoreOriginal = (service: Service) => withSpecs(service, inverse);
  return (loops: readonly Loop[]): readonly Loop[] => mapWrittenServices(restoreOriginal)(transformReads(loops));
}

/** Memoizes a transformation and returns it together with its inverse. */
function invertible<T extends object>(
  transform: (value: T) => T,
): { readonly forward: (value: T) => T; readonly inverse: (value: T) => T } {
  const cache = new WeakMap<T, T>();
  const sources = new WeakMap<T, T>();
  const forward = (value: T): T => {
    const cached = cache.get(value);
    if (cached !== undefined) return cached;
    const changed = transform(value);
    cache.set(value, changed);
    sources.set(changed, value);
    return changed;
  };
  return { forward, inverse: (value) => sources.get(value) ?? value };
}

function withSpecs(service: Service, transform: (spec: ServiceSpec) => ServiceSpec): Service {
  const { Spec, PreviousSpec } = service;
  return {
    ...service,
    Spec: transform(Spec),
    ...(PreviousSpec === undefined ? {} : { PreviousSpec: transform(PreviousSpec) }),
  };
}

/** Makes the loops read transformed task templates. */
export function mapReadTemplates(template: (template: TaskTemplate) => TaskTemplate) {
  return mapReads({ template: invertible(template).forward });
}

/** Makes the loops read transformed tasks during `start`, and the real tasks afterward. */
export function mapTasksAtStart(task: (task: Task) => Task) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(transformView(view, { task })),
      mark: (commit) => loop.mark(commit),
      reconcile: (view, context) => loop.reconcile(view, context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

function mapReads(readTransform: ReadTransform) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(transformView(view, readTransform)),
      mark: (commit) => loop.mark(transformCommit(commit, readTransform)),
      reconcile: (view, context) => loop.reconcile(transformView(view, readTransform), context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

function transformView(view: View, readTransform: ReadTransform): View {
  const mapTasks = function* (tasks: Iterable<Task>) {
    for (const task of tasks) yield readTransform.task?.(task) ?? task;
  };
  return {
    index: view.index,
    storeTime: view.storeTime,
    cluster: () => view.cluster(),
    get: (table, id) => transformObject(readTransform, table, view.get(table, id)),
    list: (table) => [...view.list(table)].map((object) => transformObject(readTransform, table, object) ?? object),
    count: (table) => view.count(table),
    liveNodeCount: () => view.liveNodeCount(),
    smallestDataPathMtu: () => view.smallestDataPathMtu(),
    buildOrigins: () => view.buildOrigins(),
    taskTotals: (id) => view.taskTotals(id),
    addressOwners: (id) => view.addressOwners(id),
    byName: (table, name) => view.byName(table, name),
    byIdPrefix: (table, prefix) => view.byIdPrefix(table, prefix),
    template: (serviceId, specVersion) =>
      transformObject(readTransform, 'template', view.template(serviceId, specVersion)),
    tasksOfService: (serviceId) => mapTasks(view.tasksOfService(serviceId)),
    slotsOfService: (serviceId) => view.slotsOfService(serviceId),
    tasksOfSlot: (serviceId, slot) => mapTasks(view.tasksOfSlot(serviceId, slot)),
    tasksOfNode: (nodeId) => mapTasks(view.tasksOfNode(nodeId)),
    find: (table, index, key) => {
      const found = view.find(table, index, key);
      return table === 'task'
        ? Array.from(found, (task) => transformObject(readTransform, table, task) ?? task)
        : found;
    },
  };
}

function transformObject<T extends TableName>(
  readTransform: ReadTransform,
  table: T,
  object: Tables[T] | undefined,
): Tables[T] | undefined {
  if (object === undefined) return undefined;
  // The casts are safe because each transformation returns an object of the same table.
  if (table === 'node') return (readTransform.node?.(object as Node) as Tables[T] | undefined) ?? object;
  if (table === 'task') return (readTransform.task?.(object as Task) as Tables[T] | undefined) ?? object;
  if (table === 'service' && readTransform.spec !== undefined)
    return withSpecs(object as Service, readTransform.spec) as Tables[T];
  if (table === 'template')
    return (readTransform.template?.(object as TaskTemplate) as Tables[T] | undefined) ?? object;
  return object;
}

function transformCommit(commit: Commit, readTransform: ReadTransform): Commit {
  const changes = commit.changes.map((changed): Changed => {
    const { table, before, after } = changed;
    if (table !== 'node' && table !== 'task' && table !== 'service') return changed;
    const [oldObject, newObject] = [
      transformObject(readTransform, table, before),
      transformObject(readTransform, table, after),
    ];
    // The cast is safe because both objects still belong to `table`.
    return {
      table,
      id: changed.id,
      ...(oldObject && { before: oldObject }),
      ...(newObject && { after: newObject }),
    } as Changed;
  });
  return { ...commit, changes };
}

/** Removes the named loop from the service pipeline. */
export function withoutLoop(name: string) {
  return (loops: readonly Loop[]): readonly Loop[] => loops.filter((loop) => loop.name !== name);
}

/** Transforms the commits that the named loop is notified of. Applies to all loops if `name` is `undefined`. */
export function mapCommits(name: string | undefined, transform: (commit: Commit) => Commit) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) =>
      name !== undefined && loop.name !== name
        ? loop
        : {
            name: loop.name,
            start: (view) => loop.start(view),
            mark: (commit) => loop.mark(transform(commit)),
            reconcile: (view, context) => loop.reconcile(view, context),
            nextDeadline: () => loop.nextDeadline(),
          },
    );
}
