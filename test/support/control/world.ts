import { assert, messageOf } from '../../../src/base/index.ts';
import { createLoops } from '../../../src/control/loops.ts';
import { cooldownWrites, networkRemoval } from '../../../src/control/network/allocator/index.ts';
import { isLive } from '../../../src/control/replicas/tasks/index.ts';
import type { Loop, QuarantineReport } from '../../../src/control/runtime/loop.ts';
import { runSteps } from '../../../src/control/runtime/steps.ts';
import { earliest } from '../../../src/control/runtime/worklist.ts';
import { rollBackSpec, updateSpec } from '../../../src/control/services/update/index.ts';
import {
  type Cluster,
  type ClusterId,
  featureLevels,
  type GenericResource,
  isTerminal,
  type Network,
  type NetworkId,
  type NetworkSpec,
  type Node,
  type NodeId,
  newId,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type SwarmSpec,
  type Task,
  timestamp,
  withNextJobIteration,
} from '../../../src/model/index.ts';
import { type Changed, Store, type Transaction, type View } from '../../../src/store/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { clusterObject } from '../store/fixtures.ts';
import { FakeAgents } from './agents.ts';
import { AllocationChecker } from './allocation-checker.ts';
import { assertInvariants } from './invariants.ts';

/**
 * More reconcile passes than any test needs at one instant. Reaching this limit means that a loop does not converge.
 */
const MAX_PASSES_PER_INSTANT = 2_000;

export interface NodeOptions {
  readonly cpus?: number;
  readonly memoryMiB?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly generic?: readonly GenericResource[];
  readonly role?: 'worker' | 'manager';
}

/**
 * An in-process cluster for tests. It has a store, the leader's control loops, fake agents and a manual clock, and it
 * checks the invariants after every Raft log entry.
 */
export class World {
  readonly clock = new ManualClock(Date.parse('2026-01-01T00:00:00Z'));
  readonly random: SeededRandom;
  readonly store = new Store();
  /** The number of transactions that the store did not apply because a precondition failed. */
  dropped = 0;
  readonly agents: FakeAgents;
  readonly quarantined: QuarantineReport[] = [];
  /** Human-readable events, one per line. See `transcript`. */
  readonly events: string[] = [];
  /** Selects transactions from the loops to drop, as if they had a conflict. */
  shouldDrop: (transaction: Transaction) => boolean = () => false;
  /** Selects transactions from the loops to reject permanently, as if they were too large for a Raft log entry. */
  shouldReject: (transaction: Transaction) => boolean = () => false;
  /** The number of Raft log entries that the loops have proposed. */
  entries = 0;
  readonly #isBare: boolean;
  #allocations = new AllocationChecker(this.store);
  readonly #start = this.clock.now();
  readonly #names = new Map<string, string>();
  readonly #tasksPerSlot = new Map<string, number>();
  readonly #startFirstServices = new Set<ServiceId>();
  rolloutSlowdown = 1;
  #loops: readonly Loop[] = createLoops();
  #hosts = 0;

  /** A bare world has no agents and checks no invariants. Benchmarks use it. */
  constructor(seed = 1, { isBare = false } = {}) {
    this.#isBare = isBare;
    this.random = new SeededRandom(seed);
    this.agents = new FakeAgents(this);
    this.#createCluster();
    this.#startLoops();
  }

  get view(): View {
    return this.store;
  }

  /** Simulates a leader change. The new leader starts with only the contents of the store. */
  changeLeader(): void {
    this.#loops = createLoops();
    this.#startLoops();
  }

  /** Lets addresses be reused at once, as after a restore onto other machines. */
  forgetAddresses(): void {
    this.#allocations = new AllocationChecker(this.store);
  }

