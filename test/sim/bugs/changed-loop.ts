import type { Loop, LoopContext } from '../../../src/control/index.ts';
import type { Node, Service, ServiceSpec, Task, TaskTemplate } from '../../../src/model/index.ts';
import type { Change, Changed, Commit, TableName, Tables, Transaction, View } from '../../../src/store/index.ts';

/** A loop whose decisions are changed on the way to the log. */
export function deciding(
  change: (transactions: readonly Transaction[], view: View, context: LoopContext) => readonly Transaction[],
) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(view),
      mark: (commit) => loop.mark(commit),
      act: (view, context) => change(loop.act(view, context), view, context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

/** The same with every task that is written changed, or left out where `change` gives none. */
export function writingTasks(change: (task: Task, view: View) => Task | undefined) {
  return deciding((transactions, view) =>
    transactions.map((transaction) => ({
      ...transaction,
      changes: transaction.changes.flatMap((one): readonly Change[] => {
        if (one.kind !== 'put' || one.table !== 'task') return [one];
        const object = change(one.object, view);
        return object === undefined ? [] : [{ ...one, object }];
      }),
    })),
  );
}

/** Writes changed one by one on their way to the log; left out where `change` gives none. */
export function writing(change: (one: Change, view: View) => Change | undefined) {
  return deciding((transactions, view) =>
    transactions.map(
      (transaction): Transaction => ({
        ...transaction,
        changes: transaction.changes.flatMap((one) => change(one, view) ?? []),
      }),
    ),
  );
}

/** The services of a change, changed. */
export function writingServices(change: (service: Service, view: View) => Service) {
  return writing((one, view) =>
    one.kind === 'put' && one.table === 'service' ? { ...one, object: change(one.object, view) } : one,
  );
}

/** How objects look to loops that see them otherwise than they are. */
interface Look {
  readonly node?: (node: Node) => Node;
  readonly task?: (task: Task) => Task;
  /** Of services, and what they had before. */
  readonly spec?: (spec: ServiceSpec) => ServiceSpec;
  readonly template?: (template: TaskTemplate) => TaskTemplate;
}

/** Loops that see other nodes than there are; what they write of one leaves it as it is. */
export function seeingNodes(node: (node: Node) => Node) {
  const seeingOthers = seeing({ node });
  const written = writing((one, view) => {
    const actual = one.kind === 'put' && one.table === 'node' ? view.get('node', one.object.ID) : undefined;
    if (actual === undefined || one.kind !== 'put' || one.table !== 'node') return one;
    return { ...one, object: { ...one.object, Spec: actual.Spec, ...describedAs(actual) } };
  });
  return (loops: readonly Loop[]): readonly Loop[] => written(seeingOthers(loops));
}

function describedAs({ Description }: Node): Pick<Node, 'Description'> {
  return Description === undefined ? {} : { Description };
}

/** Loops that see other tasks than there are. */
export function seeingTasks(task: (task: Task) => Task) {
  return seeing({ task });
}

/** Loops that see other specs of services than there are, and write those that there are. */
export function seeingSpecs(spec: (spec: ServiceSpec) => ServiceSpec) {
  const { look, back } = bothWays(spec);
  const seeingOthers = seeing({ spec: look });
  const written = (service: Service) => withSpecs(service, back);
  return (loops: readonly Loop[]): readonly Loop[] => writingServices(written)(seeingOthers(loops));
}

/** A look of which each result leads back to what was looked at; the same for the same. */
function bothWays<T extends object>(
  change: (value: T) => T,
): { readonly look: (value: T) => T; readonly back: (value: T) => T } {
  const seen = new WeakMap<T, T>();
  const sources = new WeakMap<T, T>();
  const look = (value: T): T => {
    const known = seen.get(value);
    if (known !== undefined) return known;
    const changed = change(value);
    seen.set(value, changed);
    sources.set(changed, value);
    return changed;
  };
  return { look, back: (value) => sources.get(value) ?? value };
}

function withSpecs(service: Service, change: (spec: ServiceSpec) => ServiceSpec): Service {
  const { Spec, PreviousSpec } = service;
  return {
    ...service,
    Spec: change(Spec),
    ...(PreviousSpec === undefined ? {} : { PreviousSpec: change(PreviousSpec) }),
  };
}

/** Loops that see other templates of tasks than there are. */
export function seeingTemplates(template: (template: TaskTemplate) => TaskTemplate) {
  return seeing({ template: bothWays(template).look });
}

/** Loops that see other tasks than there are when they begin, and those that there are from then on. */
export function beginningWithTasks(task: (task: Task) => Task) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(seen(view, { task })),
      mark: (commit) => loop.mark(commit),
      act: (view, context) => loop.act(view, context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

function seeing(look: Look) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) => ({
      name: loop.name,
      start: (view) => loop.start(seen(view, look)),
      mark: (commit) => loop.mark(seenCommit(commit, look)),
      act: (view, context) => loop.act(seen(view, look), context),
      nextDeadline: () => loop.nextDeadline(),
    }));
}

