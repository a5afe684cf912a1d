import { affectsMembership } from '../../control/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';
import type { Commit, View } from '../../store/index.ts';
import type { PeerState } from './messages.ts';

/** The Raft thread needs the nodes that are or should be Raft members, or may still have a manager certificate. */
const isRelevant = (node: Node): boolean => affectsMembership(node) || node.Internal.ManagerCertExpiry !== undefined;

/** Publishes changes to the data for authorizing other managers. It scans all nodes only at startup and on restore. */
export class PeerTracker {
  readonly #view: View;
  readonly #publish: (peerState: PeerState) => void;
  readonly #relevantNodes = new Set<NodeId>();
  #isCurrent = false;
  #addresses: readonly RemoteManager[];
  #isPublishScheduled = false;

  constructor(view: View, addresses: readonly RemoteManager[], publish: (peerState: PeerState) => void) {
    this.#view = view;
    this.#addresses = addresses;
    this.#publish = publish;
    this.onRestored();
  }

  /** Must be called synchronously for every commit. */
  onCommit({ changes }: Commit): void {
    for (const { table, before, after } of changes) {
      if (table === 'cluster') this.#schedulePublish();
      if (table !== 'node') continue;
      if (after !== undefined && isRelevant(after)) this.#relevantNodes.add(after.ID);
      else if (before === undefined || !this.#relevantNodes.delete(before.ID)) continue;
      this.#schedulePublish();
    }
  }

  onRestored(): void {
    this.#relevantNodes.clear();
    for (const node of this.#view.list('node')) if (isRelevant(node)) this.#relevantNodes.add(node.ID);
    this.#schedulePublish();
  }

  /** Records whether the local store has caught up with the cluster. */
  setCurrent(isCurrent: boolean): void {
    this.#isCurrent = isCurrent;
    this.#schedulePublish();
  }

  setAddresses(addresses: readonly RemoteManager[]): void {
    this.#addresses = addresses;
    this.#schedulePublish();
  }

  /** Coalesces synchronous changes into one update. */
  #schedulePublish(): void {
    if (this.#isPublishScheduled) return;
    this.#isPublishScheduled = true;
    queueMicrotask(() => {
      this.#isPublishScheduled = false;
      const nodes = [...this.#relevantNodes].flatMap((id) => this.#view.get('node', id) ?? []);
      this.#publish({ cluster: this.#view.cluster(), nodes, isCurrent: this.#isCurrent, addresses: this.#addresses });
    });
  }
}
