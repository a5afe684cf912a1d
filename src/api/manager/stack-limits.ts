/**
 * The limits on what an operator's stack takes from the resources that all stacks share.
 *
 * Only a change that increases the usage is refused. A stack that is above a limit, because of an upgrade or an
 * administrator, can therefore still be deployed and scaled down.
 */
import { formatMs } from '../../base/index.ts';
import { addressUsage, findRouteSecret, networksOfService, type RotationScope, stackOf } from '../../control/index.ts';
import {
  advise,
  autoscalePolicy,
  type BasicAuthUser,
  dataMounts,
  desiredReplicas,
  drainPolicy,
  type Explanation,
  encodeJson,
  httpRoutes,
  isJob,
  labelValue,
  MAX_HASHES_PER_STACK,
  maxConcurrent,
  type Network,
  type Permissions,
  ProxyLoad,
  parsePasswordFile,
  preStopTimeoutMs,
  type Secret,
  type Service,
  type ServiceSpec,
  serviceModeKind,
  stopGraceMs,
  taskNetworks,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { denied } from '../http/errors.ts';

/** Managers and nodes process a spec for each of its tasks, and a task for each of its networks and volumes. */
const SPEC_BYTES_PER_TASK = 16 * 1024;
const NETWORKS_PER_TASK = 4;
const VOLUMES_PER_TASK = 8;

/** A fifth of `MAX_PROXY_LOAD_MS`. */
const MAX_STACK_LOAD_MS = 2_000;

const advice = (label: string, needed: string | number): Explanation =>
  advise`an administrator can raise the limit with: ${{ Kind: 'set-cluster-label', Label: label, Value: String(needed) }}`;

/** Like `checkStackLimits`, for a write that creates or replaces one service. */
export function checkServiceLimits(view: View, { Spec, Internal }: Service): void {
  const stack = stackOf({ Spec });
  const current = stack === undefined ? view.byName('service', Spec.Name ?? '') : view.find('service', 'stack', stack);
  const before = Array.from(current, (service) => service.Spec);
  const after = [...before.filter(({ Name }) => Name !== Spec.Name), Spec];
  // A one-off task has the settings of its service, which an administrator may have chosen.
  const origin = Internal.Run && view.get('service', Internal.Run.Origin.ID);
  const earlier = origin?.Spec ?? before.find(({ Name }) => Name === Spec.Name);
  checkTotals(view, before, after);
  checkSettings(view, earlier, Spec);
}

/**
 * Checks a change of the services of one stack. The specs are in their stored form.
 *
 * @throws {RucheError} `access-denied`, which names the limit.
 */
export function checkStackLimits(view: View, before: readonly ServiceSpec[], after: readonly ServiceSpec[]): void {
  checkTotals(view, before, after);
  const earlier = new Map(before.map((spec) => [spec.Name, spec]));
  for (const spec of after) checkSettings(view, earlier.get(spec.Name), spec);
}

/** Checks the limits on all services of a stack together. */
function checkTotals(view: View, before: readonly ServiceSpec[], after: readonly ServiceSpec[]): void {
  const settings = view.cluster()?.Spec ?? {};
  const maxTasks = labelValue(settings, 'ruche.limits.stack-tasks');
  const tasks = weightedTasks(view, after);
  if (tasks > maxTasks && tasks > weightedTasks(view, before)) {
    const large = after.find((spec) => weightOf(spec) > 1);
    const note = large
      ? ` (a task of ${large.Name} counts as ${weightOf(large)} for its size, networks or volumes)`
      : '';
    throw denied(
      advise`the stack could have ${tasks} tasks${note}, but the limit is ${maxTasks}; ${advice('ruche.limits.stack-tasks', tasks)}`,
    );
  }

  const percent = labelValue(settings, 'ruche.limits.stack-addresses');
  const addressesBefore = sharedAddresses(view, before);
  for (const [network, count] of sharedAddresses(view, after)) {
    const capacity = addressUsage(view, network)?.capacity ?? Number.POSITIVE_INFINITY;
    const maxAddresses = Math.floor((capacity * percent) / 100);
    if (count > maxAddresses && count > (addressesBefore.get(network) ?? 0))
      throw denied(
        advise`the stack could use ${count} addresses of the shared network ${network.Spec.Name}, but the limit is ${maxAddresses} (${percent}%); ${advice('ruche.limits.stack-addresses', Math.min(100, Math.ceil((100 * count) / capacity)))}`,
      );
  }

  checkProxyLoad(view, before, after);
}

/** The settings that keep a task running after its node was drained or its service removed, in milliseconds. */
const stopDelays: Readonly<Record<string, (spec: ServiceSpec) => number>> = {
  // It also limits the wait for open HTTP requests.
  'the stop grace period': ({ TaskTemplate }) => stopGraceMs(TaskTemplate?.ContainerSpec ?? {}),
  'ruche.hook.pre-stop.timeout': ({ TaskTemplate }) => preStopTimeoutMs(TaskTemplate?.ContainerSpec),
  'ruche.drain.timeout': (spec) => drainPolicy(spec).timeoutMs,
};

/** Checks the limits on one service. It keeps the values that it has. A new one can have those of an empty spec, even if a limit is lower. */
function checkSettings(view: View, earlier: ServiceSpec | undefined, spec: ServiceSpec): void {
  const settings = view.cluster()?.Spec ?? {};
  const maxPids = labelValue(settings, 'ruche.limits.task-pids');
  if (pidsOf(spec) > Math.max(maxPids, pidsOf(earlier ?? {})))
    throw denied(
      advise`the pids limit of service ${spec.Name} must be from 1 to ${maxPids}; ${advice('ruche.limits.task-pids', Number.isFinite(pidsOf(spec)) ? pidsOf(spec) : 2 * maxPids)}`,
    );

  const limitMs = labelValue(settings, 'ruche.limits.stop-time');
  for (const [setting, delayOf] of Object.entries(stopDelays))
    if (delayOf(spec) > Math.max(limitMs, delayOf(earlier ?? {})))
      throw denied(
        advise`${setting} of service ${spec.Name} must be at most ${formatMs(limitMs)}; ${advice('ruche.limits.stop-time', `${Math.ceil(delayOf(spec) / 1_000)}s`)}`,
      );
}

function checkProxyLoad(view: View, before: readonly ServiceSpec[], after: readonly ServiceSpec[]): void {
  const earlier = proxyLoadOf(view, before);
  const { ms, hashes } = proxyLoadOf(view, after);
  checkHashes(earlier.hashes, hashes);
  // The order of the specs affects the rounding errors of a sum.
  if (Math.round(ms) > Math.max(MAX_STACK_LOAD_MS, Math.ceil(earlier.ms)))
    throw denied(
      `the HTTP proxy would need about ${Math.round(ms)} ms to load the routes of the stack, but the limit is ${MAX_STACK_LOAD_MS} ms; use fewer host names with certificates, hashed passwords or routes, or ask an administrator to make the change`,
    );
}

/** Rejects new content for a password file if the proxies would then leave out routes. That limit also applies to administrators. */
export function checkRotatedPasswords(view: View, { created, replaced, services }: RotationScope, data: string): void {
  if (created === undefined) return;
  const { users } = parsePasswordFile(data);
  if (!users.some(({ isHashed }) => isHashed)) return;
  const replacedNames = new Set(replaced.map(({ Spec }) => Spec.Name));
  const stacks = new Set(services.map(stackOf));
  const affected = [...view.list('service')].filter((service) => stacks.has(stackOf(service)));
  for (const ofStack of Map.groupBy(affected, stackOf).values()) {
    const specs = ofStack.map(({ Spec }) => Spec);
    const usersAfter = (name: string) => (replacedNames.has(name) ? users : usersOf(findRouteSecret(view, name)));
    checkHashes(proxyLoadOf(view, specs).hashes, proxyLoadOf(view, specs, usersAfter).hashes);
  }
}

function checkHashes(before: number, after: number): void {
  if (after > MAX_HASHES_PER_STACK && after > before)
    throw denied(
      `the routes of the stack would have ${after} hashed passwords, but the limit is ${MAX_HASHES_PER_STACK}; use plain passwords, or let routes share a secret`,
    );
}

function proxyLoadOf(
  view: View,
  specs: readonly ServiceSpec[],
  usersIn = (name: string) => usersOf(findRouteSecret(view, name)),
): ProxyLoad['total'] {
  const load = new ProxyLoad(usersIn);
  for (const spec of specs) for (const route of httpRoutes(spec.Labels)) load.add(route, concurrentTasks(view, spec));
  return load.total;
}

const parsedUsers = new WeakMap<Secret, readonly BasicAuthUser[]>();

function usersOf(secret: Secret | undefined): readonly BasicAuthUser[] {
  if (secret === undefined) return [];
  const users = parsedUsers.get(secret) ?? parsePasswordFile(secret.Internal.Data ?? '').users;
  parsedUsers.set(secret, users);
  return users;
}

/** Returns the number of bytes that the images of a stack may reach through this user's uploads, if there is a limit. */
export function uploadLimitBytes(view: View, permissions: Permissions | undefined): number | undefined {
  if (permissions === undefined || permissions.isAdmin) return undefined;
  return labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.stack-uploads');
}

/** A job keeps its completed tasks, and even a service without tasks takes space on every manager. */
function weightedTasks(view: View, specs: readonly ServiceSpec[]): number {
  let total = 0;
  for (const spec of specs) {
    const completions = Number(spec.Mode?.ReplicatedJob?.TotalCompletions ?? 0);
    total += Math.max(1, completions, concurrentTasks(view, spec)) * weightOf(spec);
  }
  return total;
}

/** Returns how many tasks a service can reach without a further request. */
function concurrentTasks(view: View, spec: ServiceSpec): number {
  if (serviceModeKind(spec).startsWith('global')) return view.count('node');
  if (isJob(spec)) return maxConcurrent(spec);
  return autoscalePolicy(spec)?.max ?? desiredReplicas(spec);
}

const weights = new WeakMap<ServiceSpec, number>();

function weightOf(spec: ServiceSpec): number {
  const cached = weights.get(spec);
  if (cached !== undefined) return cached;
  const bySize = Math.ceil(encodeJson(spec).length / SPEC_BYTES_PER_TASK);
  const byNetworks = Math.max(1, Math.ceil(taskNetworks(spec).length / NETWORKS_PER_TASK));
  const byVolumes = Math.ceil(dataMounts(spec).length / VOLUMES_PER_TASK);
  const weight = bySize * Math.max(byNetworks, byVolumes);
  weights.set(spec, weight);
  return weight;
}

/** Counts the addresses of tasks and VIPs in each network that is not the stack's own. */
function sharedAddresses(view: View, specs: readonly ServiceSpec[]): Map<Network, number> {
  const counts = new Map<Network, number>();
  for (const Spec of specs)
    for (const network of networksOfService(view, Spec)) {
      const isShared = network.Spec.Ingress === true || stackOf(network) !== stackOf({ Spec });
      if (isShared) counts.set(network, (counts.get(network) ?? 0) + concurrentTasks(view, Spec) + 1);
    }
  return counts;
}

/** Returns 0 for a task that gets the default limit of its node. */
function pidsOf({ TaskTemplate }: ServiceSpec): number {
  const pids = Number(TaskTemplate?.Resources?.Limits?.Pids ?? 0);
  return pids < 0 ? Number.POSITIVE_INFINITY : pids;
}
