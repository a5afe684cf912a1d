// Defines what the comparison measures, and how the table and the chart describe it.

export const workloadIds = [
  'start',
  'scale',
  'update',
  'busy-update',
  'stack',
  'health-checks',
  'leader-failover',
  'node-failure',
  'failed-requests',
  'api',
  'logs',
  'memory',
  'memory-deployed',
] as const;
export type WorkloadId = (typeof workloadIds)[number];

export const fullSizes = {
  replicas: 20,
  scaledReplicas: 30,
  parallelism: 4,
  busyReplicas: 100,
  busyParallelism: 10,
  stackServices: 10,
  stackReplicas: 3,
  failedReplicas: 5,
  listedServices: 100,
  requests: 500,
  logLines: 200_000,
};
export type Sizes = Readonly<typeof fullSizes>;

export const quickSizes: Sizes = {
  replicas: 4,
  scaledReplicas: 4,
  parallelism: 2,
  busyReplicas: 4,
  busyParallelism: 2,
  stackServices: 3,
  stackReplicas: 2,
  failedReplicas: 2,
  listedServices: 10,
  requests: 20,
  logLines: 5_000,
};

export type MetricId =
  | 'start-one'
  | 'start-many'
  | 'scale'
  | 'update'
  | 'busy-start'
  | 'busy-update'
  | 'stack'
  | 'health-check'
  | 'leader-failover'
  | 'node-failure'
  | 'failed-requests'
  | 'api-create'
  | 'api-list'
  | 'logs'
  | 'memory-idle'
  | 'memory-loaded'
  | 'memory-deployed';

/** A row of the table and a panel of the chart. A lower value is better in every row. */
export interface Row {
  readonly metric: MetricId;
  readonly workload: WorkloadId;
  readonly unit: 'ms' | 'bytes';
  readonly title: string;
  /** Describes how the systems differ in this row. */
  readonly note?: string;
}

/** What a run has compared. */
export interface Conditions {
  readonly hasSwarm: boolean;
  readonly hasNomad: boolean;
  /** Whether the kernel supports the load balancer that Swarm uses. */
  readonly hasIpvs: boolean;
}

/** Joins the sentences that apply. */
function joinNote(...sentences: ReadonlyArray<string | false>): string | undefined {
  return sentences.filter((sentence) => sentence !== false).join(' ') || undefined;
}

/** Describes how the systems differ in each kind of row. It mentions only those that have run. */
function describeDifferences({ stackReplicas }: Sizes, { hasSwarm, hasNomad, hasIpvs }: Conditions) {
  const ipvs =
    hasSwarm &&
    !hasIpvs &&
    'This kernel has no IPVS, so Swarm sets up no load balancing and does less work than usual.';
  return {
    update: joinNote(
      hasNomad &&
        "Nomad's `min_healthy_time` is 0 instead of 10 seconds in both updates, because the others do not wait.",
    ),
    busy: joinNote(
      'The tasks have an overlay network and a published port.',
      hasNomad && 'Nomad has no overlay network or load balancer, so it only maps one host port to each task.',
      'Before Ruche stops a task, it waits until the load balancers have removed it.',
      hasSwarm && 'Swarm waits a fixed 2 seconds.',
      ipvs,
    ),
    stack: joinNote(
      `Each service has ${stackReplicas} replicas, and all share one overlay network. The requests are those of \`docker stack deploy\`.`,
      hasNomad && 'Nomad receives one job with a group for each service instead, and has no overlay network to set up.',
      ipvs,
    ),
    leader: joinNote(
      "The default election timeout dominates this row. Ruche's is about 2 seconds.",
      hasSwarm && "Swarm's is 10 seconds.",
      hasNomad && "Nomad's is 1 second.",
    ),
    node: joinNote(
      "The default heartbeat timeout dominates this row, and it can be tuned. Ruche's is 3 seconds.",
      hasSwarm && "Swarm's is about 15 seconds.",
      hasNomad && "Nomad's is 20 to 30 seconds.",
    ),
    api: joinNote(
      'When Ruche creates a service, it also writes an audit record and looks up the image tag in its engine.',
      hasNomad && 'Nomad registers and lists jobs. Its list contains summaries, while the others return full specs.',
    ),
    logs: joinNote(
      hasNomad &&
        "Nomad returns one task's log file as it is. The others decode each line and route it through a manager.",
    ),
    memory: joinNote(
      "The figure includes the container engine and each task's helper processes, but not the tasks themselves.",
      hasNomad && "Nomad's server and client are separate processes.",
    ),
  };
}

/** Returns all rows. */
export function describeRows(sizes: Sizes, conditions: Conditions): readonly Row[] {
  const { replicas, scaledReplicas, parallelism, busyReplicas, busyParallelism, failedReplicas } = sizes;
  const { update, busy, stack, leader, node, api, logs, memory } = describeDifferences(sizes, conditions);
  const row = (workload: WorkloadId, metric: MetricId, title: string, note?: string): Row => ({
    workload,
    metric,
    title,
    unit: workload.startsWith('memory') ? 'bytes' : 'ms',
    ...(note !== undefined && { note }),
  });
  return [
    row('start', 'start-one', 'Start 1 replica'),
    row('start', 'start-many', `Start ${replicas} replicas`),
    row('scale', 'scale', `Scale from 1 to ${scaledReplicas} replicas`),
    row('update', 'update', `Idle node: update ${replicas}, ${parallelism} at a time`, update),
    row('busy-update', 'busy-start', `Busy node: start ${busyReplicas} replicas`, busy),
    row('busy-update', 'busy-update', `Busy node: update ${busyReplicas}, ${busyParallelism} at a time`, busy),
    row('stack', 'stack', `Deploy a stack of ${sizes.stackServices} services`, stack),
    row('health-checks', 'health-check', 'CPU time of a health check'),
    row('leader-failover', 'leader-failover', 'Leader fails: next write succeeds', leader),
    row('node-failure', 'node-failure', `Worker fails: ${failedReplicas} replacements run`, node),
    row('failed-requests', 'failed-requests', 'Worker fails: requests stop failing', node),
    row('api', 'api-create', 'API: create a service', api),
    row('api', 'api-list', `API: list ${sizes.listedServices} services`, api),
    row('logs', 'logs', `Read ${sizes.logLines.toLocaleString('en-US')} log lines`, logs),
    row('memory', 'memory-idle', 'Memory with no tasks', memory),
    row('memory', 'memory-loaded', `Memory with ${replicas} tasks`, memory),
    row('memory-deployed', 'memory-deployed', 'Memory after a deployment', memory),
  ];
}
