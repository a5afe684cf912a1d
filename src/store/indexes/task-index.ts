import { IdMap } from '../../base/index.ts';
import type { NodeId, ServiceId, Task, TaskId } from '../../model/index.ts';
import { IdGroups } from './id-groups.ts';
import { NodeTasks } from './node-tasks.ts';

/** Ids of tasks by service and slot, by node, and by the task that they wait for. */
export class TaskIndex {
  /** By service, then by slot; a service's tasks are those of its slots, so that a task stands in one index less. */
  readonly #slots = new IdMap<ServiceId, IdGroups<number>>();
  readonly #byNode: NodeTasks;
  readonly #waiting = new IdGroups<TaskId>();

  /** `rows` is the table of tasks; it shows a write before this index is told of it. */
  constructor(rows: Pick<IdMap<string, Task>, 'get'>) {
    this.#byNode = new NodeTasks(rows);
  }

  *ofService(serviceId: ServiceId): Iterable<string> {
    const slots = this.#slots.get(serviceId);
    if (slots === undefined) return;
    for (const slot of slots.keys()) yield* slots.of(slot);
  }

  slotsOf(serviceId: ServiceId): Iterable<number> {
    return this.#slots.get(serviceId)?.keys() ?? [];
  }

  ofSlot(serviceId: ServiceId, slot: number): Iterable<string> {
    return this.#slots.get(serviceId)?.of(slot) ?? [];
  }

  ofNode(nodeId: NodeId): Iterable<string> {
    return this.#byNode.of(nodeId);
  }

  waitingFor(taskId: TaskId): Iterable<string> {
    return this.#waiting.of(taskId);
  }

  /** Called for every write of a task; touches only the indexes whose key changed. */
  replace(before: Task | undefined, after: Task | undefined): void {
    if (before?.ServiceID !== after?.ServiceID || before?.Slot !== after?.Slot) {
      if (before !== undefined) this.#removeSlot(before);
      if (after !== undefined) this.#addSlot(after);
    }
    if (before?.NodeID !== after?.NodeID) {
      if (before?.NodeID !== undefined) this.#byNode.remove(before.NodeID);
      if (after?.NodeID !== undefined) this.#byNode.add(after.NodeID, after.ID);
    }
    this.#replaceWaiting(before, after);
  }

  #addSlot(task: Task): void {
    let slots = this.#slots.get(task.ServiceID);
    if (slots === undefined) {
      slots = new IdGroups();
      this.#slots.set(task.ServiceID, slots);
    }
    slots.add(task.Slot, task.ID);
  }

  #removeSlot(task: Task): void {
    const slots = this.#slots.get(task.ServiceID);
    slots?.remove(task.Slot, task.ID);
    if (slots?.size === 0) this.#slots.delete(task.ServiceID);
  }

  #replaceWaiting(before: Task | undefined, after: Task | undefined): void {
    const from = before?.Internal.StartAfter;
    const to = after?.Internal.StartAfter;
    if (from === to) return;
    if (before !== undefined && from !== undefined) this.#waiting.remove(from, before.ID);
    if (after !== undefined && to !== undefined) this.#waiting.add(to, after.ID);
  }
}
