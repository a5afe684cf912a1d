import type { Random } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';

/** Tracks the cluster's managers and chooses which one this node connects to. It never chooses the node itself. */
export class KnownManagers {
  readonly #self: NodeId;
  #managers: readonly RemoteManager[];
  #cursor: number;
  #preferred: NodeId | undefined;
  /** The last result of `next`. */
  #last: NodeId | undefined;

  /** Starts at a random manager, to spread the nodes across the managers. */
  constructor(self: NodeId, managers: readonly RemoteManager[], random: Random) {
    this.#self = self;
    this.#managers = managers;
    this.#cursor = random.below(Math.max(1, managers.length));
  }

  get all(): readonly RemoteManager[] {
    return this.#managers;
  }

  /** Replaces the list and returns true if it changed. An empty list is ignored, because it prevents reconnecting. */
  update(managers: readonly RemoteManager[]): boolean {
    if (managers.length === 0 || JSON.stringify(managers) === JSON.stringify(this.#managers)) return false;
    this.#managers = managers;
    return true;
  }

  get hasOthers(): boolean {
    return this.#others.length > 0;
  }

  /** All managers except this node. */
  get others(): readonly NodeId[] {
    return this.#others.map(({ nodeId }) => nodeId);
  }

  /**
   * Returns the manager for the next connection attempt, in round-robin order. Unless it is preferred, suggested or the only one, a
   * manager is never returned twice in a row, because an attempt to reach a dead host takes seconds.
   */
  next(suggested?: NodeId): NodeId | undefined {
    const others = this.#others;
    const preferred = others.find(({ nodeId }) => nodeId === (this.#preferred ?? suggested));
    this.#preferred = undefined;
    // Each manager lists itself first, so an update can move the last manager to the cursor.
    if (preferred === undefined && others[this.#cursor % others.length]?.nodeId === this.#last) this.#cursor++;
    this.#last = (preferred ?? others[this.#cursor++ % others.length])?.nodeId;
    return this.#last;
  }

  /** Returns all other managers, starting with a different one on each call. */
  rotated(): readonly NodeId[] {
    const { others } = this;
    const first = this.#cursor++ % Math.max(1, others.length);
    return [...others.slice(first), ...others.slice(0, first)];
  }

  /** Makes this manager the target of the next attempt. */
  prefer(nodeId: NodeId): void {
    this.#preferred = nodeId;
  }

  /** Returns the manager's `host:port`. */
  addressOf(nodeId: NodeId): string | undefined {
    return this.#managers.find((manager) => manager.nodeId === nodeId)?.address;
  }

  get #others(): readonly RemoteManager[] {
    return this.#managers.filter(({ nodeId }) => nodeId !== this.#self);
  }
}
