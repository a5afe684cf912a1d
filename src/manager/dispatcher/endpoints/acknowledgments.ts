import type { Cancel, Clock, RucheError } from '../../../base/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';

/** So long a change waits for a node that is up and does not confirm it, ms: a daemon may restart meanwhile, also on a busy machine. */
const PATIENCE_MS = 10_000;

/** The session of a node that is told of a network. */
export type Follower = Pick<Session, 'nodeId' | 'hasConfirmed'>;

export interface ConfirmationsOptions {
  readonly nodeId: NodeId;
  readonly view: View;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly followers: (network: NetworkId) => Iterable<Follower>;
}

interface Wait {
  readonly change: NetworksChange;
  /** Unknown before this manager shows the change itself. */
  missing: Set<NodeId> | undefined;
  readonly resolve: (index: number) => void;
  readonly reject: (why: RucheError) => void;
  readonly cancelAlarm: Cancel;
}

/**
 * Whether the nodes of this manager hold a change of their networks in their kernels. Counts nodes only while somebody asks, and then those that
 * were told of the change. One that was waited for in vain is not waited for again until it has confirmed all that it was told.
 */
export class Confirmations {
  readonly #options: ConfirmationsOptions;
  readonly #waits = new Set<Wait>();
  /** Nodes whose last session was here, until the store shows them elsewhere. */
  readonly #lost = new Set<NodeId>();
  readonly #late = new Set<NodeId>();

  constructor(options: ConfirmationsOptions) {
    this.#options = options;
  }

  /** Resolves when no node of this manager does without the change, with the index that it shows by then. */
  all(change: NetworksChange): Promise<number> {
    return new Promise((resolve, reject) => {
      const cancelAlarm = this.#options.clock.after(PATIENCE_MS, () => this.#giveUp(wait));
      const wait: Wait = { change, missing: undefined, resolve, reject, cancelAlarm };
      this.#waits.add(wait);
      this.#look(wait);
    });
  }

  /** After the notes of a commit. */
  noteCommit(): void {
    for (const wait of this.#waits) this.#look(wait);
  }

  noteApplied(session: Follower): void {
    const { nodeId } = session;
    if (session.hasConfirmed(Number.POSITIVE_INFINITY)) this.#late.delete(nodeId);
    for (const wait of this.#waits) if (session.hasConfirmed(wait.change.index)) this.#found(wait, nodeId);
  }

  noteOpened(nodeId: NodeId): void {
    this.#lost.delete(nodeId);
    this.#late.delete(nodeId);
  }

  /** The node has no session here any more, and what it holds is not known before it has another. */
  noteLost(nodeId: NodeId): void {
    this.#lost.add(nodeId);
  }

  /** One that is another manager's, or nobody's, is not this one's to wait for. */
  noteNode(nodeId: NodeId, after: Node | undefined): void {
    if (after?.Internal.Holder === this.#options.nodeId) return;
    if (!this.#lost.delete(nodeId)) return;
    for (const wait of this.#waits) this.#found(wait, nodeId);
  }

  clear(): void {
    for (const wait of this.#waits) {
      wait.cancelAlarm();
      wait.reject(storeError('no-leader'));
    }
    this.#waits.clear();
    this.#lost.clear();
    this.#late.clear();
  }

  #look(wait: Wait): void {
    const { change, missing } = wait;
    if (missing === undefined && this.#options.view.index >= change.index) wait.missing = this.#missing(change);
    this.#endIfFound(wait);
  }

  /** Walks the nodes that are part of the networks: they were told of the change, or are to be when they are back. */
  #missing({ index, networks }: NetworksChange): Set<NodeId> {
    const { view } = this.#options;
    const isPart = (id: NodeId) =>
      view.get('node', id)?.Internal.Attachments?.some(({ Network }) => networks.includes(Network)) === true;
    const missing = new Set([...this.#lost].filter(isPart));
    for (const network of networks)
      for (const session of this.#options.followers(network))
        if (!session.hasConfirmed(index)) missing.add(session.nodeId);
    return missing.difference(this.#late);
  }

  #found(wait: Wait, nodeId: NodeId): void {
    if (wait.missing?.delete(nodeId) === true) this.#endIfFound(wait);
  }

  #endIfFound(wait: Wait): void {
    if (wait.missing?.size !== 0 || !this.#waits.delete(wait)) return;
    wait.cancelAlarm();
    wait.resolve(this.#options.view.index);
  }

  #giveUp(wait: Wait): void {
    this.#waits.delete(wait);
    if (wait.missing === undefined) {
      // This manager lags behind.
      wait.reject(storeError('no-leader'));
      return;
    }
    const nodes = [...wait.missing];
    this.#options.log.warn({ nodes }, 'nodes do not take up a change of networks');
    for (const nodeId of nodes) this.#late.add(nodeId);
    wait.resolve(this.#options.view.index);
  }
}
