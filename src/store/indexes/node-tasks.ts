import type { IdMap } from '../../base/index.ts';
import type { NodeId, Task } from '../../model/index.ts';

/** Ids that left a node may stay in its list up to this number, or half of it. */
const MAX_LEFT = 32;

interface Listed {
  ids: string[];
  /** How many of `ids` are not there any more. */
  left: number;
}

/**
 * Ids of tasks by their node. A list a node, to which an id is added at its end and from which it is taken out when half have gone or
 * somebody reads: to find its place at once would cost each task 30 bytes, and each placement a fifth of what committing it takes
 * (bench `scheduler`).
 */
export class NodeTasks {
  readonly #rows: Pick<IdMap<string, Task>, 'get'>;
  readonly #nodes = new Map<NodeId, Listed>();

  /** `rows` is the table of tasks; it shows a write before this index is told of it. */
  constructor(rows: Pick<IdMap<string, Task>, 'get'>) {
    this.#rows = rows;
  }

  /** In the order in which they came to the node. */
  of(nodeId: NodeId): readonly string[] {
    const listed = this.#nodes.get(nodeId);
    if (listed === undefined) return [];
    if (listed.left > 0) this.#sweep(nodeId, listed);
    return listed.ids;
  }

  add(nodeId: NodeId, id: string): void {
    const listed = this.#nodes.get(nodeId);
    if (listed === undefined) this.#nodes.set(nodeId, { ids: [id], left: 0 });
    else listed.ids.push(id);
  }

  /** A task that was added is on the node no more. */
  remove(nodeId: NodeId): void {
    const listed = this.#nodes.get(nodeId);
    if (listed === undefined) return;
    listed.left++;
    if (listed.left === listed.ids.length) this.#nodes.delete(nodeId);
    else if (listed.left > MAX_LEFT && listed.left * 2 > listed.ids.length) this.#sweep(nodeId, listed);
  }

  #sweep(nodeId: NodeId, listed: Listed): void {
    // One that left and came back is listed twice.
    const there = new Set(listed.ids.filter((id) => this.#rows.get(id)?.NodeID === nodeId));
    listed.ids = [...there];
    listed.left = 0;
  }
}
