import type { Node, NodeId, Service, ServiceId, Task } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import {
  isLive,
  isShutdownReverted,
  parseSlotKey,
  placementChanged,
  type SlotKey,
  slotKey,
  slotKeyOf,
  stopTask,
} from '../../replicas/tasks/index.ts';
import { desiredStateChanged } from '../../runtime/desired-state.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';

/** Decides the changes for a service on one node. `tasks` holds the service's tasks there, including history. */
type DecideOnNode = (
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
) => readonly Transaction[];

/** The definition of a service mode in which each node is a slot. */
export interface PerNodeMode {
  readonly name: string;
  readonly handles: (service: Service) => boolean;
  /** Called for each node when the service changes. */
  readonly onNode: DecideOnNode;
  /** Called when the node or one of its tasks changes. */
  readonly onChangedNode: DecideOnNode;
}

/** Builds a loop that scans all nodes when a service changes, and only one when that node changes or loses a task. */
export function perNodeLoop({ name, handles, onNode, onChangedNode }: PerNodeMode): Loop {
  const services = new Worklist<ServiceId>(name);
  const slots = new Worklist<SlotKey>(name);
  const tracked = new Set<ServiceId>();

  const track = (service: Service | undefined, id: ServiceId) => {
    if (service !== undefined && handles(service)) tracked.add(id);
    else tracked.delete(id);
  };

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service') {
      track(changed.after, changed.id as ServiceId);
      const id = changed.id as ServiceId;
      if (tracked.has(id) && desiredStateChanged(changed.before, changed.after)) services.mark(id);
    } else if (changed.table === 'node' && placementChanged(changed.before, changed.after)) {
      for (const id of tracked) slots.mark(slotKey(id, { kind: 'node', nodeId: changed.id as NodeId }));
    } else if (changed.table === 'task') {
      const { before, after } = changed;
      const task = after ?? before;
      if (task === undefined || !tracked.has(task.ServiceID)) return;
      const wasDeleted = after === undefined && before !== undefined && isLive(before);
      const preparation = after?.Internal.Preparation?.State;
      const isPrepared = preparation === 'done' || preparation === 'failed';
      if (wasDeleted || isPrepared || isShutdownReverted(before, after)) slots.mark(slotKeyOf(task));
    }
  };

  const decideService = (view: View, service: Service, context: LoopContext): Decision => {
    const byNode = Map.groupBy(view.tasksOfService(service.ID), ({ NodeID }) => NodeID);
    const transactions: Transaction[] = [];
    const scanned = view.count('node');
    for (const node of view.list('node')) {
      if (transactions.length >= MAX_CHANGES_PER_PASS) return { transactions, more: true, scanned };
      transactions.push(...onNode(view, service, node, byNode.get(node.ID) ?? [], context));
      byNode.delete(node.ID);
    }
    // The remaining tasks belong to nodes that were removed while there was no leader or the service was not tracked.
    for (const [id, tasks] of byNode) if (id !== undefined) transactions.push(...tasks.flatMap(removeTask));
    return { transactions, scanned };
  };

  const decideSlot = (view: View, taskCache: NodeTaskCache, key: SlotKey, context: LoopContext): Decision => {
    const { serviceId, slotRef } = parseSlotKey(key);
    const service = view.get('service', serviceId);
    if (service === undefined || !handles(service) || slotRef.kind !== 'node') return settled;
    const { tasks, scanned } = taskCache.get(serviceId, slotRef.nodeId);
    const node = view.get('node', slotRef.nodeId);
    if (node === undefined) return { transactions: tasks.flatMap(removeTask), scanned };
    return { transactions: onChangedNode(view, service, node, tasks, context), scanned };
  };

  return {
    name,
    start(view) {
      services.clear();
      slots.clear();
      tracked.clear();
      return eachInSteps(view.list('service'), (service) => {
        track(service, service.ID);
        if (handles(service)) services.mark(service.ID);
      });
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      services.decide(context, out, (id) => {
        const service = view.get('service', id);
        return service === undefined || !handles(service) ? settled : decideService(view, service, context);
      });
      if (out.length > 0) return out;
      const taskCache = new NodeTaskCache(view);
      slots.decide(context, out, (key) => decideSlot(view, taskCache, key, context));
      return out;
    },
    nextDeadline: () => earliest(services.nextDeadline(), slots.nextDeadline()),
  };
}

/** Removes a task, including history, because its node and therefore its slot no longer exist. */
function removeTask(task: Task): readonly Transaction[] {
  return stopTask(task, 'remove');
}

const noTasks: readonly Task[] = [];

/** Caches tasks by node and service for one pass, so that a node's tasks are scanned once for all global services. */
class NodeTaskCache {
  readonly #view: View;
  readonly #nodes = new Map<NodeId, ReadonlyMap<ServiceId, readonly Task[]>>();

  constructor(view: View) {
    this.#view = view;
  }

  /** Returns a global service's tasks on a node, including history, and the number of tasks scanned. */
  get(service: ServiceId, node: NodeId): { readonly tasks: readonly Task[]; readonly scanned: number } {
    const cached = this.#nodes.get(node);
    if (cached !== undefined) return { tasks: cached.get(service) ?? noTasks, scanned: 0 };
    const byService = new Map<ServiceId, Task[]>();
    let scanned = 0;
    for (const task of this.#view.tasksOfNode(node)) {
      scanned++;
      if (task.Slot !== 0) continue;
      const tasks = byService.get(task.ServiceID);
      if (tasks === undefined) byService.set(task.ServiceID, [task]);
      else tasks.push(task);
    }
    this.#nodes.set(node, byService);
    return { tasks: byService.get(service) ?? noTasks, scanned };
  }
}
