import type { IdMap } from '../../base/index.ts';
import type { NodeId, Task } from '../../model/index.ts';

/** Stale IDs are swept from a node's list once they exceed both this number and half of the list. */
const MAX_STALE_IDS = 32;

interface TaskList {
  ids: string[];
  /** The number of entries in `ids` whose task is no longer on the node. */
  staleCount: number;
}

/**
 * Task IDs by node.
 *
 * Each node has an append-only list. Removal is lazy: stale IDs are swept when the list is read or when more than half
 * of it is stale. Tracking positions for immediate removal would cost 30 bytes per task and a fifth of the commit time
 * of each placement (see the `scheduler` benchmark).
 */
export class NodeTasks {
  readonly #rows: Pick<IdMap<string, Task>, 'get'>;
  readonly #nodes = new Map<NodeId, TaskList>();

  /** @param rows The task table. It must already reflect a write when this index is updated. */
  constructor(rows: Pick<IdMap<string, Task>, 'get'>) {
    this.#rows = rows;
  }

  /** Returns the IDs of the node's tasks in assignment order. */
  get(nodeId: NodeId): readonly string[] {
    const list = this.#nodes.get(nodeId);
    if (list === undefined) return [];
    if (list.staleCount > 0) this.#sweep(nodeId, list);
    return list.ids;
  }

  add(nodeId: NodeId, id: string): void {
    const list = this.#nodes.get(nodeId);
    if (list === undefined) this.#nodes.set(nodeId, { ids: [id], staleCount: 0 });
    else list.ids.push(id);
  }

  /** Records that one previously added task has left the node. */
  remove(nodeId: NodeId): void {
    const list = this.#nodes.get(nodeId);
    if (list === undefined) return;
    list.staleCount++;
    if (list.staleCount === list.ids.length) this.#nodes.delete(nodeId);
    else if (list.staleCount > MAX_STALE_IDS && list.staleCount * 2 > list.ids.length) this.#sweep(nodeId, list);
  }

  #sweep(nodeId: NodeId, list: TaskList): void {
    // The set removes duplicates: a task that left the node and returned is listed twice.
    const liveIds = new Set(list.ids.filter((id) => this.#rows.get(id)?.NodeID === nodeId));
    list.ids = [...liveIds];
    list.staleCount = 0;
  }
}
