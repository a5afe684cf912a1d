// Defines what the comparison measures, and how the table and the chart describe it.

export const workloadIds = [
  'start',
  'scale',
  'update',
  'busy-update',
  'stack',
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

/** Returns all rows. `hasIpvs` indicates whether the kernel supports the load balancer that Swarm uses. */
export function describeRows(sizes: Sizes, hasIpvs: boolean): readonly Row[] {
  const { replicas, scaledReplicas, parallelism, busyReplicas, busyParallelism, failedReplicas } = sizes;
  const update =
    "Nomad's `min_healthy_time` is 0 instead of 10 seconds in both updates, because the others do not wait.";
  const ipvs = ' This kernel has no IPVS, so Swarm sets up no load balancing and does less work than usual.';
  const busy =
    'The tasks have an overlay network and a published port. Nomad has no overlay network or load balancer, so it ' +
    'only maps one host port to each task. Swarm waits a fixed 2 seconds before it stops a task, while Ruche waits ' +
    `until the load balancers have removed it.${hasIpvs ? '' : ipvs}`;
  const stack =
    `Each service has ${sizes.stackReplicas} replicas, and all share one overlay network. Ruche and Swarm receive the ` +
    'write requests of `docker stack deploy`. Nomad receives one job with a group for each service, and has no ' +
    `overlay network to set up.${hasIpvs ? '' : ipvs}`;
  const leader =
    'Each system uses its default election timeout: about 2 seconds in Ruche, 10 seconds in Swarm and 1 second in Nomad.';
  const node =
    'The default heartbeat settings dominate this row. The timeout is 3 seconds in Ruche, about 15 seconds in Swarm, ' +
    'and 20 to 30 seconds in Nomad. Each system can be tuned.';
  const api =
    'Nomad registers and lists jobs. Its list contains summaries, while the others return full specs. When Ruche ' +
    'creates a service, it also writes an audit record and looks up the image tag in its engine.';
  const logs =
    "Nomad returns one task's log file as it is. Ruche and Swarm decode each line and route it through a manager.";
  const memory =
    "The figure includes the container engine and each task's helper processes, but not the tasks themselves. " +
    "Nomad's server and client are separate processes.";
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
