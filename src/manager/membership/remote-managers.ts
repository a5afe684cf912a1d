import { equalCanonical, type NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';
import type { Commit, View } from '../../store/index.ts';

/** Caches the list of managers and their addresses that is sent to agents. This manager is listed first. */
export class RemoteManagers {
  readonly #view: View;
  readonly #self: NodeId;
  #cached: readonly RemoteManager[] = [];
  #isCacheValid = false;

  constructor(view: View, self: NodeId) {
    this.#view = view;
    this.#self = self;
  }

  /** Must be called synchronously for every commit. */
  onCommit({ changes }: Commit): void {
    for (const { table, before, after } of changes)
      if (table === 'node' && before?.ManagerStatus !== after?.ManagerStatus) this.#isCacheValid = false;
  }

  /** Invalidates the cache after the store was restored from a snapshot. */
  onRestored(): void {
    this.#isCacheValid = false;
  }

  /** Returns the same array instance until the list changes. Scans all nodes after a manager's status has changed. */
  all(): readonly RemoteManager[] {
    if (this.#isCacheValid) return this.#cached;
    this.#isCacheValid = true;
    const found = this.#find();
    if (!equalCanonical(found, this.#cached)) this.#cached = found;
    return this.#cached;
  }

  #find(): readonly RemoteManager[] {
    const found: RemoteManager[] = [];
    for (const { ID, ManagerStatus } of this.#view.list('node')) {
      // A manager that is still joining Raft cannot serve agents yet.
      if (ManagerStatus === undefined || (ManagerStatus.Reachability === 'unknown' && ID !== this.#self)) continue;
      const manager = { nodeId: ID, address: ManagerStatus.Addr };
      if (ID === this.#self) found.unshift(manager);
      else found.push(manager);
    }
    return found;
  }
}
