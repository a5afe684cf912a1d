import { msToNanos, nanosToMs } from '../duration.ts';
import { hasHttpRoutes } from '../ingress/routes.ts';
import { containerLabelValue } from '../labels/container.ts';
import { type Labels, labelValue } from '../labels/lookup.ts';
import type { BalancingAlgorithm, MeshMode } from '../labels/value-types.ts';
import type { ContainerSpec, GenericResource } from '../spec/container-spec.ts';
import type { ServiceSpec, TaskSpec, UpdateConfig } from '../spec/service-spec.ts';
import { probesOf } from '../task/probes.ts';
import type { Task } from '../task/task.ts';
import { hasRequiredData } from '../volume/local-volumes.ts';
import { belongsToPreview } from './preview.ts';

/** Swarm's defaults for the blocks and fields that a spec omits. */
const DEFAULT_RESTART_DELAY_MS = 5_000;
const DEFAULT_MONITOR_MS = 5_000;
const DEFAULT_STOP_GRACE_MS = 10_000;

const MIN_PRE_STOP_TIMEOUT_MS = 30_000;

export type ServiceModeKind = 'replicated' | 'global' | 'replicated-job' | 'global-job';

export function serviceModeKind(spec: ServiceSpec): ServiceModeKind {
  if (spec.Mode?.Global !== undefined) return 'global';
  if (spec.Mode?.ReplicatedJob !== undefined) return 'replicated-job';
  return spec.Mode?.GlobalJob === undefined ? 'replicated' : 'global-job';
}

/** Returns a replicated service's slots or a replicated job's required completions, and 0 for global modes. */
export function desiredReplicas(spec: ServiceSpec): number {
  const job = spec.Mode?.ReplicatedJob;
  if (job !== undefined) return Number(job.TotalCompletions ?? maxConcurrent(spec));
  return serviceModeKind(spec) === 'replicated' ? Number(spec.Mode?.Replicated?.Replicas ?? 1) : 0;
}

/** Returns the number of tasks of a replicated job that may run concurrently. */
export function maxConcurrent(spec: ServiceSpec): number {
  return Number(spec.Mode?.ReplicatedJob?.MaxConcurrent ?? 1);
}

export interface RestartRules {
  readonly condition: 'none' | 'on-failure' | 'any';
  readonly delayMs: number;
  /** 0 means unlimited. */
  readonly maxAttempts: number;
  /** 0 means that all attempts count, however old. */
  readonly windowMs: number;
}

export function restartPolicy(spec: TaskSpec): RestartRules {
  const config = spec.RestartPolicy ?? {};
  return {
    condition: config.Condition ?? 'any',
    delayMs: config.Delay === undefined ? DEFAULT_RESTART_DELAY_MS : nanosToMs(config.Delay),
    maxAttempts: Number(config.MaxAttempts ?? 0),
    windowMs: nanosToMs(config.Window ?? 0),
  };
}