  addNode(options: NodeOptions = {}): Node {
    const id = newId(this.random) as NodeId;
    const createdAt = timestamp(this.clock.now());
    const memoryBytes = (options.memoryMiB ?? 4096) * 2 ** 20;
    const node: Node = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: createdAt,
      UpdatedAt: createdAt,
      Spec: { Role: options.role ?? 'worker', Availability: 'active', Labels: options.labels ?? {} },
      Description: {
        Hostname: `host${++this.#hosts}`,
        Platform: { Architecture: 'x86_64', OS: 'linux' },
        Resources: {
          NanoCPUs: (options.cpus ?? 4) * 1e9,
          MemoryBytes: memoryBytes,
          ...(options.generic && { GenericResources: options.generic }),
        },
        ...(options.role === 'manager' && { Internal: { MachineMemoryBytes: memoryBytes } }),
      },
      Status: { State: 'ready' },
      Internal: { Revision: 0, Role: options.role ?? 'worker', Membership: 'accepted' },
    };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: node, newVersion: true }] }]);
    return this.node(id);
  }

  addNodes(count: number, options: NodeOptions = {}): readonly Node[] {
    return Array.from({ length: count }, () => this.addNode(options));
  }

  node(id: NodeId): Node {
    const node = this.store.get('node', id);
    assert(node !== undefined, 'no such node', { id });
    return node;
  }

  changeNode(id: NodeId, change: (node: Node) => Node): void {
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: change(this.node(id)) }] }]);
  }

  setAvailability(id: NodeId, availability: 'active' | 'pause' | 'drain'): void {
    this.changeNode(id, (node) => ({ ...node, Spec: { ...node.Spec, Availability: availability } }));
  }

  /** Sets a node's state as the dispatcher would. `MarkedDown` is recorded only for the `down` state. */
  setState(id: NodeId, state: Node['Status']['State'], MarkedDown?: Node['Internal']['MarkedDown']): void {
    const down = state === 'down' ? { DownSince: this.clock.now(), ...(MarkedDown && { MarkedDown }) } : {};
    this.changeNode(id, (node) => {
      const { DownSince: _downSince, MarkedDown: _markedDown, ...internal } = node.Internal;
      return { ...node, Status: { ...node.Status, State: state }, Internal: { ...internal, ...down } };
    });
  }

  /** Powers off a node and marks it as down. */
  loseNode(id: NodeId, MarkedDown?: Node['Internal']['MarkedDown']): void {
    this.agents.powerOff(id);
    this.setState(id, 'down', MarkedDown);
  }

  setFeatureLevel(FeatureLevel: number): void {
    const cluster = this.store.cluster();
    assert(cluster !== undefined, 'the world must have a cluster object');
    const object = { ...cluster, Internal: { ...cluster.Internal, FeatureLevel } };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  }

  changeSettings(settings: SwarmSpec): void {
    const cluster = this.store.cluster();
    assert(cluster !== undefined, 'the world must have a cluster object');
    const object = { ...cluster, Spec: { ...cluster.Spec, ...settings } };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  }

  /** Returns the first live task of a service, which must be assigned to a node. */
  assignedTask(id: ServiceId): Task & { readonly NodeID: NodeId } {
    const [task] = this.live(id);
    assert(task?.NodeID !== undefined, 'the service must have a task on a node', { id });
    return { ...task, NodeID: task.NodeID };
  }

  removeNode(id: NodeId): void {
    const cooldowns = cooldownWrites(this.store, this.node(id).Internal.Attachments ?? [], this.clock.now());
    this.apply([
      {
        preconditions: cooldowns.preconditions,
        changes: [{ kind: 'remove', table: 'node', id }, ...cooldowns.changes],
      },
    ]);
  }

  createNetwork(spec: NetworkSpec): Network {
    const id = newId(this.random) as NetworkId;
    const createdAt = timestamp(this.clock.now());
    const network: Network = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: createdAt,
      UpdatedAt: createdAt,
      Spec: { Driver: 'overlay', ...spec },
      Internal: { Revision: 0 },
    };
    this.apply([
      { preconditions: [], changes: [{ kind: 'put', table: 'network', object: network, newVersion: true }] },
    ]);
    return this.network(id);
  }

  network(id: NetworkId): Network {
    const network = this.store.get('network', id);
    assert(network !== undefined, 'no such network', { id });
    return network;
  }

  removeNetwork(id: NetworkId): void {
    this.apply([networkRemoval(this.store, this.network(id), this.clock.now())]);
  }

  createService(spec: ServiceSpec): Service {
    const id = newId(this.random) as ServiceId;
    const createdAt = timestamp(this.clock.now());
    const created: Service = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: createdAt,
      UpdatedAt: createdAt,
      Spec: { Name: 'web', ...spec },
      Internal: { Revision: 0, SpecVersion: 0 },
    };
    const service = withNextJobIteration(created, undefined, createdAt);
    this.apply([
      { preconditions: [], changes: [{ kind: 'put', table: 'service', object: service, newVersion: true }] },
    ]);
    return this.service(id);
  }

  /** Updates a service as the API does. */
  updateService(id: ServiceId, change: (spec: ServiceSpec) => ServiceSpec): void {
    const service = this.service(id);
    const update = { spec: change(service.Spec), credentials: service.Internal.Credentials };
    this.apply([
      { preconditions: [], changes: [updateSpec(this.store, service, update, timestamp(this.clock.now()))] },
    ]);
  }

  /** Rolls a service back as the API does for `rollback=previous`. */
  rollBackService(id: ServiceId): void {
    const service = this.service(id);
    assert(service.PreviousSpec !== undefined, 'no previous spec', { id });
    const change = rollBackSpec(this.store, service, service.PreviousSpec, timestamp(this.clock.now()));
    this.apply([{ preconditions: [], changes: [change] }]);
  }

  /** Removes a service as the API does, and starts the cooldown of its VIPs. */
  removeService(id: ServiceId): void {
    const ips = this.service(id).Endpoint?.VirtualIPs ?? [];
    const attachments = ips.map(({ NetworkID, Addr }) => ({ Network: NetworkID, Addresses: [Addr] }));
    const { preconditions, changes } = cooldownWrites(this.store, attachments, this.clock.now());
    this.apply([{ preconditions, changes: [{ kind: 'remove', table: 'service', id }, ...changes] }]);
  }

  service(id: ServiceId): Service {
    const service = this.store.get('service', id);
    assert(service !== undefined, 'no such service', { id });
    return service;
  }

  tasks(id: ServiceId): readonly Task[] {
    return [...this.store.tasksOfService(id)].sort((a, b) => a.Slot - b.Slot || a.Version.Index - b.Version.Index);
  }

  running(id: ServiceId): readonly Task[] {
    return this.tasks(id).filter(({ Status }) => Status.State === 'running');
  }

  live(id: ServiceId): readonly Task[] {
    return this.tasks(id).filter(isLive);
  }

  /** Advances the clock and runs everything that becomes due, in order. */
  run(seconds: number): void {
    const end = this.clock.now() + seconds * 1000;
    for (;;) {
      this.settle();
      const next = earliest(this.clock.nextTimer(), this.nextDeadline()) ?? Infinity;
      if (next > end) break;
      this.clock.advance(Math.max(0, next - this.clock.now()));
    }
    this.clock.advance(end - this.clock.now());
    this.settle();
  }

  /** Reconciles until the loops have nothing left to do at the current time. */
  settle(): void {
    for (let passes = 0; this.reconcile(); passes++)
      assert(passes < MAX_PASSES_PER_INSTANT, 'the control loops did not converge', { passes });
  }

  /** Runs one reconcile pass and applies its log entry. Returns whether more work may be ready. */
  reconcile(): boolean {
    const decided = this.decide();
    if (decided.length === 0) return this.hasMore();
    const transactions = decided.filter(
      (transaction) => !this.#isRejected(transaction) && !this.shouldDrop(transaction),
    );
    this.entries++;
    this.apply(transactions);
    this.agents.finishFetches();
    return true;
  }

  #isRejected(transaction: Transaction): boolean {
    if (!this.shouldReject(transaction)) return false;
    const context = { now: this.clock.now(), random: this.random };
    for (const loop of this.#loops)
      loop.onRejected?.(transaction, new Error('transaction is too large for a Raft log entry'), context);
    return true;
  }

  /** Reports whether any loop has work left that it can do immediately. */
  hasMore(): boolean {
    return this.#loops.some((loop) => loop.nextDeadline() === Number.NEGATIVE_INFINITY);
  }

  /** Returns the earliest time at which a loop has work to do. */
  nextDeadline(): number | undefined {
    return earliest(...this.#loops.map((loop) => loop.nextDeadline()));
  }

  /** Returns the transactions that the loops propose next. They must all be applied or dropped before the next call. */
  decide(): readonly Transaction[] {
    const context = {
      now: this.clock.now(),
      random: this.random,
      rolloutSlowdown: this.rolloutSlowdown,
      onQuarantined: (report: QuarantineReport) => this.quarantined.push(report),
    };
    const decided = this.#loops.flatMap((loop) => loop.reconcile(this.store, context));
    assert(this.quarantined.length === 0, 'a control loop threw an error', {
      errors: this.quarantined.map(({ loop, key, error }) => `${loop} ${key}: ${messageOf(error)}`),
    });
    return decided;
  }

  apply(transactions: readonly Transaction[]): void {
    const entry = { version: 1, epoch: 1, storeTime: this.clock.now(), transactions } as const;
    const { commit, outcomes } = this.store.apply(this.store.index + 1, entry);
    this.dropped += outcomes.filter(({ applied }) => !applied).length;
    for (const loop of this.#loops) loop.mark(commit);
    if (this.#isBare) return;
    for (const changed of commit.changes) this.#record(changed);
    assertInvariants(this.store, commit, this.#startFirstServices);
    const violation = this.#allocations.check(commit, this.store);
    assert(violation === undefined, violation ?? '');
    this.agents.observe(commit);
  }

  /** Returns and clears the events recorded since the last call. */
  transcript(): readonly string[] {
    return this.events.splice(0);
  }

  #createCluster(): void {
    const createdAt = timestamp(this.clock.now());
    const initial = clusterObject();
    const cluster: Cluster = {
      ...initial,
      Internal: { ...initial.Internal, FeatureLevel: featureLevels.NewestLevel },
      ID: newId(this.random) as ClusterId,
      CreatedAt: createdAt,
      UpdatedAt: createdAt,
      DefaultAddrPool: [],
    };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: cluster }] }]);
  }

  #startLoops(): void {
    for (const loop of this.#loops) runSteps(loop.start(this.store));
  }

  /**
   * Records an event such as `1.5 web.2.b running`: the time in seconds, the task, and what happened. The letter counts
   * the tasks of the slot.
   */
  #record(changed: Changed): void {
    const seconds = ((this.clock.now() - this.#start) / 1000).toString();
    if (changed.table === 'service' && changed.after !== undefined) {
      const { before, after } = changed;
      if (before?.UpdateStatus?.State !== after.UpdateStatus?.State && after.UpdateStatus !== undefined)
        this.events.push(`${seconds} ${after.UpdateStatus.State}: ${this.#replaceTaskIds(after.UpdateStatus.Message)}`);
    }
    if (changed.table !== 'task') return;
    const { before, after } = changed;
    const task = after ?? before;
    if (task === undefined) return;
    const name = this.#nameOf(task);
    if (after === undefined) this.events.push(`${seconds} ${name} deleted`);
    else if (before === undefined) this.events.push(`${seconds} ${name} created, desired ${after.DesiredState}`);
    else {
      if (before.DesiredState !== after.DesiredState)
        this.events.push(`${seconds} ${name} desired ${after.DesiredState}`);
      const { State } = after.Status;
      if (State !== before.Status.State && (State === 'running' || isTerminal(State)))
        this.events.push(`${seconds} ${name} ${State}`);
    }
  }

  #nameOf(task: Task): string {
    const cached = this.#names.get(task.ID);
    if (cached !== undefined) return cached;
    const slot =
      task.Slot > 0 ? String(task.Slot) : (this.store.get('node', task.NodeID ?? '')?.Description?.Hostname ?? '?');
    const prefix = `${this.store.get('service', task.ServiceID)?.Spec.Name ?? 'web'}.${slot}.`;
    const siblings = this.#tasksPerSlot.get(prefix) ?? 0;
    this.#tasksPerSlot.set(prefix, siblings + 1);
    const name = prefix + String.fromCharCode('a'.charCodeAt(0) + siblings);
    this.#names.set(task.ID, name);
    return name;
  }

  #replaceTaskIds(message: string): string {
    return message.replace(/[0-9a-z]{25}/g, (id) => this.#names.get(id) ?? id);
  }
}
