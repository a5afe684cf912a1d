import { assert } from '../../src/base/index.ts';
import { isLive } from '../../src/control/replicas/tasks/index.ts';
import {
  isTerminal,
  type Node,
  observedAt,
  type ServiceId,
  type ServiceSpec,
  type Task,
  type TaskId,
  type TaskState,
  timestamp,
} from '../../src/model/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { toImage, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';

/** The ratio of the reference cluster, which has 70,000 tasks on 4,700 nodes. */
const TASKS_PER_NODE = 15;
/** The services of one network form a stack. */
const SERVICES_PER_NETWORK = 5;
/** Simulated time between two rounds of status reports, in milliseconds. */
const TICK_MS = 100;
const REPORTS_PER_ENTRY = 200;

export interface Layout {
  readonly tasks: number;
  /** Undefined means one service with all tasks. */
  readonly replicasPerService?: number;
  /** Attaches each service to an overlay network and publishes a port. */
  readonly hasNetworks?: boolean;
  /** Overrides for each service's spec. The default update parallelism is 10. */
  readonly spec?: Partial<ServiceSpec>;
}

export interface PhaseCost {
  readonly phase: 'create' | 'roll' | 'new leader' | 'drain' | 'remove';
  /** The number of tasks that the phase created, replaced, loaded or removed. */
  readonly tasks: number;
  /** CPU time of the control loops and the store, in milliseconds. */
  readonly cpuMs: number;
  /** CPU time of the longest reconcile pass, in milliseconds. A manager also yields between the loops of a pass. */
  readonly longestPassMs: number;
}

/**
 * Runs the leader's control loops through the life of a large cluster: it creates the services, rolls them, changes the
 * leader in the middle of the update, drains a tenth of the nodes one by one, and removes the services.
 *
 * There is no Raft log and no network. Each task advances by one state per tick.
 */
export function* runLargeCluster(layout: Layout): Iterable<PhaseCost> {
  const cluster = new LargeCluster(layout);
  const { world, nodes } = cluster;
  const { tasks } = layout;
  let services: readonly ServiceId[] = [];
  const runningTasks = () => world.store.states.task.get('running') ?? 0;

  yield cluster.measure('create', tasks, () => {
    services = cluster.createServices();
    cluster.runUntilIdle();
  });
  assert(runningTasks() === tasks, 'all tasks must be running', { running: runningTasks() });

  const firstHalf = cluster.measure('roll', tasks, () => {
    for (const id of services) world.updateService(id, toImage('web:2'));
    cluster.runUntilIdle(() => cluster.started >= 1.5 * tasks);
  });
  yield cluster.measure('new leader', world.store.count('task'), () => {
    world.changeLeader();
    cluster.settle();
  });
  const secondHalf = cluster.measure('roll', tasks, () => cluster.runUntilIdle());
  yield {
    ...firstHalf,
    cpuMs: firstHalf.cpuMs + secondHalf.cpuMs,
    longestPassMs: Math.max(firstHalf.longestPassMs, secondHalf.longestPassMs),
  };
  for (const id of services) assert(world.service(id).UpdateStatus?.State === 'completed', 'each update must complete');

  const drained = nodes.slice(0, Math.ceil(nodes.length / 10));
  const moved = drained.flatMap(({ ID }) => [...world.view.tasksOfNode(ID)].filter(isLive)).length;
  yield cluster.measure('drain', moved, () => {
    for (const { ID } of drained) {
      world.setAvailability(ID, 'drain');
      cluster.tick();
    }
    cluster.runUntilIdle();
  });
  assert(runningTasks() === tasks, 'all tasks must be running after the drain', { running: runningTasks() });

  yield cluster.measure('remove', world.store.count('task'), () => {
    for (const id of services) world.removeService(id);
    cluster.runUntilIdle();
  });
  assert(world.store.count('task') === 0, 'all tasks must be deleted');
}

/** A cluster with the store, the control loops and minimal agents. */
export class LargeCluster {
  readonly world = new World(1, { isBare: true });
  readonly nodes: readonly Node[];
  /** The number of tasks that have reached the running state. */
  started = 0;
  readonly #layout: Layout;
  readonly #changed = new Set<TaskId>();
  #longestPassMs = 0;

