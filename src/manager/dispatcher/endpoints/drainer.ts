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
import { SilentManagers } from '../liveness/unresponsive-managers.ts';
import { Confirmations, type ConfirmationsOptions, type Follower } from './acknowledgments.ts';
import { type AskManager, Round } from './drain-round.ts';

/** A node without a manager is waited for as long as that, ms: agents find another one, and daemons restart, in less. */
const ABSENCE_MS = 10_000;

export interface WithdrawalsOptions extends ConfirmationsOptions {
  readonly managers: () => readonly RemoteManager[];
  /** Where there are others. */
  readonly askManager?: AskManager;
  /** Nothing where the node has no session here. */
  readonly tell: (nodeId: NodeId, tasks: readonly TaskId[]) => void;
}

/** Tasks that were taken out of the balancers in one turn. */
interface Group {
  readonly networks: Set<NetworkId>;
  readonly tasks: Map<NodeId, TaskId[]>;
}

/**
 * Tells the nodes of this manager which of the tasks that they are to stop get no connections any more. What is to be stopped is out of the
 * balancers with the commit that says so; a round of questions, one for each manager however many tasks and nodes there are, finds out when all
 * nodes have taken note. Nothing of it is written down: whoever lost the answer asks anew.
 */
export class Withdrawals {
  readonly #options: WithdrawalsOptions;
  readonly #confirmations: Confirmations;
  readonly #rounds = new Set<Round>();
  /** Nodes that no manager answers for, and since when. */
  readonly #absent = new Map<NodeId, Instant>();
  readonly #silent: SilentManagers;
  #managers: ReadonlySet<NodeId> = new Set();
  #group: Group | undefined;

