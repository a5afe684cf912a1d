/**
 * Plans the moves after which no task would be better off on another node, by the scheduler's own ranking: the spread
 * preferences in order, then the service's tasks on the node, then all tasks on the node.
 *
 * A task moves only to a node that ranks strictly better than its own would without it. Each move therefore lowers the
 * sum of the squared task counts at the first level that it changes, and it leaves the earlier levels of all services
 * as they are. So planning ends, and no later plan undoes a move.
 */

import { compareText, type Instant } from '../../../base/index.ts';
import type { Node, NodeId, Service, ServiceId, Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { AffinityCheck } from '../affinity/index.ts';
import { type Relations, RuleGraph } from '../groups/index.ts';
import { compareInOrder, locateInServiceStates } from './affinity-chooser.ts';
import { Candidate, type Reservation } from './candidate.ts';
import { hasCapacity, isEligible } from './filters.ts';
import { createEntry, failedAt, specKey } from './node-set.ts';
import { spreadValue } from './partition.ts';
import { type Request, requestKey } from './request.ts';
import { ServiceStates } from './service-states.ts';

export interface PlannedMove {
  readonly task: Task;
  readonly from: Node;
  readonly to: Node;
}

export interface BalanceOptions {
  /** The services whose running tasks may move. */
  readonly services: readonly Service[];
  /** The current store time. */
  readonly now: Instant;
  /** Nodes that must neither gain nor lose a task. */
  readonly excludedNodes?: ReadonlySet<NodeId>;
  /** The number of tasks that may move for each service. */
  readonly maxMoves: number;
}

/**
 * Returns the moves of each service that has any. It reads all nodes and tasks, and yields after work that is
 * proportional to the number of nodes or to the tasks of one node. The view may advance between steps.
 */
export function* planMoves(
  view: View,
  options: BalanceOptions,
): Generator<undefined, ReadonlyMap<ServiceId, readonly PlannedMove[]>> {
  const cluster = new TrialCluster(view, options);
  yield* cluster.load();
  // A move can free the capacity that another needs, so repeat until a round changes nothing.
  for (let movesBefore = -1; movesBefore !== cluster.moveCount;) {
    movesBefore = cluster.moveCount;
    for (const spread of cluster.spreads.values()) yield* restoreSpread(spread);
    yield* evenOutNodes(cluster);
  }
  const plans = Array.from(cluster.spreads, ([id, spread]) => [id, spread.moves()] as const);
  return new Map(plans.filter(([, moves]) => moves.length > 0));
}

/** Moves tasks from the fullest branch to the emptiest, for as long as that improves the spread of the service. */
function* restoreSpread(spread: Spread): Generator<undefined> {
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const source of spread.crowdedNodes()) {
      const destination = spread.betterNode(source, spread.eligible, 'spread');
      hasMoved = destination !== undefined;
      if (destination !== undefined) spread.move(source, destination);
      yield;
      if (hasMoved) break;
    }
  }
}

/** Moves tasks from the busiest node to the least busy one, without making the spread of any service worse. */
function* evenOutNodes(cluster: TrialCluster): Generator<undefined> {
  const sources = new Set(cluster.nodes);
  while (sources.size > 0) {
    const source = [...sources].reduce((busiest, node) => (node.activeTasks > busiest.activeTasks ? node : busiest));
    const lighter = cluster.nodes.filter(({ activeTasks }) => activeTasks <= source.activeTasks - 2);
    if (lighter.length === 0) return;
    const lightestLoad = lighter.reduce((least, { activeTasks }) => Math.min(least, activeTasks), source.activeTasks);
    let best: { readonly spread: Spread; readonly destination: Candidate } | undefined;
    for (const spread of cluster.spreadsOn(source)) {
      const destination = spread.betterNode(source, lighter, 'spread-and-load');
      if (destination !== undefined && destination.activeTasks < (best?.destination.activeTasks ?? Infinity))
        best = { spread, destination };
      if (best?.destination.activeTasks === lightestLoad) break;
      yield;
    }
    if (best === undefined) sources.delete(source);
    else best.spread.move(source, best.destination);
    yield;
  }
}

/** A task that may move, with its reservation on the node that the plan has it on. */
interface Replica {
  readonly task: Task;
  readonly origin: Candidate;
  reservation: Reservation;
}

