import {
  isTerminal,
  type NetworkAttachment,
  type NetworkId,
  type Node,
  type NodeId,
  type Task,
  type TaskId,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isAssigned } from '../tasks/index.ts';

const nothing: readonly NetworkAttachment[] = [];

/**
 * The addresses of each network that are kept for nodes. A task has its own before it is placed, and its node needs one then: were all given to
 * tasks, none of them could run. So one is kept for each task that has no place yet, as far as there are nodes without.
 */
export class NodeReserve {
  /** Tasks that have addresses and no place, and how many of them each network has. */
  readonly #unplaced = new Map<TaskId, readonly NetworkAttachment[]>();
  readonly #counts = new Map<NetworkId, number>();
  /** Nodes without an address, by network; counted when it is asked, until a node changes. */
  readonly #bare = new Map<NetworkId, number>();

  clear(): void {
    for (const map of [this.#unplaced, this.#counts, this.#bare]) map.clear();
  }

  /** A task as it is now; gives the networks in which less may be kept than before. */
  noteTask(id: TaskId, task: Task | undefined): readonly NetworkAttachment[] {
    const isUnplaced = task !== undefined && !isAssigned(task) && !isTerminal(task.Status.State);
    const held = (isUnplaced && task.NetworksAttachments) || nothing;
    const before = this.enter(id, held);
    return held.length === 0 ? before : nothing;
  }

  /** What a task without a place has from now on; gives what it had. */
  enter(id: TaskId, attachments: readonly NetworkAttachment[]): readonly NetworkAttachment[] {
    const before = this.#unplaced.get(id) ?? nothing;
    this.#count(before, -1);
    this.#count(attachments, 1);
    if (attachments.length > 0) this.#unplaced.set(id, attachments);
    else this.#unplaced.delete(id);
    return before;
  }

  /** A node came or went, or its addresses changed. */
  noteNode(): void {
    this.#bare.clear();
  }

  /** Whether one more task may have one of `free` addresses; `nodeId` where it comes with its node. Walks the nodes where the network is nearly full. */
  allows(view: View, network: NetworkId, free: number, nodeId: NodeId | undefined): boolean {
    const node = nodeId === undefined ? undefined : view.get('node', nodeId);
    const unplaced = (this.#counts.get(network) ?? 0) + (node !== undefined && isIn(node, network) ? 0 : 1);
    return free > unplaced || free > this.#bareIn(view, network);
  }

  #count(attachments: readonly NetworkAttachment[], by: 1 | -1): void {
    for (const { Network } of attachments) {
      const count = (this.#counts.get(Network) ?? 0) + by;
      if (count === 0) this.#counts.delete(Network);
      else this.#counts.set(Network, count);
    }
  }

  #bareIn(view: View, network: NetworkId): number {
    let bare = this.#bare.get(network);
    if (bare !== undefined) return bare;
    bare = 0;
    for (const node of view.list('node')) if (!isIn(node, network)) bare++;
    this.#bare.set(network, bare);
    return bare;
  }
}

function isIn({ Internal }: Node, network: NetworkId): boolean {
  return Internal.Attachments?.some(({ Network }) => Network === network) === true;
}
