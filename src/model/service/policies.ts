import { msOf, nanosecondsOf, parseDuration } from '../duration.ts';
import type { ContainerSpec, GenericResource } from './container-spec.ts';
import { type Balance, balances, labelOf, type MeshMode, parseMeshModes } from './labels.ts';
import type { ServiceSpec, TaskSpec, UpdateConfig } from './service-spec.ts';

/** Swarm's defaults (behaviour reference 1.9), for blocks and fields that a spec leaves out. */
const DEFAULT_RESTART_DELAY_MS = 5_000;
const DEFAULT_MONITOR_MS = 5_000;
const DEFAULT_STOP_GRACE_MS = 10_000;

export type ServiceModeKind = 'replicated' | 'global' | 'replicated-job' | 'global-job';

export function serviceModeKind(spec: ServiceSpec): ServiceModeKind {
  if (spec.Mode?.Global !== undefined) return 'global';
  if (spec.Mode?.ReplicatedJob !== undefined) return 'replicated-job';
  return spec.Mode?.GlobalJob === undefined ? 'replicated' : 'global-job';
}

/** Slots that a replicated service shall have; for a replicated job the completions that it shall reach. 0 for global modes. */
export function desiredReplicas(spec: ServiceSpec): number {
  const job = spec.Mode?.ReplicatedJob;
  if (job !== undefined) return Number(job.TotalCompletions ?? maxConcurrent(spec));
  return serviceModeKind(spec) === 'replicated' ? Number(spec.Mode?.Replicated?.Replicas ?? 1) : 0;
}

/** Tasks of a replicated job that may run at once. */
export function maxConcurrent(spec: ServiceSpec): number {
  return Number(spec.Mode?.ReplicatedJob?.MaxConcurrent ?? 1);
}

export interface RestartRules {
  readonly condition: 'none' | 'on-failure' | 'any';
  readonly delayMs: number;
  /** 0 = without limit. */
  readonly maxAttempts: number;
  /** 0 = all attempts count. */
  readonly windowMs: number;
}

export function restartPolicy(spec: TaskSpec): RestartRules {
  const given = spec.RestartPolicy ?? {};
  return {
    condition: given.Condition ?? 'any',
    delayMs: given.Delay === undefined ? DEFAULT_RESTART_DELAY_MS : msOf(given.Delay),
    maxAttempts: Number(given.MaxAttempts ?? 0),
    windowMs: msOf(given.Window ?? 0),
  };
}

export interface RolloutRules {
  /** Slots changed at once; 0 = all. */
  readonly parallelism: number;
  readonly delayMs: number;
  readonly failureAction: 'pause' | 'continue' | 'rollback';
  readonly monitorMs: number;
  readonly maxFailureRatio: number;
  readonly order: 'stop-first' | 'start-first';
}

export function updatePolicy(spec: ServiceSpec): RolloutRules {
  return rolloutRules(spec.UpdateConfig);
}

export function rollbackPolicy(spec: ServiceSpec): RolloutRules {
  return rolloutRules(spec.RollbackConfig);
}

// Without the block one slot at a time; with the block but without the field all at once, as in Swarm.
function rolloutRules(given: UpdateConfig | undefined): RolloutRules {
  const monitorMs = msOf(given?.Monitor ?? 0);
  return {
    parallelism: given === undefined ? 1 : Number(given.Parallelism ?? 0),
    delayMs: msOf(given?.Delay ?? 0),
    failureAction: given?.FailureAction ?? 'pause',
    monitorMs: monitorMs === 0 ? DEFAULT_MONITOR_MS : monitorMs,
    maxFailureRatio: given?.MaxFailureRatio ?? 0,
    order: given?.Order ?? 'stop-first',
  };
}

export interface DrainRules {
  readonly order: 'stop-first' | 'start-first';
  /** How long a task waits for its replacement to run where that starts first. */
  readonly timeoutMs: number;
}

/** How the service's tasks leave a node that is drained: in the order of its updates unless a label says another. */
export function drainPolicy(spec: ServiceSpec): DrainRules {
  const order = labelOf(spec, 'ruche.drain.order');
  return {
    order: order === 'stop-first' || order === 'start-first' ? order : updatePolicy(spec).order,
    timeoutMs: msOf(parseDuration(labelOf(spec, 'ruche.drain.timeout')) ?? 0),
  };
}

/** Which of its tasks gets a connection to the service. */
export function balanceOf(spec: ServiceSpec): Balance {
  const wanted = labelOf(spec, 'ruche.lb');
  return balances.find((balance) => balance === wanted) ?? 'round-robin';
}