/** The nodes with their reservations, as they would be after the moves so far. */
class TrialCluster {
  readonly view: View;
  readonly options: BalanceOptions;
  readonly services = new ServiceStates();
  /** The nodes that may gain or lose tasks. */
  readonly nodes: Candidate[] = [];
  readonly spreads = new Map<ServiceId, Spread>();
  moveCount = 0;
  readonly #spreadsByNode = new Map<Candidate, Set<Spread>>();
  readonly #eligibleByKey = new Map<string, ReadonlySet<Candidate>>();

  constructor(view: View, options: BalanceOptions) {
    this.view = view;
    this.options = options;
  }

  *load(): Generator<undefined> {
    const { view, options } = this;
    const replicas = new Map(options.services.map(({ ID }): [ServiceId, Replica[]] => [ID, []]));
    for (const node of [...view.list('node')].sort((a, b) => compareText(a.ID, b.ID))) {
      const candidate = new Candidate(node);
      if (candidate.isReady && options.excludedNodes?.has(node.ID) !== true) this.nodes.push(candidate);
      for (const task of view.tasksOfNode(node.ID)) {
        const failure = failedAt(task, options.now);
        if (failure !== undefined) candidate.recordFailure(specKey(task), failure);
        const reservation = createEntry(view, task, this.services);
        if (reservation === undefined) continue;
        candidate.reserve(reservation);
        if (reservation.active && task.Status.State === 'running')
          replicas.get(task.ServiceID)?.push({ task, origin: candidate, reservation });
      }
      yield;
    }
    const rules = new RuleGraph(view);
    for (const service of options.services) {
      const template = view.template(service.ID, service.Internal.SpecVersion);
      if (template === undefined) continue;
      const request = this.services.requestForTemplate(view, template);
      const spread = new Spread(this, request, rules.relationsOf(service), replicas.get(service.ID) ?? []);
      this.spreads.set(service.ID, spread);
      yield;
    }
  }

  eligibleFor(request: Request): ReadonlySet<Candidate> {
    const { nodeKey } = request.requirements;
    const eligible =
      this.#eligibleByKey.get(nodeKey) ?? new Set(this.nodes.filter((node) => isEligible(node, request)));
    this.#eligibleByKey.set(nodeKey, eligible);
    return eligible;
  }

  /** Records that a service has a task on a node. */
  notePresence(spread: Spread, node: Candidate): void {
    this.#spreadsByNode.set(node, (this.#spreadsByNode.get(node) ?? new Set<Spread>()).add(spread));
  }