export interface RolloutRules {
  /** The number of slots that are updated concurrently. 0 means all. */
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

/** Swarm's default order would interrupt the routes of a stateless service, so it rolls back in the order of its updates. */
export function rollbackPolicy(spec: ServiceSpec): RolloutRules {
  const rules = rolloutRules(spec.RollbackConfig);
  if (spec.RollbackConfig !== undefined || !hasHttpRoutes(spec.Labels)) return rules;
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const isStateless = mounts.every(({ Type, ReadOnly }) => Type === 'tmpfs' || ReadOnly);
  return isStateless ? { ...rules, order: updatePolicy(spec).order } : rules;
}

// As in Swarm, parallelism is 1 if the whole block is absent, but unlimited if only the field is absent.
function rolloutRules(config: UpdateConfig | undefined): RolloutRules {
  const monitorMs = nanosToMs(config?.Monitor ?? 0);
  return {
    parallelism: config === undefined ? 1 : Number(config.Parallelism ?? 0),
    delayMs: nanosToMs(config?.Delay ?? 0),
    failureAction: config?.FailureAction ?? 'pause',
    monitorMs: monitorMs === 0 ? DEFAULT_MONITOR_MS : monitorMs,
    maxFailureRatio: config?.MaxFailureRatio ?? 0,
    order: config?.Order ?? 'stop-first',
  };
}

export const OVERLAP_LABEL = 'ruche.update.overlap';

export function hasNoEntryPoint(spec: ServiceSpec): boolean {
  return !hasHttpRoutes(spec.Labels) && (spec.EndpointSpec?.Ports ?? []).length === 0;
}

/** Reports whether a service starts first only if its running task listens on a port. Otherwise, it may be a scheduler. */
export function overlapsOnlyIfListening(spec: ServiceSpec): boolean {
  if (labelValue(spec, OVERLAP_LABEL) !== 'if-listening' || updatePolicy(spec).order !== 'start-first') return false;
  return serviceModeKind(spec) === 'replicated' && desiredReplicas(spec) === 1 && hasNoEntryPoint(spec);
}

export interface DrainRules {
  readonly order: 'stop-first' | 'start-first';
  /** With `start-first`, how long a task waits for its replacement to start running. */
  readonly timeoutMs: number;
}

/** Returns how tasks move off a drained node. The order follows the update config unless a label overrides it. */
export function drainPolicy(spec: ServiceSpec): DrainRules {
  // The tasks of a service with a lease may overlap only on one node.
  const hasLease = labelValue(spec, 'ruche.unreachable.action') === 'stop';
  const order = labelValue(spec, 'ruche.drain.order') ?? (hasLease ? 'stop-first' : updatePolicy(spec).order);
  return {
    // A drain must not wait for the replacement of a preview's task, which may never become ready.
    order: belongsToPreview(spec) ? 'stop-first' : order,
    timeoutMs: labelValue(spec, 'ruche.drain.timeout'),
  };
}

export function balancingAlgorithmOf(spec: ServiceSpec): BalancingAlgorithm {
  return labelValue(spec, 'ruche.lb');
}

/** Returns the routing mesh mode for one of the service's published ports. */
export function meshModeOf(spec: ServiceSpec, published: number): MeshMode {
  const modes = labelValue(spec, 'ruche.mesh');
  return modes.get(published) ?? modes.get(0) ?? 'keep';
}

/** After this time, the tasks of a node that is down are orphaned. It matches Swarm. */
export const ORPHAN_TIMEOUT_MS = 24 * 3_600_000;

/**
 * Returns how long a task may remain on a node that is down before it is replaced. By default, a task with required data remains as long as
 * possible, because its replacement could only wait for the same node.
 */
export function unreachableTimeoutMs(spec: ServiceSpec): number {
  const hasOwnPolicy =
    spec.Labels?.['ruche.unreachable.timeout'] !== undefined || labelValue(spec, 'ruche.unreachable.action') === 'stop';
  if (!hasOwnPolicy && hasRequiredData(spec)) return ORPHAN_TIMEOUT_MS;
  return labelValue(spec, 'ruche.unreachable.timeout');
}

/** The same as the default start period of a readiness probe, in milliseconds. */
const DEFAULT_DEADLINE_MS = 600_000;

/**
 * Returns how long an update's new task may take to run, or `undefined` for no limit as in Swarm. A readiness probe or a
 * route brings a limit, because nothing else ends the wait for a task that never becomes ready.
 *
 * @param timeoutMs The timeout of the deployment that makes the update. It extends a limit that the user has not set.
 */
export function updateDeadlineMs(spec: ServiceSpec, timeoutMs = 0): number | undefined {
  const configuredMs = configuredDeadlineMs(spec);
  if (configuredMs !== undefined) return configuredMs;
  if (readinessProbeOf(spec) === undefined && !hasHttpRoutes(spec.Labels) && !hasComposeStartup(spec)) return undefined;
  return Math.max(timeoutMs, DEFAULT_DEADLINE_MS + healthStartPeriodMs(spec));
}

/** Like `updateDeadlineMs`, but only if a label sets the limit. */
export function configuredDeadlineMs(spec: ServiceSpec): number | undefined {
  const hasStartPeriod = spec.TaskTemplate?.ContainerSpec?.Labels?.['ruche.probe.readiness.start-period'] !== undefined;
  const startPeriodMs = hasStartPeriod ? readinessProbeOf(spec)?.startPeriodMs : undefined;
  return labelValue(spec, 'ruche.update.deadline') ?? startPeriodMs;
}

export function healthStartPeriodMs(spec: ServiceSpec): number {
  return nanosToMs(spec.TaskTemplate?.ContainerSpec?.Healthcheck?.StartPeriod ?? 0);
}

/** Returns how long a task may take to become ready, according to its readiness probe and its health check. */
export function taskStartPeriodMs(spec: ServiceSpec): number {
  return Math.max(readinessProbeOf(spec)?.startPeriodMs ?? 0, healthStartPeriodMs(spec));
}

function readinessProbeOf(spec: ServiceSpec) {
  return probesOf(spec.TaskTemplate?.ContainerSpec).find(({ kind }) => kind === 'Readiness');
}

/** Returns the time between the stop signal and SIGKILL. 0 kills the container immediately. */
export function stopGraceMs(spec: ContainerSpec): number {
  return spec.StopGracePeriod === undefined ? DEFAULT_STOP_GRACE_MS : Math.max(0, nanosToMs(spec.StopGracePeriod));
}

/** Returns the time limit of the `pre_stop` hooks in milliseconds, or 0 if there are none. */
export function preStopTimeoutMs(spec: ContainerSpec = {}): number {
  if (containerLabelValue(spec, 'ruche.hook.pre-stop') === undefined) return 0;
  return (
    containerLabelValue(spec, 'ruche.hook.pre-stop.timeout') ?? Math.max(MIN_PRE_STOP_TIMEOUT_MS, stopGraceMs(spec))
  );
}

/** Reports whether the tasks of a service start as under Compose. See docs/design/deployments.md#starting-as-compose-does. */
export function hasComposeStartup(spec: { readonly Labels?: Labels | undefined }): boolean {
  return labelValue(spec, 'ruche.startup') === 'compose';
}

/**
 * The start period of a health check whose failures count only after its first success, in milliseconds. The Engine API
 * has no value for an unlimited period. This one is 100 days, which is still a safe integer in nanoseconds.
 */
export const UNLIMITED_START_MS = 100 * 86_400_000;

const MIN_EARLY_CHECK_DELAY_MS = 100;
const MAX_EARLY_CHECK_DELAY_MS = 2_000;

/**
 * Returns the delay before the next health check of a container that has not been healthy yet. The delay grows with the
 * container's age, because each check starts a process, which takes CPU time from a program that is slow to start.
 * It is safe only with `UNLIMITED_START_MS`, because the failures of early checks would otherwise use up the retries.
 *
 * @param intervalMs The check's regular interval, which the delay never exceeds. All times are in milliseconds.
 */
export function earlyCheckDelayMs(ageMs: number, intervalMs: number): number {
  return Math.min(intervalMs, MAX_EARLY_CHECK_DELAY_MS, Math.max(MIN_EARLY_CHECK_DELAY_MS, ageMs / 2));
}

/**
 * Reports whether a container is a server with data. Until it listens on a port that others can reach, its health check
 * runs only at the regular interval, as under Compose.
 *
 * Such a server initializes an empty volume before it listens, and common checks go wrong during that time. PostgreSQL
 * and MySQL run a temporary server on a Unix socket, which passes `pg_isready`, so that a migration would start too
 * early. RabbitMQ's check can create the server's cookie file with the wrong owner.
 *
 * @param container The ports that the container exposes, such as `5432/tcp`, and its mounts as the Engine API reports them.
 */
export function isServerWithData(container: {
  readonly ports: readonly string[];
  readonly mounts: ReadonlyArray<{ readonly Type?: string; readonly RW?: boolean }>;
}): boolean {
  const exposesTcpPort = container.ports.some((port) => /^\d+(\/tcp)?$/.test(port));
  return exposesTcpPort && container.mounts.some(({ Type, RW }) => RW === true && Type !== 'tmpfs');
}

/** Reports whether a task has done the work of a service that may complete, so that it is not restarted. */
export function hasCompleted(spec: { readonly Labels?: Labels | undefined }, { Status }: Task): boolean {
  return Status.State === 'complete' && Status.Reason === 'completed' && labelValue(spec, 'ruche.may-complete');
}

export interface Reservations {
  /** One CPU is 1e9. */
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericResource[];
}

/** Returns the resources that the scheduler reserves for a task. 0 means no reservation. */
export function reservations(spec: TaskSpec): Reservations {
  const config = spec.Resources?.Reservations ?? {};
  return {
    nanoCpus: Number(config.NanoCPUs ?? 0),
    memoryBytes: Number(config.MemoryBytes ?? 0),
    generic: config.GenericResources ?? [],
  };
}

export interface ResourceLimits {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly pids: number;
}

/** Returns the resource limits of a task's container. 0 means unlimited. */
export function limits(spec: TaskSpec): ResourceLimits {
  const config = spec.Resources?.Limits ?? {};
  return {
    nanoCpus: Number(config.NanoCPUs ?? 0),
    memoryBytes: Number(config.MemoryBytes ?? 0),
    pids: Number(config.Pids ?? 0),
  };
}

/** Returns the limit on a service's tasks per node. 0 means unlimited. */
export function maxReplicasPerNode(spec: TaskSpec): number {
  return Number(spec.Placement?.MaxReplicas ?? 0);
}

/** Returns the networks of the task template, or else those of the top-level field used before API 1.44. */
export function taskNetworks(spec: ServiceSpec) {
  const fromTemplate = spec.TaskTemplate?.Networks ?? [];
  return fromTemplate.length > 0 ? fromTemplate : (spec.Networks ?? []);
}

export function usesHostNetwork(spec: ServiceSpec): boolean {
  return taskNetworks(spec).some(({ Target }) => Target === 'host');
}

/** Returns the spec for a service's tasks. It includes the networks even if the client set them at the top level. */
export function taskSpecOf(spec: ServiceSpec): TaskSpec {
  const fromTemplate = spec.TaskTemplate ?? {};
  const networks = taskNetworks(spec);
  return networks.length === (fromTemplate.Networks ?? []).length
    ? fromTemplate
    : { ...fromTemplate, Networks: networks };
}

/** Fills in Swarm's defaults for `GET /services/{id}?insertDefaults=true`. The result must not be stored. */
export function withDefaults(spec: ServiceSpec): ServiceSpec {
  const { Name, Labels, TaskTemplate = {}, Mode, UpdateConfig, RollbackConfig, ...rest } = spec;
  const filled = {
    TaskTemplate: taskWithDefaults(TaskTemplate),
    UpdateConfig: rolloutWithDefaults(UpdateConfig, updatePolicy(spec)),
    RollbackConfig: rolloutWithDefaults(RollbackConfig, rollbackPolicy(spec)),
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
    RestartPolicy: { Condition: condition, Delay: msToNanos(delayMs), MaxAttempts: maxAttempts, ...RestartPolicy },
    ...(ContainerSpec && {
      ContainerSpec: { StopGracePeriod: msToNanos(stopGraceMs(ContainerSpec)), DNSConfig: {}, ...ContainerSpec },
    }),
  };
}

function rolloutWithDefaults(config: UpdateConfig | undefined, { order, monitorMs }: RolloutRules): UpdateConfig {
  const base = config ?? { Parallelism: 1 };
  return { FailureAction: 'pause', Order: order, ...base, Monitor: config?.Monitor ?? msToNanos(monitorMs) };
}

/** Whether the service's tasks have DNS records while they are starting. */
export function publishesUnhealthyTasks(spec: ServiceSpec): boolean {
  return labelValue(spec, 'ruche.dns.publish-unhealthy');
}

/** Whether the service's tasks may send packets from addresses other than their own. */
export function forwardsPackets(spec: ServiceSpec): boolean {
  return labelValue(spec, 'ruche.network.forwarding');
}

/** Like `hasNetAdmin`, for a container's host configuration. A Docker Engine reports empty lists as null. */
export function grantsNetAdmin(config: {
  readonly Privileged?: boolean;
  readonly CapAdd?: readonly string[] | null;
  readonly CapDrop?: readonly string[] | null;
}): boolean {
  return (
    config.Privileged === true ||
    hasNetAdmin({ CapabilityAdd: [...(config.CapAdd ?? [])], CapabilityDrop: [...(config.CapDrop ?? [])] })
  );
}

/** Whether a container gets the NET_ADMIN capability, by name, as part of `ALL`, or because it is privileged. */
export function hasNetAdmin(container: ContainerSpec = {}): boolean {
  if (containerLabelValue(container, 'ruche.container.privileged')) return true;
  const { CapabilityAdd = [], CapabilityDrop = [] } = container;
  const isNetAdmin = (name: string) => /^(CAP_)?NET_ADMIN$/i.test(name);
  const addsAll = CapabilityAdd.some((name) => name.toUpperCase() === 'ALL');
  return addsAll ? !CapabilityDrop.some(isNetAdmin) : CapabilityAdd.some(isNetAdmin);
}