/** How the nodes let clients of one of its published ports in. */
export function meshModeOf(spec: ServiceSpec, published: number): MeshMode {
  const modes = parseMeshModes(labelOf(spec, 'ruche.mesh'));
  return modes?.get(published) ?? modes?.get(0) ?? 'keep';
}

/** How long a task may be on a node that is down before it is replaced. */
export function unreachableTimeoutMs(spec: ServiceSpec): number {
  return msOf(parseDuration(labelOf(spec, 'ruche.unreachable.timeout')) ?? 0);
}

/** How long a new task of a roll-out may take from its creation until it runs; `undefined`: as long as it takes, as in Swarm. */
export function updateDeadlineMs(spec: ServiceSpec): number | undefined {
  const deadline = parseDuration(labelOf(spec, 'ruche.update.deadline'));
  return deadline === undefined ? undefined : msOf(deadline);
}

/** Time between the stop signal and the kill; 0 kills at once. */
export function stopGraceMs(spec: ContainerSpec): number {
  return spec.StopGracePeriod === undefined ? DEFAULT_STOP_GRACE_MS : Math.max(0, msOf(spec.StopGracePeriod));
}

export interface Reservations {
  /** 1 CPU = 1e9. */
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericResource[];
}

/** What the scheduler sets aside on a node; 0 = nothing. */
export function reservations(spec: TaskSpec): Reservations {
  const given = spec.Resources?.Reservations ?? {};
  return {
    nanoCpus: Number(given.NanoCPUs ?? 0),
    memoryBytes: Number(given.MemoryBytes ?? 0),
    generic: given.GenericResources ?? [],
  };
}

export interface ResourceLimits {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly pids: number;
}

/** What a container may use at most; 0 = without limit. */
export function limits(spec: TaskSpec): ResourceLimits {
  const given = spec.Resources?.Limits ?? {};
  return {
    nanoCpus: Number(given.NanoCPUs ?? 0),
    memoryBytes: Number(given.MemoryBytes ?? 0),
    pids: Number(given.Pids ?? 0),
  };
}

/** Tasks of a service that may run on one node; 0 = any number. */
export function maxReplicasPerNode(spec: TaskSpec): number {
  return Number(spec.Placement?.MaxReplicas ?? 0);
}

/** The networks that the service's tasks join: the template's, else those of the field that clients below API 1.44 use. */
export function taskNetworks(spec: ServiceSpec) {
  const own = spec.TaskTemplate?.Networks ?? [];
  return own.length > 0 ? own : (spec.Networks ?? []);
}

/** What the service's tasks are made from: the networks always stand in it, also where the client named them at the top. */
export function taskSpecOf(spec: ServiceSpec): TaskSpec {
  const own = spec.TaskTemplate ?? {};
  const networks = taskNetworks(spec);
  return networks.length === (own.Networks ?? []).length ? own : { ...own, Networks: networks };
}

/** A spec with the defaults of 1.9 written out, for `GET /services/{id}?insertDefaults=true`. Not for storing. */
export function withDefaults(spec: ServiceSpec): ServiceSpec {
  const { Name, Labels, TaskTemplate = {}, Mode, UpdateConfig, RollbackConfig, ...rest } = spec;
  const filled = {
    TaskTemplate: taskWithDefaults(TaskTemplate),
    UpdateConfig: rolloutWithDefaults(UpdateConfig, nanosecondsOf(updatePolicy(spec).monitorMs)),
    RollbackConfig: rolloutWithDefaults(RollbackConfig, nanosecondsOf(rollbackPolicy(spec).monitorMs)),
  };
  return { ...(Name && { Name }), ...(Labels && { Labels }), ...filled, ...(Mode && { Mode }), ...rest };
}

function taskWithDefaults(task: TaskSpec): TaskSpec {
  const { ContainerSpec, RestartPolicy } = task;
  const { condition, delayMs, maxAttempts } = restartPolicy(task);
  return {
    Resources: {},
    Placement: {},
    ...task,
    RestartPolicy: { Condition: condition, Delay: nanosecondsOf(delayMs), MaxAttempts: maxAttempts, ...RestartPolicy },
    ...(ContainerSpec && {
      ContainerSpec: { StopGracePeriod: nanosecondsOf(stopGraceMs(ContainerSpec)), DNSConfig: {}, ...ContainerSpec },
    }),
  };
}

function rolloutWithDefaults(given: UpdateConfig | undefined, monitor: number): UpdateConfig {
  const bare = given ?? { Parallelism: 1 };
  return { FailureAction: 'pause', Order: 'stop-first', ...bare, Monitor: given?.Monitor ?? monitor };
}
