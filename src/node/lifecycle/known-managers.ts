import type { Random } from '../../base/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';

/** The managers of the cluster, and those that this node can go to: all others. */
export class KnownManagers {
  readonly #self: NodeId;
  #managers: readonly RemoteManager[];
  #at: number;
  #first: NodeId | undefined;

  /** Begins at any of them, so that not all nodes go to the same. */
  constructor(self: NodeId, managers: readonly RemoteManager[], random: Random) {
    this.#self = self;
    this.#managers = managers;
    this.#at = random.below(Math.max(1, managers.length));
  }

  get all(): readonly RemoteManager[] {
    return this.#managers;
  }

  /** Takes what a manager told; true when that is news. A list without anybody is none: there would be no way back. */
  learn(managers: readonly RemoteManager[]): boolean {
    if (managers.length === 0 || JSON.stringify(managers) === JSON.stringify(this.#managers)) return false;
    this.#managers = managers;
    return true;
  }

  get hasOthers(): boolean {
    return this.#others.length > 0;
  }

  /** All that this node can go to. */
  get others(): readonly NodeId[] {
    return this.#others.map(({ nodeId }) => nodeId);
  }

  /** For the next attempt: another one each time. */
  next(): NodeId | undefined {
    const others = this.#others;
    const first = others.find(({ nodeId }) => nodeId === this.#first);
    this.#first = undefined;
    if (first !== undefined) return first.nodeId;
    return others[this.#at++ % others.length]?.nodeId;
  }

  /** All that this node can go to, beginning with another one each time. */
  inTurn(): readonly NodeId[] {
    const { others } = this;
    const first = this.#at++ % Math.max(1, others.length);
    return [...others.slice(first), ...others.slice(0, first)];
  }

  /** The next attempt goes to this one. */
  prefer(nodeId: NodeId): void {
    this.#first = nodeId;
  }

  /** Host and port. */
  addressOf(nodeId: NodeId): string | undefined {
    return this.#managers.find((manager) => manager.nodeId === nodeId)?.address;
  }

  get #others(): readonly RemoteManager[] {
    return this.#managers.filter(({ nodeId }) => nodeId !== this.#self);
  }
}

/** Where a manager is looked for: as this node's own state has it, unless that may be old and the node was told of it. */
export function managerAddress(
  node: Node | undefined,
  told: string | undefined,
  isCurrent: boolean,
): string | undefined {
  const stored = node?.ManagerStatus?.Addr;
  return isCurrent ? (stored ?? told) : (told ?? stored);
}
