import Type, { type Static, type TProperties } from 'typebox';

const service = Type.String({ description: 'the name of the service' });

/** What a service of the workload is to be, in few words; `workload/service-spec.ts` makes the spec. */
export const wishSchema = Type.Object(
  {
    mode: Type.Enum(['replicated', 'global', 'replicated-job', 'global-job'] as const),
    /** Of a replicated job: the completions. */
    replicas: Type.Integer({ minimum: 0 }),
    /** Tasks of a replicated job that may run at once. */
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
    /** Thousandths of a CPU reserved by each task. */
    milliCpus: Type.Integer({ minimum: 0 }),
    /** Empty is none. */
    constraint: Type.Optional(Type.String()),
    /** The label of nodes to spread over. */
    spread: Type.Optional(Type.String()),
    /** Tasks on one node; 0 is any number. */
    maxPerNode: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Generic resources reserved by each task: of a kind whose devices have names, and of one that is a number. */
    gpus: Type.Optional(Type.Integer({ minimum: 0 })),
    licences: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Ports of the nodes that the tasks are on. */
    hostPorts: Type.Optional(Type.Array(Type.Integer({ minimum: 1 }))),
    /** Names of networks that its tasks join. */
    networks: Type.Optional(Type.Array(Type.String())),
    /** Ports on all nodes; 0 is one that the cluster chooses. */
    ports: Type.Optional(Type.Array(Type.Integer({ minimum: 0 }))),
    /** The name of a secret that its tasks get. */
    secret: Type.Optional(Type.String()),
    /** A health check of the service's own, or none whatever the image has. */
    health: Type.Optional(Type.Union([Type.Literal('own'), Type.Literal('none')])),
    /** How its tasks leave a drained node, where not as its updates, and how long they wait for that. */
    drainOrder: Type.Optional(Type.Union([Type.Literal('stop-first'), Type.Literal('start-first')])),
    drainTimeoutMs: Type.Optional(Type.Integer({ minimum: 0 })),
    /** How long its tasks are left on a node that is down. */
    unreachableMs: Type.Optional(Type.Integer({ minimum: 0 })),
    /** How long a new task of an update may take until it runs. */
    updateDeadlineMs: Type.Optional(Type.Integer({ minimum: 0 })),
  },
  { additionalProperties: false },
);

export type Wish = Static<typeof wishSchema>;

function request<K extends string, P extends TProperties>(kind: K, properties: P) {
  return Type.Object({ kind: Type.Literal(kind), ...properties }, { additionalProperties: false });
}

/** What a client asks of the API. One for a service that is not there is refused, as with any client that comes late. */
export const requestSchema = Type.Union([
  request('create', { service, wish: wishSchema }),
  request('scale', { service, replicas: Type.Integer({ minimum: 0 }) }),
  /** Replaces the fields that are given. */
  request('update', { service, wish: Type.Partial(wishSchema) }),
  /** Only labels: must restart nothing. */
  request('relabel', { service }),
  request('force', { service }),
  request('rollback', { service }),
  request('remove', { service }),
  /** With a subnet of its own, or one that the cluster chooses. */
  request('createNetwork', { network: Type.String(), subnet: Type.Optional(Type.String()), six: Type.Boolean() }),
  request('removeNetwork', { network: Type.String() }),
  request('availability', {
    node: Type.String(),
    to: Type.Union([Type.Literal('active'), Type.Literal('pause'), Type.Literal('drain')]),
  }),
  /** Makes it a manager or a worker, as the cluster lets it. */
  request('role', { node: Type.String(), to: Type.Union([Type.Literal('manager'), Type.Literal('worker')]) }),
  /** Takes it off the cluster by force; its machine is set up anew and joins again, in the role given. */
  request('removeNode', { node: Type.String(), thenAs: Type.Union([Type.Literal('manager'), Type.Literal('worker')]) }),
  /** Gives the node this label. */
  request('label', { node: Type.String(), disk: Type.String() }),
]);

export type Request = Static<typeof requestSchema>;
