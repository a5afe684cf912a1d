import type { Instant } from '../../../base/index.ts';
import {
  isTerminal,
  type Network,
  type NetworkAttachment,
  type NetworkId,
  type Node,
  type NodeId,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned } from '../../replicas/tasks/index.ts';
import { networksInUse } from './task-addresses.ts';
import { networkPool } from './usage.ts';

const noAttachments: readonly NetworkAttachment[] = [];

/**
 * Reserves addresses in each network for nodes.
 *
 * A task gets its address before it is scheduled, and its node then needs an address too. If tasks took every address,
 * none of them could run. One address is therefore reserved per unassigned task, up to the number of nodes that have no
 * address in the network.
 */
export class NodeReserve {
  /** Unassigned tasks that have addresses. `#counts` holds their number per network. */
  readonly #unassigned = new Map<TaskId, readonly NetworkAttachment[]>();
  readonly #counts = new Map<NetworkId, number>();
  /** Cached number of nodes without an address, by network. A node change invalidates the cache. */
  readonly #unattachedNodes = new Map<NetworkId, number>();

  clear(): void {
    for (const map of [this.#unassigned, this.#counts, this.#unattachedNodes]) map.clear();
  }

  /** Records a task's current state and returns the attachments whose networks may now need a smaller reserve. */
  onTaskChange(id: TaskId, task: Task | undefined): readonly NetworkAttachment[] {
    const isUnassigned = task !== undefined && !isAssigned(task) && !isTerminal(task.Status.State);
    const attachments = (isUnassigned && task.NetworksAttachments) || noAttachments;
    const before = this.setAttachments(id, attachments);
    return attachments.length === 0 ? before : noAttachments;
  }

  /** Sets the attachments of an unassigned task and returns the previous ones. */
  setAttachments(id: TaskId, attachments: readonly NetworkAttachment[]): readonly NetworkAttachment[] {
    const before = this.#unassigned.get(id) ?? noAttachments;
    this.#count(before, -1);
    this.#count(attachments, 1);
    if (attachments.length > 0) this.#unassigned.set(id, attachments);
    else this.#unassigned.delete(id);
    return before;
  }

  /** Called when a node is added or removed, or its addresses change. */
  onNodeChange(): void {
    this.#unattachedNodes.clear();
  }

  /**
   * Returns whether another task may take one of the `free` addresses. `nodeId` is set for a preassigned task. Scans
   * the nodes if the network is nearly full.
   */
  allows(view: View, network: NetworkId, free: number, nodeId: NodeId | undefined): boolean {
    const node = nodeId === undefined ? undefined : view.get('node', nodeId);
    const unassigned = (this.#counts.get(network) ?? 0) + (node !== undefined && isAttached(node, network) ? 0 : 1);
    return free > unassigned || free > this.#countUnattachedNodes(view, network);
  }

  #count(attachments: readonly NetworkAttachment[], delta: 1 | -1): void {
    for (const { Network } of attachments) {
      const count = (this.#counts.get(Network) ?? 0) + delta;
      if (count === 0) this.#counts.delete(Network);
      else this.#counts.set(Network, count);
    }
  }

  #countUnattachedNodes(view: View, network: NetworkId): number {
    let count = this.#unattachedNodes.get(network);
    if (count !== undefined) return count;
    count = 0;
    for (const node of view.list('node')) if (!isAttached(node, network)) count++;
    this.#unattachedNodes.set(network, count);
    return count;
  }
}

/**
 * Reports whether an unassigned task could get an address in a full network after `task` has stopped. It could not if the
 * only address that becomes free is reserved for a node. Scans the network's tasks and all nodes.
 */
export function freesAddressForTask(view: View, network: Network, task: Task, now: Instant): boolean {
  if (networkPool(view, network, now).free > 0) return true;
  if ([...view.list('node')].every((node) => isAttached(node, network.ID))) return true;
  // The node releases its own address with its last task in the network.
  const neighbors = task.NodeID === undefined ? [] : [...view.tasksOfNode(task.NodeID)];
  return !neighbors.some((other) => other.ID !== task.ID && networksInUse(other).includes(network.ID));
}

function isAttached({ Internal }: Node, network: NetworkId): boolean {
  return Internal.Attachments?.some(({ Network }) => Network === network) === true;
}