  constructor(options: WithdrawalsOptions) {
    this.#options = options;
    this.#confirmations = new Confirmations(options);
    this.#silent = new SilentManagers({
      clock: options.clock,
      isManager: (id) => this.#managers.has(id),
      // One that lags behind would hold up stops as one that is away does.
      probe: (manager, signal) => this.#ask(manager, { index: options.view.index, networks: [] }, signal),
    });
  }

  /** Walks all nodes. `hasSession`: with this manager, which may also hold some by what it wrote in an earlier life. */
  start(hasSession: (nodeId: NodeId) => boolean): void {
    const { nodeId, view } = this.#options;
    this.clear();
    this.#managers = this.#listed();
    for (const node of view.list('node')) {
      this.noteNode(undefined, node);
      if (node.Internal.Holder === nodeId && !hasSession(node.ID)) this.noteLost(node.ID);
    }
  }

  /** Another manager asks: resolves when no node of this one does without the change, with the index that it shows by then. */
  known(change: NetworksChange): Promise<number> {
    return this.#confirmations.all(change);
  }

  /** A session begins: what its node is to stop may have been withdrawn long ago. */
  noteOpened(nodeId: NodeId): void {
    this.#confirmations.noteOpened(nodeId);
    for (const task of this.#options.view.tasksOfNode(nodeId)) this.noteTask({ after: task });
  }

  noteLost(nodeId: NodeId): void {
    this.#confirmations.noteLost(nodeId);
  }

  noteApplied(session: Follower): void {
    this.#confirmations.noteApplied(session);
  }

  /** A node of this manager is told of the task. Costs nothing where that is not to be stopped. */
  noteTask({ before, after: task }: { readonly before?: Task; readonly after?: Task }): void {
    if (task === undefined) return;
    const { ID, Internal, NodeID, NetworksAttachments = [] } = task;
    // The engine of a container that was started by hand has stopped it already.
    if (Internal.Attachment !== undefined) return;
    if (NodeID === undefined || NetworksAttachments.length === 0 || !isToStop(task)) return;
    // The leader itself may write that a task is over, with the order to stop it.
    const { State } = (before ?? task).Status;
    if ((before !== undefined && isToStop(before)) || isTerminal(State)) return;
    this.#group ??= this.#begin();
    const { networks, tasks } = this.#group;
    tasks.set(NodeID, [...(tasks.get(NodeID) ?? []), ID]);
    // One that did not run was in no balancer: its node is told at once.
    if (State === 'running') for (const { Network } of NetworksAttachments) networks.add(Network);
  }

  noteNode(before: Node | undefined, after: Node | undefined): void {
    const id = (after ?? before)?.ID;
    if (id === undefined) return;
    const hasMoved = after?.Internal.Holder !== before?.Internal.Holder;
    this.#follow(id, after, hasMoved);
    this.#confirmations.noteNode(id, after);
  }

  /** The list of managers may be another. Walks all nodes when one came or went: the store may show nodes with one that is none. */
  noteManagers(): void {
    const [before, now] = [this.#managers, this.#listed()];
    const changed = before.symmetricDifference(now);
    if (changed.size === 0) return;
    this.#managers = now;
    for (const node of this.#options.view.list('node')) {
      const { Holder } = node.Internal;
      if (Holder !== undefined && changed.has(Holder)) this.#follow(node.ID, node, true);
    }
    for (const round of this.#rounds) for (const gone of before.difference(now)) round.awaitManagerNoMore(gone);
  }

  /** After the notes of a commit. */
  noteCommit(): void {
    this.#confirmations.noteCommit();
    for (const round of this.#rounds) round.endIfKnown();
  }

  clear(): void {
    this.#confirmations.clear();
    for (const round of this.#rounds) round.cancel();
    this.#rounds.clear();
    this.#absent.clear();
    this.#silent.clear();
    this.#group = undefined;
  }

  #listed(): ReadonlySet<NodeId> {
    return new Set(this.#options.managers().map(({ nodeId }) => nodeId));
  }

  /** `hasMoved`: another manager answers for the node than before, or none. */
  #follow(id: NodeId, node: Node | undefined, hasMoved: boolean): void {
    const Holder = node?.Internal.Holder;
    const isHeld = Holder !== undefined && this.#managers.has(Holder);
    const isAbsent = node !== undefined && !isHeld && node.Status.State !== 'down';
    if (!isAbsent) this.#absent.delete(id);
    else if (!this.#absent.has(id)) this.#absent.set(id, this.#options.clock.now());
    for (const round of this.#rounds) {
      if (!isAbsent) round.awaitNodeNoMore(id);
      if (node === undefined || !hasMoved || !round.concerns(node)) continue;
      if (isAbsent) round.awaitNode(id);
      // It may have answered before the node came.
      if (isHeld) round.ask(Holder);
    }
  }

  /** In a later microtask: all entries that are applied in this turn make one round. */
  #begin(): Group {
    const group: Group = { networks: new Set(), tasks: new Map() };
    Promise.resolve().then(() => {
      if (this.#group !== group) return;
      this.#group = undefined;
      this.#settle(group);
    });
    return group;
  }

  #ask(manager: NodeId, change: NetworksChange, signal: AbortSignal): Promise<number> {
    const { nodeId, askManager = nobody } = this.#options;
    return manager === nodeId ? this.known(change) : askManager(manager, change, signal);
  }

  #settle({ networks, tasks }: Group): void {
    const { view, clock } = this.#options;
    const tell = () => {
      for (const [nodeId, ids] of tasks) this.#options.tell(nodeId, ids);
    };
    if (networks.size === 0) {
      tell();
      return;
    }
    const round = new Round({
      ...this.#options,
      ask: (manager, change, signal) => this.#ask(manager, change, signal),
      change: { index: view.index, networks: [...networks] },
      silent: this.#silent,
      onKnown: () => {
        this.#rounds.delete(round);
        tell();
      },
    });
    this.#rounds.add(round);
    for (const [id, since] of this.#absent) {
      const node = view.get('node', id);
      if (clock.now() < since + ABSENCE_MS && node !== undefined && round.concerns(node)) round.awaitNode(id);
    }
    for (const manager of this.#managers) round.ask(manager);
    round.endIfKnown();
  }
}

async function nobody(): Promise<never> {
  throw rpcError('peer-unreachable', { reason: 'this manager has no way to others' });
}

function isToStop({ DesiredState }: Task): boolean {
  return compareStates(DesiredState, 'complete') > 0;
}