function seen(view: View, look: Look): View {
  const each = function* (tasks: Iterable<Task>) {
    for (const task of tasks) yield look.task?.(task) ?? task;
  };
  return {
    index: view.index,
    storeTime: view.storeTime,
    cluster: () => view.cluster(),
    get: (table, id) => lookAt(look, table, view.get(table, id)),
    list: (table) => [...view.list(table)].map((object) => lookAt(look, table, object) ?? object),
    count: (table) => view.count(table),
    smallestDataPathMtu: () => view.smallestDataPathMtu(),
    byName: (table, name) => view.byName(table, name),
    byIdPrefix: (table, prefix) => view.byIdPrefix(table, prefix),
    template: (serviceId, specVersion) => lookAt(look, 'template', view.template(serviceId, specVersion)),
    tasksOfService: (serviceId) => each(view.tasksOfService(serviceId)),
    slotsOfService: (serviceId) => view.slotsOfService(serviceId),
    tasksOfSlot: (serviceId, slot) => each(view.tasksOfSlot(serviceId, slot)),
    tasksOfNode: (nodeId) => each(view.tasksOfNode(nodeId)),
    find: (table, index, key) => {
      const found = view.find(table, index, key);
      return table === 'task' ? Array.from(found, (task) => lookAt(look, table, task) ?? task) : found;
    },
  };
}

function lookAt<T extends TableName>(look: Look, table: T, object: Tables[T] | undefined): Tables[T] | undefined {
  if (object === undefined) return undefined;
  // An object of a table is of its type, and each look gives one of the same back.
  if (table === 'node') return (look.node?.(object as Node) as Tables[T] | undefined) ?? object;
  if (table === 'task') return (look.task?.(object as Task) as Tables[T] | undefined) ?? object;
  if (table === 'service' && look.spec !== undefined) return withSpecs(object as Service, look.spec) as Tables[T];
  if (table === 'template') return (look.template?.(object as TaskTemplate) as Tables[T] | undefined) ?? object;
  return object;
}

function seenCommit(commit: Commit, look: Look): Commit {
  const changes = commit.changes.map((changed): Changed => {
    const { table, before, after } = changed;
    if (table !== 'node' && table !== 'task' && table !== 'service') return changed;
    const [old, now] = [lookAt(look, table, before), lookAt(look, table, after)];
    // Both are of the table still.
    return { table, id: changed.id, ...(old && { before: old }), ...(now && { after: now }) } as Changed;
  });
  return { ...commit, changes };
}

/** One loop of the pipeline for services left out, as if it never woke. */
export function without(name: string) {
  return (loops: readonly Loop[]): readonly Loop[] => loops.filter((loop) => loop.name !== name);
}

/** One loop of the pipeline for services, or each, that does not hear of some changes, or hears of others. */
export function hearing(name: string | undefined, hear: (commit: Commit) => Commit) {
  return (loops: readonly Loop[]): readonly Loop[] =>
    loops.map((loop) =>
      name !== undefined && loop.name !== name
        ? loop
        : {
            name: loop.name,
            start: (view) => loop.start(view),
            mark: (commit) => loop.mark(hear(commit)),
            act: (view, context) => loop.act(view, context),
            nextDeadline: () => loop.nextDeadline(),
          },
    );
}