  constructor(layout: Layout) {
    this.#layout = layout;
    const { world } = this;
    world.store.onCommit(({ changes }) => {
      for (const { table, id } of changes) if (table === 'task') this.#changed.add(id as TaskId);
    });
    world.createNetwork({ Name: 'ingress', Ingress: true, IPAM: { Config: [{ Subnet: '10.0.0.0/12' }] } });
    this.nodes = Array.from({ length: Math.ceil(layout.tasks / TASKS_PER_NODE) }, (_, at) =>
      world.addNode({ labels: { zone: `zone${at % 4}` } }),
    );
    this.settle();
  }

  createServices(): readonly ServiceId[] {
    const { tasks, replicasPerService = tasks, hasNetworks = false, spec } = this.#layout;
    const count = Math.ceil(tasks / replicasPerService);
    const networks = Array.from({ length: hasNetworks ? Math.ceil(count / SERVICES_PER_NETWORK) : 0 }, (_, at) => {
      const Subnet = `10.${16 + (at >> 2)}.${(at & 3) << 6}.0/18`;
      return this.world.createNetwork({ Name: `net${at}`, IPAM: { Config: [{ Subnet }] } });
    });
    return Array.from({ length: count }, (_, at) => {
      const network = networks[Math.floor(at / SERVICES_PER_NETWORK)];
      const networking: Partial<ServiceSpec> =
        network === undefined
          ? {}
          : {
              TaskTemplate: { Networks: [{ Target: network.ID }] },
              EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 10_000 + at }] },
            };
      const Labels = { 'com.docker.stack.namespace': `stack${Math.floor(at / SERVICES_PER_NETWORK)}` };
      const replicas = Math.min(replicasPerService, tasks - at * replicasPerService);
      const overrides = { Name: `web${at}`, Labels, UpdateConfig: { Parallelism: 10 }, ...networking, ...spec };
      return this.world.createService(web(replicas, overrides)).ID;
    });
  }

  measure(phase: PhaseCost['phase'], tasks: number, work: () => void): PhaseCost {
    this.#longestPassMs = 0;
    const startedAt = threadCpuMs();
    work();
    return { phase, tasks, cpuMs: threadCpuMs() - startedAt, longestPassMs: this.#longestPassMs };
  }

  /** Runs ticks until `shouldStop` returns true, or until no task changes and no loop has a deadline. */
  runUntilIdle(shouldStop = () => false): void {
    do this.tick();
    while (!shouldStop() && (this.#changed.size > 0 || this.world.nextDeadline() !== undefined));
  }

  tick(): void {
    const { world } = this;
    world.clock.advance(TICK_MS);
    this.settle();
    const ids = [...this.#changed];
    this.#changed.clear();
    for (let from = 0; from < ids.length; from += REPORTS_PER_ENTRY) {
      const reports = ids.slice(from, from + REPORTS_PER_ENTRY).flatMap((id) => this.#report(id));
      if (reports.length > 0) world.apply(reports);
      this.settle();
    }
  }

  settle(): void {
    const { world } = this;
    while (world.hasMore() || (world.nextDeadline() ?? Number.POSITIVE_INFINITY) <= world.clock.now()) {
      const startedAt = threadCpuMs();
      const transactions = world.decide();
      this.#longestPassMs = Math.max(this.#longestPassMs, threadCpuMs() - startedAt);
      if (transactions.length > 0) world.apply(transactions);
    }
  }

  #report(id: TaskId): readonly Transaction[] {
    const task = this.world.view.get('task', id);
    const State = task && nextState(task);
    if (task === undefined || State === undefined) return [];
    if (State === 'running') this.started++;
    const now = this.world.clock.now();
    const Status = { Timestamp: timestamp(now), State, Message: State };
    const object: Task = { ...task, Status, Internal: observedAt(task, State, now) };
    return [{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }];
  }
}

function nextState({ DesiredState, Status: { State } }: Task): TaskState | undefined {
  if (State === 'new' || State === 'pending' || isTerminal(State)) return undefined;
  if (DesiredState === 'shutdown' || DesiredState === 'remove') return 'shutdown';
  if (DesiredState === 'ready') return State === 'assigned' ? 'ready' : undefined;
  return State === 'running' ? undefined : 'running';
}

export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
