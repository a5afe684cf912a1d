import { IdMap } from '../../../base/index.ts';
import type { NetworkId, NodeId, Task, TaskId } from '../../../model/index.ts';
import { networksInUse } from './task-addresses.ts';

interface Usage {
  readonly nodeId: NodeId;
  readonly networks: readonly NetworkId[];
}

/** Counts the tasks of each node by network. Syncing a task replaces its entry, so syncs are idempotent. */
export class NodeNetworks {
  readonly #byTask = new IdMap<TaskId, Usage>();
  readonly #byNode = new Map<NodeId, Map<NetworkId, number>>();

  clear(): void {
    this.#byTask.clear();
    this.#byNode.clear();
  }

  /** Returns the networks in which a node has tasks. */
  of(id: NodeId): Iterable<NetworkId> {
    return this.#byNode.get(id)?.keys() ?? [];
  }

  /** Records a task's current state. Calls `onChange` for a node that gained its first or lost its last task in a network. */
  sync(id: TaskId, task: Task | undefined, onChange: (nodeId: NodeId) => void): void {
    const before = this.#byTask.get(id);
    const networks = networksInUse(task);
    if (task?.NodeID !== undefined && networks.length > 0) {
      const usage = { nodeId: task.NodeID, networks };
      this.#byTask.set(id, usage);
      this.#count(usage, 1, onChange);
    } else if (before !== undefined) this.#byTask.delete(id);
    if (before !== undefined) this.#count(before, -1, onChange);
  }

  #count({ nodeId, networks }: Usage, delta: 1 | -1, onChange: (nodeId: NodeId) => void): void {
    const counts = this.#byNode.get(nodeId) ?? new Map<NetworkId, number>();
    const size = counts.size;
    for (const network of networks) {
      const count = (counts.get(network) ?? 0) + delta;
      if (count === 0) counts.delete(network);
      else counts.set(network, count);
    }
    if (counts.size === size) return;
    if (counts.size === 0) this.#byNode.delete(nodeId);
    else this.#byNode.set(nodeId, counts);
    onChange(nodeId);
  }
}
