import Type, { type Static, type TProperties } from 'typebox';

const service = Type.String({ description: 'service name' });

/** Compact description of a workload service. `workload/service-spec.ts` converts it to a service spec. */
export const paramsSchema = Type.Object(
  {
    mode: Type.Enum(['replicated', 'global', 'replicated-job', 'global-job'] as const),
    /** For a replicated job, this is the total number of completions. */
    replicas: Type.Integer({ minimum: 0 }),
    /** Maximum number of concurrent tasks of a replicated job. */
    concurrent: Type.Optional(Type.Integer({ minimum: 0 })),
    image: Type.String(),
    order: Type.Union([Type.Literal('stop-first'), Type.Literal('start-first')]),
    parallelism: Type.Integer({ minimum: 0 }),
    updateDelayMs: Type.Integer({ minimum: 0 }),
    monitorMs: Type.Integer({ minimum: 0 }),
    failureAction: Type.Union([Type.Literal('pause'), Type.Literal('continue'), Type.Literal('rollback')]),
    condition: Type.Union([Type.Literal('none'), Type.Literal('on-failure'), Type.Literal('any')]),
    restartDelayMs: Type.Integer({ minimum: 0 }),
    maxAttempts: Type.Integer({ minimum: 0 }),
    graceMs: Type.Integer({ minimum: 0 }),
    /** CPU reservation per task, in thousandths of a CPU. */
    milliCpus: Type.Integer({ minimum: 0 }),
    /** Sets `ruche.update.strategy=one-then-all`. */
    oneThenAll: Type.Optional(Type.Boolean()),
    /** Placement constraint. An empty string means no constraint. */
    constraint: Type.Optional(Type.String()),
    /** Node label to spread tasks over. */
    spread: Type.Optional(Type.String()),
    /** Maximum number of tasks per node. 0 means unlimited. */
    maxPerNode: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Generic resource reservations per task. GPUs are named resources, and licenses are discrete resources. */
    gpus: Type.Optional(Type.Integer({ minimum: 0 })),
    licenses: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Ports published in host mode. */
    hostPorts: Type.Optional(Type.Array(Type.Integer({ minimum: 1 }))),
    /** Names of the networks that the tasks attach to. */
    networks: Type.Optional(Type.Array(Type.String())),
    /** Ports published in ingress mode. 0 lets the cluster assign a port. */
    ports: Type.Optional(Type.Array(Type.Integer({ minimum: 0 }))),
    /** Name of a secret to mount in the tasks. */
    secret: Type.Optional(Type.String()),
    /** Overrides the image's health check: `cmd` defines one in the service, and `none` disables it. */
    health: Type.Optional(Type.Union([Type.Literal('cmd'), Type.Literal('none')])),
    /** Order and timeout for moving tasks off a drained node. The order defaults to the update order. */
    drainOrder: Type.Optional(Type.Union([Type.Literal('stop-first'), Type.Literal('start-first')])),
    drainTimeoutMs: Type.Optional(Type.Integer({ minimum: 0 })),
    /** How long tasks stay assigned to a node that is down. */
    unreachableMs: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Whether the service has the label `ruche.unreachable.action=stop`. */
    exclusive: Type.Optional(Type.Boolean()),
    /** Whether the service writes to a volume on an NFS server. */
    networkVolume: Type.Optional(Type.Boolean()),
    /** The values of `ruche.placement.with` and `ruche.placement.apart`. */
    together: Type.Optional(Type.String()),
    apart: Type.Optional(Type.String()),
    /** Mounts a local volume, with this volume affinity. */
    volume: Type.Optional(Type.Enum(['prefer', 'require', 'none'] as const)),
    /** Runs a job every 20 seconds, with this policy for overlapping runs. */
    schedule: Type.Optional(Type.Enum(['skip', 'replace', 'allow'] as const)),
    /** Whether a replicated service is autoscaled. */
    autoscale: Type.Optional(Type.Boolean()),
    /** Whether the tasks have a readiness probe. */
    probe: Type.Optional(Type.Boolean()),
    /** Whether the tasks have a primary probe. All that are ready pass it, so the role is always contested. */
    primary: Type.Optional(Type.Boolean()),
    maxUnavailable: Type.Optional(Type.Integer({ minimum: 1 })),
    /** The number of replicas in a canary. 0 means that updates have none. */
    canary: Type.Optional(Type.Integer({ minimum: 0 })),
    /** How long a canary must run before it is promoted. Without it, only a request promotes it. */
    promoteMs: Type.Optional(Type.Integer({ minimum: 1 })),
    /** Deadline for a new task to reach the running state during an update. */
    updateDeadlineMs: Type.Optional(Type.Integer({ minimum: 0 })),
  },
  { additionalProperties: false },
);

