import { assert, messageOf } from '../../../src/base/index.ts';
import { networkRemoval, restOf } from '../../../src/control/allocator/index.ts';
import { createLoops } from '../../../src/control/loops.ts';
import type { Loop, Quarantined } from '../../../src/control/runtime/loop.ts';
import { isLive } from '../../../src/control/tasks/index.ts';
import {
  type Cluster,
  type ClusterId,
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
  withNextRun,
} from '../../../src/model/index.ts';
import { type Changed, Store, type Transaction, type View } from '../../../src/store/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { clusterObject } from '../store/fixtures.ts';
import { FakeAgents } from './agents.ts';
import { assertInvariants } from './invariants.ts';
import { OwnerWatch } from './owner-watch.ts';

/** More acts than any test needs at one instant: a loop that never comes to rest shows here. */
const MAX_ACTS_AT_ONCE = 2_000;

export interface NodeFacts {
  readonly cpus?: number;
  readonly memoryMiB?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly role?: 'worker' | 'manager';
}

/**
 * A cluster in one process for tests: a store, the leader's loops and agents that move tasks along, on a clock that the test moves.
 * Invariants are checked after every log entry.
 */
export class World {
  readonly clock = new ManualClock(Date.parse('2026-01-01T00:00:00Z'));
  readonly random: SeededRandom;
  readonly store = new Store();
  /** Transactions that the store did not apply, since something they were decided on had changed. */
  dropped = 0;
  readonly agents: FakeAgents;
  readonly quarantined: Quarantined[] = [];
  /** What a person would see happen, line by line; see `transcript`. */
  readonly events: string[] = [];
  /** Chooses transactions of the loops that come to nothing, as after a conflict. */
  loses: (transaction: Transaction) => boolean = () => false;
  /** Chooses transactions of the loops that the log refuses for good, as one that no entry can hold. */
  refuses: (transaction: Transaction) => boolean = () => false;
  /** Log entries that the loops proposed. */
  entries = 0;
  readonly #isBare: boolean;
  readonly #owners = new OwnerWatch(this.store);
  readonly #start = this.clock.now();
  readonly #names = new Map<string, string>();
  readonly #handingOver = new Set<ServiceId>();
  #loops: readonly Loop[] = createLoops();
  #hosts = 0;

  /** A bare one has no agents and checks nothing: for benchmarks. */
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

  /** A leader dies and another begins, with nothing but the store. */
  changeLeader(): void {
    this.#loops = createLoops();
    this.#startLoops();
  }