  /** Returns the services that may have a task on a node. Large ones come first, because a move disturbs them least. */
  spreadsOn(node: Candidate): readonly Spread[] {
    return [...(this.#spreadsByNode.get(node) ?? [])].sort((a, b) => b.size - a.size);
  }
}

/** The placement of one service's tasks. */
class Spread {
  readonly eligible: ReadonlySet<Candidate>;
  readonly #cluster: TrialCluster;
  readonly #request: Request;
  readonly #relations: Relations | undefined;
  /** The replicas on each eligible node. The last one moves first. */
  readonly #replicas = new Map<Candidate, Replica[]>();
  readonly #tasksByBranch = new Map<string, number>();
  readonly #destinations = new Map<Replica, Candidate>();

  constructor(cluster: TrialCluster, request: Request, relations: Relations | undefined, replicas: readonly Replica[]) {
    this.#cluster = cluster;
    this.#request = request;
    this.#relations = relations;
    this.eligible = cluster.eligibleFor(request);
    for (const [node, tasks] of request.service.activeByNode()) this.#countInBranches(node, tasks);
    for (const replica of replicas.toSorted((a, b) => a.task.Slot - b.task.Slot))
      if (this.eligible.has(replica.origin)) this.#add(replica, replica.origin);
  }

  get size(): number {
    return this.#request.service.active;
  }

  moves(): readonly PlannedMove[] {
    return Array.from(this.#destinations, ([{ task, origin }, { node }]) => ({ task, from: origin.node, to: node }));
  }

  /** Returns the nodes that share a branch or themselves with another task of the service, the most crowded first. */
  crowdedNodes(): readonly Candidate[] {
    const ranked = Array.from(this.#replicas.keys(), (node) => ({ node, rank: this.#rank(node, node) }))
      .filter(({ rank }) => rank.slice(0, -1).some((tasks) => tasks > 0))
      .sort((a, b) => compareInOrder(b.rank, a.rank))
      .map(({ node }) => node);
    if (this.#relations !== undefined) return ranked;
    // If no node is better than the most crowded one of a branch, none is better than its others.
    const byBranch = Map.groupBy(ranked, (node) => this.#branchesOf(node).at(-1));
    return Array.from(byBranch.values()).flatMap((nodes) => nodes.slice(0, 1));
  }

  /** Returns the best of `nodes` for a task that is on `source`, if it is better than `source` by the given criteria. */
  betterNode(
    source: Candidate,
    nodes: Iterable<Candidate>,
    criteria: 'spread' | 'spread-and-load',
  ): Candidate | undefined {
    if (!this.#replicas.has(source) || this.#destinations.size >= this.#cluster.options.maxMoves) return undefined;
    const sourceRank = this.#rank(source, source);
    const rankToBeat = criteria === 'spread' ? sourceRank.slice(0, -1) : sourceRank;
    // The filter reads the tasks of all related services, and most calls find no node to apply it to.
    let isAllowed: ((node: Candidate) => boolean) | undefined;
    let best: { readonly node: Candidate; readonly rank: readonly number[] } | undefined;
    for (const node of nodes) {
      if (node === source || !this.#accepts(node)) continue;
      const rank = this.#rank(node, source);
      const isBest = compareInOrder(rankToBeat, rank) > 0 && (!best || compareInOrder(best.rank, rank) > 0);
      if (!isBest) continue;
      isAllowed ??= this.#affinityFilter(source);
      if (isAllowed(node)) best = { node, rank };
    }
    return best?.node;
  }

  /** A replica that the plan has already moved to `source` is sent on, which costs no further move. */
  move(source: Candidate, destination: Candidate): void {
    const replicas = this.#replicas.get(source) ?? [];
    const replica = replicas.pop();
    if (replica === undefined) return;
    if (replicas.length === 0) this.#replicas.delete(source);
    source.release(replica.reservation);
    const generic = destination.chooseGeneric(this.#request.requirements);
    replica.reservation = { request: this.#request, active: true, generic };
    destination.reserve(replica.reservation);
    this.#countInBranches(source, -1);
    this.#countInBranches(destination, 1);
    this.#add(replica, destination);
    // The move goes to the end, behind any other that frees capacity for it.
    this.#destinations.delete(replica);
    if (destination !== replica.origin) this.#destinations.set(replica, destination);
    this.#cluster.moveCount++;
  }

  #add(replica: Replica, node: Candidate): void {
    const replicas = this.#replicas.get(node) ?? [];
    replicas.push(replica);
    this.#replicas.set(node, replicas);
    this.#cluster.notePresence(this, node);
  }

  /** Unlike a pending task, a running one has no reason to try a node on which its spec has failed even once. */
  #accepts(node: Candidate): boolean {
    if (!this.eligible.has(node) || !hasCapacity(node, this.#request)) return false;
    return !node.hasFailures || node.recentFailures(requestKey(this.#request), this.#cluster.options.now) === 0;
  }

  /** Allows the nodes that meet the required rules during the overlap, and the preferred ones as well as `source`. */
  #affinityFilter(source: Candidate): (node: Candidate) => boolean {
    if (this.#relations === undefined) return () => true;
    const { view, services } = this.#cluster;
    this.#request.service.countReplaced(source, 1);
    const check = new AffinityCheck(view, this.#relations, locateInServiceStates(services));
    this.#request.service.countReplaced(source, -1);
    const sourceScore = check.score(source.node);
    return ({ node }) => check.blocking(node) === undefined && check.score(node) >= sourceScore;
  }

  /** Returns the task counts by which the scheduler ranks a node, without one task on `source`. Lower is better. */
  #rank(node: Candidate, source: Candidate): readonly number[] {
    const sourceBranches = this.#branchesOf(source);
    const inBranches = this.#branchesOf(node).map((branch, level) => {
      const tasks = this.#tasksByBranch.get(branch) ?? 0;
      return branch === sourceBranches[level] ? tasks - 1 : tasks;
    });
    const leaving = node === source ? 1 : 0;
    return [...inBranches, this.#request.service.activeOn(node) - leaving, node.activeTasks - leaving];
  }

  /** Returns a key for each branch of the spread preferences that contains a node, the widest first. */
  #branchesOf({ node }: Candidate): readonly string[] {
    const values = this.#request.requirements.spread.map((preference) => spreadValue(node, preference));
    return values.map((_value, level) => JSON.stringify(values.slice(0, level + 1)));
  }

  #countInBranches(node: Candidate, tasks: number): void {
    for (const branch of this.#branchesOf(node))
      this.#tasksByBranch.set(branch, (this.#tasksByBranch.get(branch) ?? 0) + tasks);
  }
}
