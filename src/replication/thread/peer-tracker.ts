import { concernsMembers } from '../../control/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';
import type { Commit, View } from '../../store/index.ts';
import type { KnownPeers } from './messages.ts';

/** Whether the thread of the log has to know of a node: it shares the log, should, or may have the certificate of one that does. */
const isConcerned = (node: Node): boolean => concernsMembers(node) || node.Internal.ManagerUntil !== undefined;

/** Tells what other managers are judged by, whenever that changes. Walks all nodes only when a snapshot took the place of the state. */
export class PeerNews {
  readonly #view: View;
  readonly #tell: (known: KnownPeers) => void;
  readonly #concerned = new Set<NodeId>();
  #isCurrent = false;
  #addresses: readonly RemoteManager[];
  #isTelling = false;

  constructor(view: View, addresses: readonly RemoteManager[], tell: (known: KnownPeers) => void) {
    this.#view = view;
    this.#addresses = addresses;
    this.#tell = tell;
    this.noteRestored();
  }

  /** Every commit, in the turn that applied it. */
  noteCommit({ changes }: Commit): void {
    for (const { table, before, after } of changes) {
      if (table === 'cluster') this.#tellSoon();
      if (table !== 'node') continue;
      if (after !== undefined && isConcerned(after)) this.#concerned.add(after.ID);
      else if (before === undefined || !this.#concerned.delete(before.ID)) continue;
      this.#tellSoon();
    }
  }

  noteRestored(): void {
    this.#concerned.clear();
    for (const node of this.#view.list('node')) if (isConcerned(node)) this.#concerned.add(node.ID);
    this.#tellSoon();
  }

  /** Whether the state is the cluster's now. */
  noteCurrent(isCurrent: boolean): void {
    this.#isCurrent = isCurrent;
    this.#tellSoon();
  }

  noteAddresses(addresses: readonly RemoteManager[]): void {
    this.#addresses = addresses;
    this.#tellSoon();
  }

  /** Once for all that a turn brings. */
  #tellSoon(): void {
    if (this.#isTelling) return;
    this.#isTelling = true;
    queueMicrotask(() => {
      this.#isTelling = false;
      const nodes = [...this.#concerned].flatMap((id) => this.#view.get('node', id) ?? []);
      this.#tell({ cluster: this.#view.cluster(), nodes, isCurrent: this.#isCurrent, addresses: this.#addresses });
    });
  }
}