  addNode(facts: NodeFacts = {}): Node {
    const id = newId(this.random) as NodeId;
    const at = timestamp(this.clock.now());
    const node: Node = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: at,
      UpdatedAt: at,
      Spec: { Role: facts.role ?? 'worker', Availability: 'active', Labels: facts.labels ?? {} },
      Description: {
        Hostname: `host${++this.#hosts}`,
        Platform: { Architecture: 'x86_64', OS: 'linux' },
        Resources: { NanoCPUs: (facts.cpus ?? 4) * 1e9, MemoryBytes: (facts.memoryMiB ?? 4096) * 2 ** 20 },
      },
      Status: { State: 'ready' },
      Internal: { Revision: 0, Role: facts.role ?? 'worker', Membership: 'accepted' },
    };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: node, newVersion: true }] }]);
    return this.node(id);
  }

  addNodes(count: number, facts: NodeFacts = {}): readonly Node[] {
    return Array.from({ length: count }, () => this.addNode(facts));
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

  /** As the node's manager writes it; `Lost` is what it tells with a node that is down. */
  setState(id: NodeId, state: Node['Status']['State'], Lost?: Node['Internal']['Lost']): void {
    const down = state === 'down' ? { DownSince: this.clock.now(), ...(Lost && { Lost }) } : {};
    this.changeNode(id, (node) => {
      const { DownSince: _over, Lost: _found, ...internal } = node.Internal;
      return { ...node, Status: { ...node.Status, State: state }, Internal: { ...internal, ...down } };
    });
  }

  /** Its machine stands still, and the managers have noticed. */
  loseNode(id: NodeId): void {
    this.agents.powerOff(id);
    this.setState(id, 'down');
  }

  changeSettings(settings: SwarmSpec): void {
    const cluster = this.store.cluster();
    assert(cluster !== undefined, 'a world has a cluster');
    const object = { ...cluster, Spec: { ...cluster.Spec, ...settings } };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  }

  /** The first live task of a service, which has a node. */
  placed(id: ServiceId): Task & { readonly NodeID: NodeId } {
    const [task] = this.live(id);
    assert(task?.NodeID !== undefined, 'the service has a task on a node', { id });
    return { ...task, NodeID: task.NodeID };
  }

  removeNode(id: NodeId): void {
    const rests = restOf(this.store, this.node(id).Internal.Attachments ?? [], this.clock.now());
    this.apply([
      { preconditions: rests.preconditions, changes: [{ kind: 'remove', table: 'node', id }, ...rests.changes] },
    ]);
  }

  createNetwork(spec: NetworkSpec): Network {
    const id = newId(this.random) as NetworkId;
    const at = timestamp(this.clock.now());
    const network: Network = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: at,
      UpdatedAt: at,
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
    const at = timestamp(this.clock.now());
    const created: Service = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: at,
      UpdatedAt: at,
      Spec: { Name: 'web', ...spec },
      Internal: { Revision: 0, SpecVersion: 0 },
    };
    const service = withNextRun(created, undefined, at);
    this.apply([
      { preconditions: [], changes: [{ kind: 'put', table: 'service', object: service, newVersion: true }] },
    ]);
    return this.service(id);
  }

  /** What the API does with an accepted update: the status is reset, the old spec kept. */
  updateService(id: ServiceId, change: (spec: ServiceSpec) => ServiceSpec): void {
    const { UpdateStatus: _status, ...service } = this.service(id);
    const { Rollout: _rollout, ...internal } = service.Internal;
    const changed: Service = {
      ...service,
      Spec: change(service.Spec),
      PreviousSpec: service.Spec,
      Internal: { ...internal, PreviousSpecVersion: service.Internal.SpecVersion },
    };
    const updated = withNextRun(changed, service, timestamp(this.clock.now()));
    this.apply([
      { preconditions: [], changes: [{ kind: 'put', table: 'service', object: updated, newVersion: true }] },
    ]);
  }

  /** What the API does with `rollback=previous`. */
  rollBackService(id: ServiceId): void {
    const service = this.service(id);
    assert(service.PreviousSpec !== undefined, 'no previous spec', { id });
    const swapped: Service = {
      ...service,
      Spec: service.PreviousSpec,
      PreviousSpec: service.Spec,
      UpdateStatus: {
        State: 'rollback_started',
        StartedAt: timestamp(this.clock.now()),
        Message: 'manually requested rollback',
      },
    };
    this.apply([
      { preconditions: [], changes: [{ kind: 'put', table: 'service', object: swapped, newVersion: true }] },
    ]);
  }

  /** As the API: what the service had rests. */
  removeService(id: ServiceId): void {
    const ips = this.service(id).Endpoint?.VirtualIPs ?? [];
    const held = ips.map(({ NetworkID, Addr }) => ({ Network: NetworkID, Addresses: [Addr] }));
    const { preconditions, changes } = restOf(this.store, held, this.clock.now());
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

  /** Lets time pass: everything that is due happens in order. */
  run(seconds: number): void {
    const end = this.clock.now() + seconds * 1000;
    for (;;) {
      this.settle();
      const next = Math.min(
        this.clock.nextAlarm() ?? Infinity,
        ...this.#loops.map((loop) => loop.nextDeadline() ?? Infinity),
      );
      if (next > end) break;
      this.clock.advance(Math.max(0, next - this.clock.now()));
    }
    this.clock.advance(end - this.clock.now());
    this.settle();
  }

  /** Acts until the loops have nothing more to do at this instant. */
  settle(): void {
    for (let acts = 0; this.act(); acts++) assert(acts < MAX_ACTS_AT_ONCE, 'the loops come to rest', { acts });
  }

  /** One act of the loops and its log entry; whether there may be more to do at once. */
  act(): boolean {
    const decided = this.decide();
    if (decided.length === 0) return this.hasMore();
    const transactions = decided.filter((transaction) => !this.#isRefused(transaction) && !this.loses(transaction));
    this.entries++;
    this.apply(transactions);
    return true;
  }

  #isRefused(transaction: Transaction): boolean {
    if (!this.refuses(transaction)) return false;
    const context = { now: this.clock.now(), random: this.random };
    for (const loop of this.#loops) loop.refuse?.(transaction, new Error('no entry can hold it'), context);
    return true;
  }

  /** Whether the loops want to act again at once, as when not all was looked at. */
  hasMore(): boolean {
    return this.#loops.some((loop) => loop.nextDeadline() === Number.NEGATIVE_INFINITY);
  }

  /** What the loops propose next. It must be applied, or lost whole, before the next call. */
  decide(): readonly Transaction[] {
    const context = {
      now: this.clock.now(),
      random: this.random,
      quarantined: (report: Quarantined) => this.quarantined.push(report),
    };
    const decided = this.#loops.flatMap((loop) => loop.act(this.store, context));
    assert(this.quarantined.length === 0, 'no decision throws', {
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
    assertInvariants(this.store, commit, this.#handingOver);
    const wrong = this.#owners.look(commit, this.store);
    assert(wrong === undefined, wrong ?? '');
    this.agents.observe(commit);
  }

  /** What happened since the last call. */
  transcript(): readonly string[] {
    return this.events.splice(0);
  }

  #createCluster(): void {
    const at = timestamp(this.clock.now());
    const cluster: Cluster = {
      ...clusterObject(),
      ID: newId(this.random) as ClusterId,
      CreatedAt: at,
      UpdatedAt: at,
      DefaultAddrPool: [],
    };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: cluster }] }]);
  }

  #startLoops(): void {
    for (const loop of this.#loops) loop.start(this.store);
  }

  /** `1.5 web.2.b running`: seconds, slot, the how-manieth task of the slot, what happened. */
  #record(changed: Changed): void {
    const seconds = ((this.clock.now() - this.#start) / 1000).toString();
    if (changed.table === 'service' && changed.after !== undefined) {
      const { before, after } = changed;
      if (before?.UpdateStatus?.State !== after.UpdateStatus?.State && after.UpdateStatus !== undefined)
        this.events.push(`${seconds} ${after.UpdateStatus.State}: ${this.#named(after.UpdateStatus.Message)}`);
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
    const known = this.#names.get(task.ID);
    if (known !== undefined) return known;
    const slot =
      task.Slot > 0 ? String(task.Slot) : (this.store.get('node', task.NodeID ?? '')?.Description?.Hostname ?? '?');
    const prefix = `${this.store.get('service', task.ServiceID)?.Spec.Name ?? 'web'}.${slot}.`;
    const siblings = [...this.#names.values()].filter((name) => name.startsWith(prefix)).length;
    const name = prefix + String.fromCharCode('a'.charCodeAt(0) + siblings);
    this.#names.set(task.ID, name);
    return name;
  }

  #named(message: string): string {
    return message.replace(/[0-9a-z]{25}/g, (id) => this.#names.get(id) ?? id);
  }
}
