import type { Cancel, Instant } from '../../../base/index.ts';
import { awaitsCallers, awaitsPreStop, currentOperationOf } from '../../../control/index.ts';
import { compareStates, isTerminal, type NetworkId, type Node, type NodeId, type Task } from '../../../model/index.ts';
import { type NetworksChange, type RemoteManager, rpcError } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import { lossOf } from '../liveness/node-states.ts';
import { UnresponsiveManagers } from '../liveness/unresponsive-managers.ts';
import { AckTracker, type AckTrackerOptions, type NetworkSubscriber } from './acknowledgments.ts';
import { BusyTasks, type BusyTasksOptions, type StoppingTask } from './busy-tasks.ts';
import { DrainRound, type QueryManager } from './drain-round.ts';
import { ManagerContact } from './manager-contact.ts';
import { findIngressId } from './records.ts';

/**
 * Up to this many rounds, tasks share a round only if they have the same networks, so that no task waits for the nodes
 * of another network. Beyond it, at most two rounds start per interval. A query lasts at most 30 seconds, so the queries
 * normally stay below the limit of concurrent `networks.sync` calls.
 */
const MAX_SEPARATE_ROUNDS = 96;
const SHARED_ROUND_INTERVAL_MS = 200;

export interface EndpointDrainerOptions extends AckTrackerOptions, BusyTasksOptions {
  readonly managers: () => readonly RemoteManager[];
  /** Absent if there are no other managers. */
  readonly queryManager?: QueryManager;
}

/** Stopping tasks that have the same networks. */
interface DrainGroup {
  readonly networks: readonly NetworkId[];
  /** A Raft index at which all of the tasks have been removed from the load balancers. */
  index: number;
  readonly tasks: StoppingTask[];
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
  readonly #busy: BusyTasks;
  readonly #rounds = new Set<DrainRound>();
  /** Nodes that may be running, but have no session owner. Each is waited for until it has made one round time out. */
  readonly #unowned = new Map<NodeId, 'awaited' | 'timed out'>();
  /** The number of nodes of each session owner. Owners without nodes are absent. */
  readonly #ownedCounts = new Map<NodeId, number>();
  readonly #unresponsive: UnresponsiveManagers;
  readonly #contact: ManagerContact;
  /** The uptime at which a node that had lost its manager last found a new one. */
  #lastReconnectAt: Instant = Number.NEGATIVE_INFINITY;
  #managers: ReadonlySet<NodeId> = new Set();
  /** The tasks whose round has not started yet, grouped by their networks. */
  readonly #waiting = new Map<string, DrainGroup>();
  /** Set while shared rounds may not start. */
  #cancelInterval: Cancel | undefined;

