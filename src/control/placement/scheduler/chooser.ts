import type { Instant } from '../../../base/index.ts';
import { BucketQueue } from './bucket-queue.ts';
import { type Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import type { EligibleSet } from './eligible.ts';
import { hasCapacity } from './filters.ts';
import { NodeQueue } from './node-queue.ts';
import type { NodeSet } from './node-set.ts';
import type { Partition, Subset } from './partition.ts';
import { type Request, requestKey } from './request.ts';

/** Nodes that a leaf may probe for each task, in addition to one pass over all its nodes, before it sorts them. */
const PROBES_PER_TASK = 8;

/** A chooser is kept for the service's next tasks if building it read at least this many nodes. */
const MIN_COST_TO_CACHE = 64;

/** Number of cached choosers. One takes up to 1.5 MB for 10,000 nodes. */
const MAX_CACHED = 16;

/** Chooses nodes one at a time. `best` returns `undefined` if no node has capacity. */
export interface Chooser {
  /** The number of objects that the choices so far have examined. It is absent if a choice takes constant time. */
  readonly scanned?: number;
  best(): Candidate | undefined;
  /** Records that the node returned by `best` received a task. */
  placed(): void;
  /**
   * Replaces the result of `best` with a task's previous node, if that is as good, and returns whether it did. See
   * `NodeSet.previousNode`.
   */
  prefer?(previous: Candidate): boolean;
}

/**
 * Keeps the choosers of the large services that were scheduled last. A rolling update schedules a few tasks at a time,
 * and it must not rank all nodes for each batch.
 */
export class ChooserCache {
  readonly #choosers = new Map<Request, ServiceChooser>();

  clear(): void {
    this.#choosers.clear();
  }

  /** Returns a chooser for `tasks` tasks. The caller may return it with `keep`. */
  take(nodeSet: NodeSet, request: Request, tasks: number, now: Instant): ServiceChooser {
    const cached = this.#choosers.size === 0 ? undefined : this.#choosers.get(request);
    if (cached !== undefined) this.#choosers.delete(request);
    return cached?.catchUp(now) === true ? cached : new ServiceChooser(nodeSet, request, tasks, now);
  }

  keep(chooser: ServiceChooser): void {
    if (chooser.cost < MIN_COST_TO_CACHE) return;
    this.#choosers.set(chooser.request, chooser);
    if (this.#choosers.size <= MAX_CACHED) return;
    const [oldest] = this.#choosers.keys();
    if (oldest !== undefined) this.#choosers.delete(oldest);
  }
}

/** Chooses nodes for one request. It applies the spread preferences in order, and then SwarmKit's node order. */
export class ServiceChooser implements Chooser {
  readonly request: Request;
  now: Instant;
  /** The number of nodes and branches that were read to build this chooser. */
  cost = 0;
  readonly #nodeSet: NodeSet;
  readonly #epoch: number;
  readonly #eligible: EligibleSet;
  readonly #root: Branch;
  /** Undefined if no spread preference applies, in which case the root is the only leaf. */
  readonly #spread:
    | {
        readonly partition: Partition;
        readonly leaves: Map<BucketQueue, Leaf>;
        /** The number of the service's tasks on each node, as counted in the branches. */
        readonly counted: Map<Candidate, number>;
      }
    | undefined;
  #chosen: Candidate | undefined;
  /** Set if `prefer` has overruled the ranking's choice. */
  #preferred: Candidate | undefined;
  /** The last node change that the ranking reflects, and the number of changes that were applied by `catchUp`. */
  #seen: number;
  #updates = 0;

  constructor(nodeSet: NodeSet, request: Request, tasks: number, now: Instant) {
    this.request = request;
    this.now = now;
    this.#nodeSet = nodeSet;
    this.#epoch = nodeSet.epoch;
    this.#seen = nodeSet.changedNodes.sequence;
    this.#eligible = nodeSet.eligible(request);
    const { service, requirements } = request;
    // The first task of a service may go to any branch.
    if (requirements.spread.length === 0 || (tasks === 1 && service.active === 0)) {
      this.#root = new Leaf(this, this.#eligible.queue());
      return;
    }
    this.#spread = { partition: this.#eligible.partition(requirements.spread), leaves: new Map(), counted: new Map() };
    this.#root = this.#build(this.#spread.partition.root);
    for (const [candidate] of service.activeByNode()) this.#count(candidate);
    this.cost += this.#spread.counted.size;
  }

  best(): Candidate | undefined {
    this.#chosen = this.#root.best();
    this.#preferred = undefined;
    return this.#chosen;
  }

  /**
   * The spread of the service is never worse than with the best node. The loads of the two nodes include the other tasks
   * that are about to return to them, because an update of many tasks lowers the counts only for a moment.
   */
  prefer(previous: Candidate): boolean {
    const best = this.#chosen;
    if (best === undefined || best === previous || previous.isRemoved) return false;
    const { request, now } = this;
    const otherTasks = previous.activeTasks + previous.returningTasks - 1;
    const isAsGood =
      this.#leafOf(previous) === this.#leafOf(best) &&
      request.service.stayingOn(previous) <= request.service.stayingOn(best) &&
      otherTasks <= best.activeTasks + best.returningTasks &&
      hasCapacity(previous, request) &&
      previous.recentFailures(requestKey(request), now) === 0;
    if (isAsGood) this.#preferred = previous;
    return isAsGood;
  }

  placed(): void {
    if (this.#preferred === undefined) this.#root.placed();
    else this.update(this.#preferred);
    if (this.#chosen !== undefined) this.#count(this.#chosen);
    this.#seen = this.#nodeSet.changedNodes.sequence;
  }

  /** Applies the task changes since the last use. Returns false if a new chooser is needed or would be cheaper. */
  catchUp(now: Instant): boolean {
    const { changedNodes, epoch } = this.#nodeSet;
    this.#updates += changedNodes.sequence - this.#seen;
    if (epoch !== this.#epoch || this.#updates > this.cost) return false;
    if (this.#spread === undefined && this.request.requirements.spread.length > 0) return false;
    const leaves = this.#spread?.leaves.values() ?? [this.#root];
    for (const leaf of leaves) if (leaf instanceof Leaf && leaf.hasFailingNodes) return false;
    this.now = now;
    const isComplete = changedNodes.applyTo(this, this.#seen);
    this.#seen = changedNodes.sequence;
    return isComplete;
  }

  /** Ranks a node again after its tasks changed. */
  update(candidate: Candidate): void {
    this.#count(candidate);
    this.#leafOf(candidate)?.update(candidate);
  }

  /** Orders the nodes of all leaves by their current task count. */
  refreshLeaves(): void {
    if (this.#spread === undefined) this.#eligible.queue();
    else this.#spread.partition.refresh();
  }

  #leafOf(candidate: Candidate): Leaf | undefined {
    if (this.#root instanceof Leaf) return this.#root.nodes.has(candidate) ? this.#root : undefined;
    const nodes = this.#spread?.partition.leafOf(candidate);
    return nodes === undefined ? undefined : this.#spread?.leaves.get(nodes);
  }

  /** Updates the task counts of the branches that contain a node. */
  #count(candidate: Candidate): void {
    if (this.#spread === undefined) return;
    const { counted } = this.#spread;
    const tasks = this.request.service.stayingOn(candidate);
    const added = tasks - (counted.get(candidate) ?? 0);
    if (added === 0) return;
    counted.set(candidate, tasks);
    for (let branch: Branch | undefined = this.#leafOf(candidate); branch !== undefined; branch = branch.parent)
      branch.tasks += added;
  }

  #build(subset: Subset): Branch {
    this.cost++;
    if (!(subset instanceof BucketQueue)) return new Fork(Array.from(subset.values(), (child) => this.#build(child)));
    const leaf = new Leaf(this, subset);
    this.#spread?.leaves.set(subset, leaf);
    return leaf;
  }
}

/** One branch of the spread preference tree. */
abstract class Branch implements Chooser {
  parent: Branch | undefined;
  /** Number of the service's tasks in this branch. */
  tasks = 0;
  /** Whether the branch was found to have no capacity. */
  isFull = false;
  /** The `load` of the branch's least loaded leaf when the branch was built. */
  readonly load: number;

  constructor(load: number) {
    this.load = load;
  }

  abstract best(): Candidate | undefined;
  abstract placed(): void;
}

/** Fills the branch with the fewest tasks of the service first. Ties go to the branch with the least loaded node. */
class Fork extends Branch {
  readonly #branches: readonly Branch[];
  #chosen: Branch | undefined;

  constructor(branches: Branch[]) {
    super(branches.sort((a, b) => a.load - b.load)[0]?.load ?? 0);
    this.#branches = branches;
    for (const branch of branches) branch.parent = this;
  }

  best(): Candidate | undefined {
    for (;;) {
      this.#chosen = this.#fewest();
      const candidate = this.#chosen?.best();
      if (this.#chosen === undefined || candidate !== undefined) return candidate;
      this.#chosen.isFull = true;
    }
  }

  placed(): void {
    this.#chosen?.placed();
  }

  #fewest(): Branch | undefined {
    let fewest: Branch | undefined;
    for (const branch of this.#branches)
      if (!branch.isFull && (fewest === undefined || branch.tasks < fewest.tasks)) fewest = branch;
    return fewest;
  }
}

/**
 * Chooses among nodes that no spread preference distinguishes.
 *
 * The best node in SwarmKit's order is the least loaded one that has no task of the service and is below the failure
 * threshold. The leaf probes for such a node, which usually avoids sorting. It sorts its nodes once there is none, or
 * once probing has cost as much as sorting would.
 */
class Leaf extends Branch {
  readonly nodes: BucketQueue;
  readonly #owner: ServiceChooser;
  #probesLeft: number;
  #sorted: NodeQueue | undefined;

  constructor(owner: ServiceChooser, nodes: BucketQueue) {
    super(nodes.load);
    this.nodes = nodes;
    this.#owner = owner;
    this.#probesLeft = nodes.size;
  }

  get hasFailingNodes(): boolean {
    return this.#sorted?.hasFailingNodes === true;
  }

  best(): Candidate | undefined {
    if (this.#sorted === undefined) {
      const owner = this.#owner;
      owner.refreshLeaves();
      this.#probesLeft += PROBES_PER_TASK;
      const best = this.nodes.first(this, this.#probesLeft);
      if (best !== undefined) return best;
      this.#sorted = new NodeQueue(this.nodes.all(), owner.request, requestKey(owner.request), owner.now);
      owner.cost += this.nodes.size;
    }
    return this.#sorted.best();
  }

  placed(): void {
    this.#sorted?.placed();
  }

  update(candidate: Candidate): void {
    this.#sorted?.update(candidate, this.#owner.now);
    for (let branch: Branch | undefined = this; branch !== undefined; branch = branch.parent) branch.isFull = false;
  }

  /** Returns whether the node is optimal, meaning that no node with more tasks can rank higher. */
  accepts(candidate: Candidate): boolean {
    const { request, now } = this.#owner;
    this.#probesLeft--;
    return (
      (request.service.active === 0 || request.service.stayingOn(candidate) === 0) &&
      hasCapacity(candidate, request) &&
      (!candidate.hasFailures || candidate.recentFailures(requestKey(request), now) < FAILURE_THRESHOLD)
    );
  }
}
