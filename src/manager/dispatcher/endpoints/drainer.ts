import type { Instant } from '../../../base/index.ts';
import {
  compareStates,
  isTerminal,
  type NetworkId,
  type Node,
  type NodeId,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import { type NetworksChange, type RemoteManager, rpcError } from '../../../rpc/index.ts';
import { UnresponsiveManagers } from '../liveness/unresponsive-managers.ts';
import { AckTracker, type AckTrackerOptions, type NetworkSubscriber } from './acknowledgments.ts';
import { DrainRound, type QueryManager } from './drain-round.ts';

/** How long to wait for a node that has no manager. Agent failover and daemon restarts take less than this. */
const RECONNECT_TIMEOUT_MS = 10_000;

export interface EndpointDrainerOptions extends AckTrackerOptions {
  readonly managers: () => readonly RemoteManager[];
  /** Absent if there are no other managers. */
  readonly queryManager?: QueryManager;
  /** Notifies a node that these tasks have been drained. Does nothing if the node has no session with this manager. */
  readonly notifyDrained: (nodeId: NodeId, tasks: readonly TaskId[]) => void;
}

/** The tasks that were removed from the load balancers in one event loop turn. */
interface DrainBatch {
  readonly networks: Set<NetworkId>;
  readonly tasks: Map<NodeId, TaskId[]>;
}

/**
 * Notifies this manager's nodes when their stopping tasks no longer receive new connections.
 *
 * The commit that shuts a task down also removes its endpoint from the load balancers. A drain round then finds out
 * when all nodes have applied that change, with one query per manager regardless of the number of tasks and nodes. None
 * of this is persisted, so a new session starts the drain again.
 */
export class EndpointDrainer {
  readonly #options: EndpointDrainerOptions;
  readonly #acks: AckTracker;
  readonly #rounds = new Set<DrainRound>();
  /** Nodes without a session owner, and the time at which they lost it. */
  readonly #unownedSince = new Map<NodeId, Instant>();
  readonly #unresponsive: UnresponsiveManagers;
  #managers: ReadonlySet<NodeId> = new Set();
  #batch: DrainBatch | undefined;

  constructor(options: EndpointDrainerOptions) {
    this.#options = options;
    this.#acks = new AckTracker(options);
    this.#unresponsive = new UnresponsiveManagers({
      clock: options.clock,
      isManager: (id) => this.#managers.has(id),
      // Probe with the current index, because a lagging manager would delay task shutdown just like an unreachable one.
      probe: (manager, signal) => this.#query(manager, { index: options.view.index, networks: [] }, signal),
    });
  }

  /**
   * Rebuilds the state by scanning all nodes. `hasSession` returns whether a node has a live session with this manager.
   * The store may still list this manager as the owner of sessions from before a restart.
   */
  start(hasSession: (nodeId: NodeId) => boolean): void {
    const { nodeId, view } = this.#options;
    this.clear();
    this.#managers = this.#managerIds();
    for (const node of view.list('node')) {
      this.onNodeChanged(undefined, node);
      if (node.Internal.SessionOwner === nodeId && !hasSession(node.ID)) this.onSessionClosed(node.ID);
    }
  }

  /** Handles a manager's drain query. See `AckTracker.waitForAll`. */
  waitForAcks(change: NetworksChange): Promise<number> {
    return this.#acks.waitForAll(change);
  }

  /** Drains the node's stopping tasks again, because the new session may have missed an earlier notification. */
  onSessionOpened(nodeId: NodeId): void {
    this.#acks.onSessionOpened(nodeId);
    for (const task of this.#options.view.tasksOfNode(nodeId)) this.onTaskChanged({ after: task });
  }

  onSessionClosed(nodeId: NodeId): void {
    this.#acks.onSessionClosed(nodeId);
  }

  onApplied(session: NetworkSubscriber): void {
    this.#acks.onApplied(session);
  }

  /** Handles a change to a task on one of this manager's nodes. This is cheap if the task is not being stopped. */
  onTaskChanged({ before, after: task }: { readonly before?: Task; readonly after?: Task }): void {
    if (task === undefined) return;
    const { ID, Internal, NodeID, NetworksAttachments = [] } = task;
    // A standalone container has already been stopped by its engine.
    if (Internal.Attachment !== undefined) return;
    if (NodeID === undefined || NetworksAttachments.length === 0 || !shouldStop(task)) return;
    // Use the previous state, because the leader may set a terminal state in the same change that shuts the task down.
    const { State } = (before ?? task).Status;
    if ((before !== undefined && shouldStop(before)) || isTerminal(State)) return;
    this.#batch ??= this.#startBatch();
    const { networks, tasks } = this.#batch;
    tasks.set(NodeID, [...(tasks.get(NodeID) ?? []), ID]);
    // A task that was not running is in no load balancer, so its networks need no acknowledgment.
    if (State === 'running') for (const { Network } of NetworksAttachments) networks.add(Network);
  }

  onNodeChanged(before: Node | undefined, after: Node | undefined): void {
    const id = (after ?? before)?.ID;
    if (id === undefined) return;
    const hasMoved = after?.Internal.SessionOwner !== before?.Internal.SessionOwner;
    this.#trackNode(id, after, hasMoved);
    this.#acks.onNodeChanged(id, after);
  }

  /**
   * Handles a possible change to the list of managers. If it changed, all nodes are scanned, because their recorded
   * session owner may have become or ceased to be a manager.
   */
  onManagersChanged(): void {
    const [before, current] = [this.#managers, this.#managerIds()];
    const changed = before.symmetricDifference(current);
    if (changed.size === 0) return;
    this.#managers = current;
    for (const node of this.#options.view.list('node')) {
      const { SessionOwner } = node.Internal;
      if (SessionOwner !== undefined && changed.has(SessionOwner)) this.#trackNode(node.ID, node, true);
    }
    for (const round of this.#rounds)
      for (const removed of before.difference(current)) round.stopWaitingForManager(removed);
  }

  /** Must be called after all changes of a commit have been processed. */
  onCommit(): void {
    this.#acks.onCommit();
    for (const round of this.#rounds) round.finishIfComplete();
  }

  clear(): void {
    this.#acks.clear();
    for (const round of this.#rounds) round.cancel();
    this.#rounds.clear();
    this.#unownedSince.clear();
    this.#unresponsive.clear();
    this.#batch = undefined;
  }

  #managerIds(): ReadonlySet<NodeId> {
    return new Set(this.#options.managers().map(({ nodeId }) => nodeId));
  }

  /** Updates the rounds that wait for a node. `hasMoved` is true if the node's session owner has changed. */
  #trackNode(id: NodeId, node: Node | undefined, hasMoved: boolean): void {
    const owner = node?.Internal.SessionOwner;
    const isOwned = owner !== undefined && this.#managers.has(owner);
    const isUnowned = node !== undefined && !isOwned && node.Status.State !== 'down';
    if (!isUnowned) this.#unownedSince.delete(id);
    else if (!this.#unownedSince.has(id)) this.#unownedSince.set(id, this.#options.clock.now());
    for (const round of this.#rounds) {
      if (!isUnowned) round.stopWaitingForNode(id);
      if (node === undefined || !hasMoved || !round.affects(node)) continue;
      if (isUnowned) round.waitForNode(id);
      // The new owner may have responded before the node moved to it, so query it again.
      if (isOwned) round.queryAgain(owner);
    }
  }

  /** Starts a batch that is drained in a later microtask, so that all entries applied in this turn share one round. */
  #startBatch(): DrainBatch {
    const batch: DrainBatch = { networks: new Set(), tasks: new Map() };
    Promise.resolve().then(() => {
      if (this.#batch !== batch) return;
      this.#batch = undefined;
      this.#drain(batch);
    });
    return batch;
  }

  #query(manager: NodeId, change: NetworksChange, signal: AbortSignal): Promise<number> {
    const { nodeId, queryManager = rejectQuery } = this.#options;
    return manager === nodeId ? this.waitForAcks(change) : queryManager(manager, change, signal);
  }

  #drain({ networks, tasks }: DrainBatch): void {
    this.drainNetworks(networks, () => {
      for (const [nodeId, ids] of tasks) this.#options.notifyDrained(nodeId, ids);
    });
  }

  /** Calls `onDrained` when all nodes have applied the current state of the networks, unless `clear` is called first. */
  drainNetworks(networks: ReadonlySet<NetworkId>, onDrained: () => void): void {
    const { view, clock } = this.#options;
    if (networks.size === 0) {
      onDrained();
      return;
    }
    const round = new DrainRound({
      ...this.#options,
      query: (manager, change, signal) => this.#query(manager, change, signal),
      change: { index: view.index, networks: [...networks] },
      unresponsive: this.#unresponsive,
      onComplete: () => {
        this.#rounds.delete(round);
        onDrained();
      },
    });
    this.#rounds.add(round);
    for (const [id, since] of this.#unownedSince) {
      const node = view.get('node', id);
      if (clock.now() < since + RECONNECT_TIMEOUT_MS && node !== undefined && round.affects(node))
        round.waitForNode(id);
    }
    for (const manager of this.#managers) round.query(manager);
    round.finishIfComplete();
  }
}

async function rejectQuery(): Promise<never> {
  throw rpcError('peer-unreachable', { reason: 'this manager has no transport to other managers' });
}

function shouldStop({ DesiredState }: Task): boolean {
  return compareStates(DesiredState, 'complete') > 0;
}
