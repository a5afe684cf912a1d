import { isTerminal, type NetworkId, STACK_LABEL, type Task, type TaskId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned } from '../../replicas/tasks/index.ts';

/** This many unassigned tasks always get addresses, so that a few that are stuck do not block the others. */
const MIN_UNASSIGNED = 16;
const SHARE_OF_FREE_ADDRESSES = 0.25;

/** Returns the wait key of the tasks of one version of a service. A version that cannot be placed does not block the next. */
export const versionKey = ({ ServiceID, Internal }: Task): string => `${ServiceID} ${Internal.SpecVersion}`;

/**
 * Limits the addresses of a shared network that the unassigned tasks of a service hold.
 *
 * A task gets its addresses before it is scheduled, so tasks that no node can run would otherwise take all of them.
 */
export class UnassignedLimit {
  readonly #tasks = new Map<string, Set<TaskId>>();

  clear(): void {
    this.#tasks.clear();
  }

  /** Counts a task that has received addresses. */
  add(task: Task): void {
    const key = versionKey(task);
    this.#tasks.set(key, (this.#tasks.get(key) ?? new Set<TaskId>()).add(task.ID));
  }

  /** Records a task's current state. Returns whether another task of its version may now get addresses. */
  onTaskChange(task: Task, isRemoved: boolean): boolean {
    const holdsAddresses = !isRemoved && task.NetworksAttachments !== undefined && !isTerminal(task.Status.State);
    if (holdsAddresses && !isAssigned(task)) {
      this.add(task);
      return false;
    }
    if (this.#tasks.size === 0) return false;
    const key = versionKey(task);
    const tasks = this.#tasks.get(key);
    if (tasks === undefined || !tasks.delete(task.ID)) return false;
    if (tasks.size === 0) this.#tasks.delete(key);
    return true;
  }

  /** Returns whether a task may take one of the `free` addresses of a network. */
  allows(view: View, task: Task, networkId: NetworkId, free: number): boolean {
    // A task that already has its node, such as a global one, does not share the fate of the others.
    if (task.NodeID !== undefined) return true;
    const unassigned = this.#tasks.get(versionKey(task))?.size ?? 0;
    if (unassigned < Math.max(MIN_UNASSIGNED, free * SHARE_OF_FREE_ADDRESSES)) return true;
    const network = view.get('network', networkId)?.Spec;
    const stack = view.get('service', task.ServiceID)?.Spec.Labels?.[STACK_LABEL];
    return network?.Ingress !== true && network?.Labels?.[STACK_LABEL] === stack;
  }
}
