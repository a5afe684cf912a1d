import { IdMap } from '../../base/index.ts';
import type { NodeId, ServiceId, Task } from '../../model/index.ts';
import { IdGroups } from './id-groups.ts';
import { NodeTasks } from './node-tasks.ts';

/** Task IDs by service, slot and node. Both the store and the staged view of the control loops use this class. */
export class TaskIndex {
  /** Task IDs by service, then by slot. Lookups by service iterate over the slots, which avoids a separate index. */
  readonly #slots = new IdMap<ServiceId, IdGroups<number>>();
  readonly #byNode: NodeTasks;

  /** @param rows The task table. It must already reflect a write when this index is updated. */
  constructor(rows: Pick<IdMap<string, Task>, 'get'>) {
    this.#byNode = new NodeTasks(rows);
  }

  *ofService(serviceId: ServiceId): Iterable<string> {
    const slots = this.#slots.get(serviceId);
    if (slots === undefined) return;
    for (const slot of slots.keys()) yield* slots.get(slot);
  }

  slotsOf(serviceId: ServiceId): Iterable<number> {
    return this.#slots.get(serviceId)?.keys() ?? [];
  }

  ofSlot(serviceId: ServiceId, slot: number): Iterable<string> {
    return this.#slots.get(serviceId)?.get(slot) ?? [];
  }

  ofNode(nodeId: NodeId): Iterable<string> {
    return this.#byNode.get(nodeId);
  }

  /** Updates the indexes for one task write. Indexes whose key did not change are left untouched. */
  replace(before: Task | undefined, after: Task | undefined): void {
    if (before?.ServiceID !== after?.ServiceID || before?.Slot !== after?.Slot) {
      if (before !== undefined) this.#removeSlot(before);
      if (after !== undefined) this.#addSlot(after);
    }
    if (before?.NodeID !== after?.NodeID) {
      if (before?.NodeID !== undefined) this.#byNode.remove(before.NodeID);
      if (after?.NodeID !== undefined) this.#byNode.add(after.NodeID, after.ID);
    }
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
}
