import type { Node, NodeId, Service, ServiceId, Task } from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_ACT, settled, Worklist } from '../runtime/worklist.ts';
import {
  isLive,
  isOrderLost,
  parseSlotKey,
  placementChanged,
  type SlotKey,
  slotKey,
  slotKeyOf,
  stopTask,
  wishChanged,
} from '../tasks/index.ts';

/** What is to be done about a service on one node; `tasks` are those that the service has there, live and history. */
type DecideOnNode = (
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
) => readonly Transaction[];

/** A mode in which a service's slots are nodes. */
export interface EveryNode {
  readonly name: string;
  readonly isMine: (service: Service) => boolean;
  /** The service changed. */
  readonly onNode: DecideOnNode;
  /** The node changed, or a task there. */
  readonly onChangedNode: DecideOnNode;
}

/** A loop that walks all nodes when a service changes, and looks at a node that changed, or lost a task, on that node alone. */
export function everyNodeLoop({ name, isMine, onNode, onChangedNode }: EveryNode): Loop {
  const services = new Worklist<ServiceId>(name);
  const places = new Worklist<SlotKey>(name);
  const mine = new Set<ServiceId>();

  const track = (service: Service | undefined, id: ServiceId) => {
    if (service !== undefined && isMine(service)) mine.add(id);
    else mine.delete(id);
  };

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service') {
      track(changed.after, changed.id as ServiceId);
      const id = changed.id as ServiceId;
      if (mine.has(id) && wishChanged(changed.before, changed.after)) services.mark(id);
    } else if (changed.table === 'node' && placementChanged(changed.before, changed.after)) {
      for (const id of mine) places.mark(slotKey(id, { kind: 'node', nodeId: changed.id as NodeId }));
    } else if (changed.table === 'task') {
      const { before, after } = changed;
      const task = after ?? before;
      if (task === undefined || !mine.has(task.ServiceID)) return;
      const vanished = after === undefined && before !== undefined && isLive(before);
      if (vanished || isOrderLost(before, after)) places.mark(slotKeyOf(task));
    }
  };

  const decideService = (view: View, service: Service, context: LoopContext): Decision => {
    const byNode = Map.groupBy(view.tasksOfService(service.ID), ({ NodeID }) => NodeID);
    const transactions: Transaction[] = [];
    const walked = view.count('node');
    for (const node of view.list('node')) {
      if (transactions.length >= MAX_CHANGES_PER_ACT) return { transactions, more: true, walked };
      transactions.push(...onNode(view, service, node, byNode.get(node.ID) ?? [], context));
      byNode.delete(node.ID);
    }
    // Of nodes that went while nobody led, or watched this service.
    for (const [id, tasks] of byNode) if (id !== undefined) transactions.push(...tasks.flatMap(removed));
    return { transactions, walked };
  };

  const decidePlace = (view: View, onNodes: TasksOnNodes, key: SlotKey, context: LoopContext): Decision => {
    const { serviceId, place } = parseSlotKey(key);
    const service = view.get('service', serviceId);
    if (service === undefined || !isMine(service) || place.kind !== 'node') return settled;
    const { tasks, walked } = onNodes.of(serviceId, place.nodeId);
    const node = view.get('node', place.nodeId);
    if (node === undefined) return { transactions: tasks.flatMap(removed), walked };
    return { transactions: onChangedNode(view, service, node, tasks, context), walked };
  };

  return {
    name,
    start(view) {
      services.clear();
      places.clear();
      mine.clear();
      return eachInSteps(view.list('service'), (service) => {
        track(service, service.ID);
        if (isMine(service)) services.mark(service.ID);
      });
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    act(view, context) {
      const out: Transaction[] = [];
      services.decide(context, out, (id) => {
        const service = view.get('service', id);
        return service === undefined || !isMine(service) ? settled : decideService(view, service, context);
      });
      if (out.length > 0) return out;
      const onNodes = new TasksOnNodes(view);
      places.decide(context, out, (key) => decidePlace(view, onNodes, key, context));
      return out;
    },
    nextDeadline: () => earliest(services.nextDeadline(), places.nextDeadline()),
  };
}

/** The node is gone and the slot with it: so are its tasks, history and all. */
function removed(task: Task): readonly Transaction[] {
  return stopTask(task, 'remove');
}

const none: readonly Task[] = [];

/** Tasks by node and service, for one act: a node that changed is looked at for each global service, its tasks are walked once. */
class TasksOnNodes {
  readonly #view: View;
  readonly #nodes = new Map<NodeId, ReadonlyMap<ServiceId, readonly Task[]>>();

  constructor(view: View) {
    this.#view = view;
  }

  /** The tasks that a service whose slots are nodes has on one, live and history; `walked` is what was looked at to find them. */
  of(service: ServiceId, node: NodeId): { readonly tasks: readonly Task[]; readonly walked: number } {
    const known = this.#nodes.get(node);
    if (known !== undefined) return { tasks: known.get(service) ?? none, walked: 0 };
    const byService = new Map<ServiceId, Task[]>();
    let walked = 0;
    for (const task of this.#view.tasksOfNode(node)) {
      walked++;
      if (task.Slot !== 0) continue;
      const tasks = byService.get(task.ServiceID);
      if (tasks === undefined) byService.set(task.ServiceID, [task]);
      else tasks.push(task);
    }
    this.#nodes.set(node, byService);
    return { tasks: byService.get(service) ?? none, walked };
  }
}