export type ServiceParams = Static<typeof paramsSchema>;

function request<K extends string, P extends TProperties>(kind: K, properties: P) {
  return Type.Object({ kind: Type.Literal(kind), ...properties }, { additionalProperties: false });
}

/**
 * An API request from a client. A request for a service that no longer exists is rejected, as it would be for a real
 * client.
 */
export const requestSchema = Type.Union([
  request('create', { service, defaultSpec: paramsSchema }),
  request('scale', { service, replicas: Type.Integer({ minimum: 0 }) }),
  /** Replaces only the specified fields. */
  request('update', { service, defaultSpec: Type.Partial(paramsSchema) }),
  /** Changes only labels, which must not restart any task. */
  request('relabel', { service }),
  request('force', { service }),
  /** Plans the moves of the service as `ruche rebalance` does, and starts them. */
  request('rebalance', { service }),
  request('promote', { service }),
  request('rollback', { service }),
  request('remove', { service }),
  /** Without `subnet`, the cluster allocates one. */
  request('createNetwork', { network: Type.String(), subnet: Type.Optional(Type.String()), ipv6: Type.Boolean() }),
  request('removeNetwork', { network: Type.String() }),
  request('availability', {
    node: Type.String(),
    to: Type.Union([Type.Literal('active'), Type.Literal('pause'), Type.Literal('drain')]),
  }),
  /** Promotes or demotes the node, if the cluster allows it. */
  request('role', { node: Type.String(), to: Type.Union([Type.Literal('manager'), Type.Literal('worker')]) }),
  /** Force-removes the node. Its host is reprovisioned and rejoins with the given role. */
  request('removeNode', {
    node: Type.String(),
    rejoinAs: Type.Union([Type.Literal('manager'), Type.Literal('worker')]),
  }),
  /** Sets the node's `disk` label. */
  request('label', { node: Type.String(), disk: Type.String() }),
]);

export type Request = Static<typeof requestSchema>;

const stack = Type.String({ description: 'stack name' });

/** A service of a stack. It waits for the service with the key `after` to be healthy, or to complete if that is a job. */
const memberSchema = Type.Object(
  {
    key: Type.String(),
    params: paramsSchema,
    after: Type.Optional(Type.String()),
    /** The name of its volume, if it is not named after the service. */
    volume: Type.Optional(Type.String()),
    /** The major version of the PostgreSQL server that it runs. */
    database: Type.Optional(Type.String()),
    hasAnonymousVolume: Type.Optional(Type.Boolean()),
    hasSnapshots: Type.Optional(Type.Boolean()),
    hasStandby: Type.Optional(Type.Boolean()),
    isContinuous: Type.Optional(Type.Boolean()),
    failsOver: Type.Optional(Type.Boolean()),
    isOnWorkers: Type.Optional(Type.Boolean()),
  },
  { additionalProperties: false },
);

/** A request for a stack. It can take several writes, and the control loops do the rest, so the ledger does not track it. */
export const stackActionSchema = Type.Union([
  request('deploy', {
    stack,
    services: Type.Array(memberSchema),
    /** Leaves anonymous and existing volumes as they are, as `docker stack deploy` does. */
    ignoresVolumes: Type.Optional(Type.Boolean()),
    /** The user leaves out `--allow-empty-volumes`, so the plan is refused if a node that may have a volume does not respond. */
    needsAllNodes: Type.Optional(Type.Boolean()),
    upgradesData: Type.Optional(Type.Boolean()),
  }),
  request('rollback', { stack, revision: Type.Optional(Type.Integer()), withData: Type.Optional(Type.Boolean()) }),
  request('cancel', { stack }),
  request('remove', { stack, forgetsVolumes: Type.Optional(Type.Boolean()) }),
  request('enablePreviews', { stack, ttlSeconds: Type.Integer() }),
]);

/**
 * An operation on the data of the stack `bank`. `load` restores a dump. `delete` removes the unused volumes of all hosts behind Ruche's back.
 * `rewind` restores a local snapshot, and `fill` fills the pool of a host for a while.
 * `populate` puts a volume with data on a host without Ruche, as `docker compose up` does.
 */
export const dataActionSchema = Type.Object(
  {
    kind: Type.Enum([
      'move',
      'backup',
      'restore',
      'load',
      'import',
      'prune',
      'delete',
      'reset',
      'snapshot',
      'rewind',
      'fill',
      'populate',
    ]),
    host: Type.String(),
    slot: Type.Integer(),
  },
  { additionalProperties: false },
);

export type DataAction = Static<typeof dataActionSchema>;
export type StackMember = Static<typeof memberSchema>;
export type StackAction = Static<typeof stackActionSchema>;