  constructor(options: EndpointDrainerOptions) {
    this.#options = options;
    this.#acks = new AckTracker(options);
    this.#busy = new BusyTasks(options);
    this.#unresponsive = new UnresponsiveManagers({
      clock: options.clock,
      isManager: (id) => this.#managers.has(id),
      // Probe with the current index, because a lagging manager would delay task shutdown just like an unreachable one.
      probe: (manager, signal) => this.#query(manager, { index: options.view.index, networks: [] }, signal),
    });
    this.#contact = new ManagerContact({
      uptimeNow: options.uptimeNow,
      // Even a lagging manager responds to index 0 immediately, as long as it has a leader.
      probe: (manager, signal) => this.#query(manager, { index: 0, networks: [] }, signal),
    });
  }

  /** Rebuilds the state by scanning all nodes. */
  start(): void {
    this.clear();
    this.#managers = this.#managerIds();
    for (const node of this.#options.view.list('node')) this.onNodeChanged(undefined, node);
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
    if (NodeID === undefined || NetworksAttachments.length === 0 || !shouldStop(this.#options.view, task)) return;
    // Use the previous state, because the leader may set a terminal state in the same change that shuts the task down.
    const { State } = (before ?? task).Status;
    if ((before !== undefined && shouldStop(this.#options.view, before)) || isTerminal(State)) return;
    // A task that was not running is in no load balancer, so its networks need no acknowledgment.
    const networks = State === 'running' ? NetworksAttachments.map(({ Network }) => Network) : [];
    const key = networks.join(' ');
    const group = this.#waiting.get(key) ?? { networks, index: 0, tasks: [] };
    group.index = this.#options.view.index;
    const operation = currentOperationOf(this.#options.view, task);
    group.tasks.push({ taskId: ID, nodeId: NodeID, since: this.#options.clock.now(), operation });
    // Defer to a microtask, so that all entries applied in this turn share their rounds.
    if (!this.#waiting.has(key)) void Promise.resolve().then(() => this.#startRounds());
    this.#waiting.set(key, group);
  }

  onNodeChanged(before: Node | undefined, after: Node | undefined): void {
    const id = (after ?? before)?.ID;
    if (id === undefined) return;
    const [from, to] = [before?.Internal.SessionOwner, after?.Internal.SessionOwner];
    const hasFoundManager = before?.Status.State === 'unknown' && from === undefined && to !== undefined;
    if (hasFoundManager) this.#lastReconnectAt = this.#options.uptimeNow();
    this.#trackNode(id, after, from !== to);
    if (from !== to) this.#countMove(from, to);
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
    for (const round of this.#rounds) {
      for (const removed of before.difference(current)) round.stopWaitingForManager(removed);
      round.advance();
    }
  }

  /** Must be called after all changes of a commit have been processed. */
  onCommit(): void {
    this.#acks.onCommit();
    for (const round of this.#rounds) round.advance();
  }

  clear(): void {
    this.#acks.clear();
    this.#busy.clear();
    for (const round of this.#rounds) round.cancel();
    this.#rounds.clear();
    this.#unowned.clear();
    this.#ownedCounts.clear();
    this.#unresponsive.clear();
    this.#contact.clear();
    this.#waiting.clear();
    this.#cancelInterval?.();
    this.#cancelInterval = undefined;
  }

  #managerIds(): ReadonlySet<NodeId> {
    return new Set(this.#options.managers().map(({ nodeId }) => nodeId));
  }

  /** Updates the rounds that wait for a node. `hasMoved` is true if the node's session owner has changed. */
  #trackNode(id: NodeId, node: Node | undefined, hasMoved: boolean): void {
    const owner = node?.Internal.SessionOwner;
    const isOwned = owner !== undefined && this.#managers.has(owner);
    const isUnowned = node !== undefined && !isOwned && mayBeRunning(node);
    // Most changes, such as those of a node's addresses, do not affect its session.
    if (!hasMoved && isUnowned === this.#unowned.has(id)) return;
    if (!isUnowned) this.#unowned.delete(id);
    else if (!this.#unowned.has(id)) this.#unowned.set(id, 'awaited');
    // A node whose own daemon has stopped is `disconnected` instead.
    const hasLostManager = isUnowned && node.Status.State === 'unknown';
    for (const round of this.#rounds) {
      if (!isUnowned) round.stopWaitingForNode(id);
      if (node === undefined || !round.affects(node)) continue;
      if (isOwned || hasLostManager) round.restartTimeout();
      if (isUnowned) round.waitForNode(id);
      // The new owner may have responded before the node moved to it, so query it again.
      if (isOwned) round.queryAgain(owner);
    }
  }

  /**
   * Counts a change of a node's session owner. A manager that has lost its last node has nothing to confirm. This is
   * what ends the wait for a failed manager, whose nodes are then waited for one by one.
   */
  #countMove(from: NodeId | undefined, to: NodeId | undefined): void {
    if (to !== undefined) this.#ownedCounts.set(to, (this.#ownedCounts.get(to) ?? 0) + 1);
    if (from === undefined) return;
    const remaining = (this.#ownedCounts.get(from) ?? 0) - 1;
    if (remaining > 0) this.#ownedCounts.set(from, remaining);
    else this.#ownedCounts.delete(from);
    if (!this.#mayHaveNodes(from)) for (const round of this.#rounds) round.stopWaitingForManager(from);
  }

  #mayHaveNodes(manager: NodeId): boolean {
    return manager === this.#options.nodeId || this.#ownedCounts.has(manager);
  }

  #startRounds(): void {
    for (const [key, group] of this.#waiting) {
      if (group.networks.length > 0 && this.#rounds.size >= MAX_SEPARATE_ROUNDS) continue;
      this.#waiting.delete(key);
      this.#drain([group]);
    }
    if (this.#waiting.size === 0 || this.#cancelInterval !== undefined) return;
    this.#cancelInterval = this.#options.clock.after(SHARED_ROUND_INTERVAL_MS, () => {
      this.#cancelInterval = undefined;
      this.#startRounds();
    });
    // All nodes are on the ingress network, so its tasks never share a round with the others.
    const ingress = findIngressId(this.#options.view);
    const shared = Map.groupBy(this.#waiting.values(), ({ networks }) => networks.some((id) => id === ingress));
    this.#waiting.clear();
    for (const groups of shared.values()) this.#drain(groups);
  }

  #query(manager: NodeId, change: NetworksChange, signal: AbortSignal): Promise<number> {
    const { nodeId, queryManager = rejectQuery } = this.#options;
    return manager === nodeId ? this.waitForAcks(change) : queryManager(manager, change, signal);
  }

  #drain(groups: readonly DrainGroup[]): void {
    const networks = [...new Set(groups.flatMap((group) => group.networks))];
    const index = Math.max(...groups.map((group) => group.index));
    this.#startRound({ index, networks }, () => this.#busy.release(groups.flatMap((group) => group.tasks)));
  }

  /** Calls `onDrained` when all nodes have applied the current state of the networks, unless `clear` is called first. */
  drainNetworks(networks: ReadonlySet<NetworkId>, onDrained: () => void): void {
    this.#startRound({ index: this.#options.view.index, networks: [...networks] }, onDrained);
  }

  #startRound(change: NetworksChange, onDrained: () => void): void {
    if (change.networks.length === 0) {
      onDrained();
      return;
    }
    const round = new DrainRound({
      ...this.#options,
      query: (...request) => this.#query(...request),
      change,
      unresponsive: this.#unresponsive,
      contact: this.#contact,
      lastReconnectAt: () => this.#lastReconnectAt,
      onNodesTimedOut: (nodes) => {
        for (const id of nodes) this.#unowned.set(id, 'timed out');
      },
      onComplete: () => {
        this.#rounds.delete(round);
        onDrained();
      },
    });
    this.#rounds.add(round);
    for (const [id, state] of this.#unowned) {
      const node = state === 'awaited' ? this.#options.view.get('node', id) : undefined;
      if (node !== undefined && round.affects(node)) round.waitForNode(id);
    }
    for (const manager of this.#managers) if (this.#mayHaveNodes(manager)) round.query(manager);
    round.advance();
  }
}

async function rejectQuery(): Promise<never> {
  throw rpcError('peer-unreachable', { reason: 'this manager has no transport to other managers' });
}

function mayBeRunning(node: Node): boolean {
  return node.Status.State !== 'down' && lossOf(node) !== 'host';
}

function shouldStop(view: View, task: Task): boolean {
  return compareStates(task.DesiredState, 'complete') > 0 && !awaitsPreStop(view, task) && !awaitsCallers(task);
}
