import { activeOperations, isRemoved, promotionTime, WAITING_MESSAGE } from '../../../src/control/index.ts';
import { subscribedNetworks } from '../../../src/manager/index.ts';
import {
  compareStates,
  conditionsOf,
  desiredReplicas,
  desiredSlots,
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  isJob,
  isTerminal,
  matchesConstraints,
  maxConcurrent,
  type Node,
  parseConstraints,
  type Service,
  serviceModeKind,
  TASK_ID_LABEL,
  type Task,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { recordsForNetwork } from '../../support/manager/expected-records.ts';
import { isLongRunning, runsToCompletion } from '../world/images.ts';
import type { World } from '../world/world.ts';
import { countFreeAddresses } from './no-stuck-waiter.ts';
import { slotName } from './slots.ts';

/** Update states in which a service has not converged yet. */
const inProgressStates: ReadonlySet<string> = new Set(['updating', 'rollback_started']);

/**
 * Describes the first difference between the cluster and its desired state, or returns `undefined` if it has converged.
 * Endpoint records are checked separately by `findEndpointMismatch`.
 */
export function convergence(world: World): string | undefined {
  const view = world.view();
  if (view === undefined) return 'there is no leader';
  const overdue = [...view.list('stack')].find(
    (stack) => stack.Preview !== undefined && (isRemoved(stack) || stack.Preview.ExpiresAt < view.storeTime),
  );
  if (overdue !== undefined) return `the preview ${overdue.Spec.Name} has not been removed`;
  const { lastAcknowledgedIndex } = world.ledger;
  if (view.index < lastAcknowledgedIndex)
    return `the store is at entry ${view.index}, but entry ${lastAcknowledgedIndex} was acknowledged to a client`;
  for (const node of view.list('node')) {
    if (node.Status.State !== 'ready') return `node ${node.Description?.Hostname} is ${node.Status.State}`;
    const [condition] = conditionsOf(node);
    if (condition !== undefined) return `node ${node.Description?.Hostname} has the condition ${condition.Type}`;
  }
  const supportedLevel = Math.min(...[...world.hosts.values()].map(({ version }) => version.NewestLevel));
  const level = view.cluster()?.Internal.FeatureLevel;
  if (level !== supportedLevel) return `the feature level is ${level}, but all nodes support ${supportedLevel}`;
  for (const { Spec, Deployment } of [...view.list('stack'), ...view.list('operation')])
    if (Deployment.Phase !== 'ended') return `stack ${Spec.Name} is still deployed: ${JSON.stringify(Deployment)}`;
  const [operation] = activeOperations(view);
  if (operation !== undefined) return `volume operation ${operation.ID} is still ${operation.Status.Phase}`;
  if (view.count('volumeHold') > view.count('recovery')) return 'a hold has outlived its operation';
  for (const service of view.list('service')) {
    const problem = findServiceProblem(view, service);
    if (problem !== undefined) return `service ${service.Spec.Name}: ${problem}`;
  }
  return findContainerMismatch(world, view);
}

function findServiceProblem(view: View, service: Service): string | undefined {
  if (isJob(service.Spec)) return findJobProblem(view, service);
  const state = service.UpdateStatus?.State;
  const tasks = [...view.tasksOfService(service.ID)];
  const live = tasks.filter(({ DesiredState }) => DesiredState === 'running' || DesiredState === 'ready');
  const isSteady =
    live.every((task) => isLongRunning(imageOfTask(view, task))) &&
    isLongRunning(service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '');
  if (!isSteady) return undefined;
  // Services may reserve more than the cluster has. Tasks that report this are allowed to stay pending.
  if (live.some(({ Status }) => isWaitingForCapacity(Status))) return undefined;
  const awaitsOperator = service.Internal.Canary?.IsWaiting === true && promotionTime(view, service) === undefined;
  if (state !== undefined && inProgressStates.has(state) && !awaitsOperator)
    return `is ${state}: ${service.UpdateStatus?.Message ?? ''}`;
  const image = service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '';
  // With limited restart attempts, a slot keeps its old task if the new task used up all attempts.
  const mayKeepOldTasks = isUpdatePaused(service) || !restartsAlways(service);
  const updated = live.filter(({ Slot }) => service.Internal.Canary?.Slots.includes(Slot) !== false);
  const outdated = mayKeepOldTasks ? undefined : updated.find((task) => imageOfTask(view, task) !== image);
  if (outdated !== undefined)
    return `task ${outdated.ID} uses image ${imageOfTask(view, outdated)} instead of ${image}`;
  const unallocated = networkWithoutVip(view, service);
  if (unallocated !== undefined) return `has no VIP in network ${unallocated}`;
  if (restartsAlways(service)) {
    const expected = desiredTaskCount(view, service);
    if (live.length !== expected) return `has ${live.length} of ${expected} tasks`;
  }
  const waiting = live.find(({ Status }) => Status.State !== 'running');
  if (waiting !== undefined)
    return `task ${waiting.ID} is ${waiting.Status.State}, ${waiting.Status.Err ?? waiting.Status.Message}`;
  const leftover = tasks.find(
    ({ DesiredState, Status }) => compareStates(DesiredState, 'shutdown') >= 0 && !isTerminal(Status.State),
  );
  return leftover === undefined
    ? undefined
    : `task ${leftover.ID} is still ${leftover.Status.State}, desired ${leftover.DesiredState}`;
}

/**
 * Checks that a job's current iteration has all its completions. Jobs that fail permanently or wait for capacity are
 * exempt.
 */
function findJobProblem(view: View, service: Service): string | undefined {
  const { Condition = 'any', MaxAttempts = 0 } = service.Spec.TaskTemplate?.RestartPolicy ?? {};
  if (service.Internal.SkippedRun || service.Internal.Cron) return undefined;
  const retriesForever = Condition !== 'none' && Number(MaxAttempts) === 0;
  const image = service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '';
  const isGlobal = serviceModeKind(service.Spec) === 'global-job';
  if (!retriesForever || !runsToCompletion(image) || (!isGlobal && maxConcurrent(service.Spec) === 0)) return undefined;
  const tasks = [...view.tasksOfService(service.ID)];
  if (tasks.some(({ Status }) => isWaitingForCapacity(Status))) return undefined;
  const nodes = isGlobal ? eligibleNodes(view, service) : undefined;
  const expected = nodes?.length ?? desiredReplicas(service.Spec);
  const iteration = service.JobStatus?.JobIteration.Index;
  // A completion does not count if the constraints now exclude its node.
  const isEligible = ({ NodeID }: Task) => nodes === undefined || nodes.some(({ ID }) => ID === NodeID);
  const done = tasks.filter(
    (task) => task.JobIteration?.Index === iteration && task.Status.State === 'complete' && isEligible(task),
  );
  const completedSlots = new Set(done.map((task) => slotName(view, task)));
  if (completedSlots.size !== expected) return `has ${completedSlots.size} of ${expected} completions`;
  const leftover = tasks.find(({ Status }) => !isTerminal(Status.State));
  return leftover === undefined ? undefined : `task ${leftover.ID} is still ${leftover.Status.State}`;
}

/**
 * Returns whether a task is waiting for a suitable node, an address or a port. Other invariants check that the wait is
 * justified.
 */
function isWaitingForCapacity({ State, Message, Err = '' }: Task['Status']): boolean {
  if (State === 'new') return Message === WAITING_MESSAGE;
  return State === 'pending' && Err !== '';
}

/** Returns whether the update is paused until an operator intervenes. Some slots then still run the previous spec. */
function isUpdatePaused({ UpdateStatus }: Service): boolean {
  return UpdateStatus?.State === 'paused' || UpdateStatus?.State === 'rollback_paused';
}

/**
 * Returns the name of a network in which the service should have a VIP but does not. VIPs are allocated together, so
 * none is expected while one of the networks is full.
 */
function networkWithoutVip(view: View, { Spec, Endpoint }: Service): string | undefined {
  const allocated = new Set<string>((Endpoint?.VirtualIPs ?? []).map(({ NetworkID }) => NetworkID));
  const unallocated = (Spec.TaskTemplate?.Networks ?? []).flatMap(({ Target = '' }) =>
    allocated.has(Target) ? [] : (view.get('network', Target) ?? []),
  );
  return unallocated.some((network) => countFreeAddresses(view, network) <= 0) ? undefined : unallocated[0]?.Spec.Name;
}

/** Returns whether tasks are always restarted. With any other policy, a slot may legitimately have no running task. */
function restartsAlways({ Spec }: Service): boolean {
  const { Condition = 'any', MaxAttempts = 0 } = Spec.TaskTemplate?.RestartPolicy ?? {};
  return Condition === 'any' && Number(MaxAttempts) === 0;
}

function desiredTaskCount(view: View, service: Service): number {
  return serviceModeKind(service.Spec) === 'replicated' ? desiredSlots(service) : eligibleNodes(view, service).length;
}

function eligibleNodes(view: View, service: Service): readonly Node[] {
  const constraints = parseConstraints(service.Spec.TaskTemplate?.Placement?.Constraints ?? []);
  return [...view.list('node')].filter((node) => matchesConstraints(constraints, node));
}

function imageOfTask(view: View, task: Task): string {
  return view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Image ?? '';
}

/** Checks that every node has exactly the endpoint records that it needs. Describes the first mismatch, if any. */
export function findEndpointMismatch(world: World): string | undefined {
  const view = world.view();
  if (view === undefined) return undefined;
  for (const host of world.hosts.values()) {
    const expected = new Map<string, EndpointRecord>();
    for (const network of subscribedNetworks(view, view.get('node', host.nodeId)))
      for (const record of recordsForNetwork(view, network, host.nodeId))
        expected.set(endpointRecordKey(record), record);
    for (const [key, record] of expected)
      if (!equalCanonical(host.endpointRecords.get(key), record))
        return `${host.name} has the wrong endpoint record for ${key}: got ${JSON.stringify(host.endpointRecords.get(key))}, expected ${JSON.stringify(record)}`;
    for (const key of host.endpointRecords.keys())
      if (!expected.has(key)) return `${host.name} has a stale endpoint record for ${key}`;
  }
  return undefined;
}

/**
 * Checks that the store and the hosts agree: every running task has a running container, and no other container is
 * running.
 */
function findContainerMismatch(world: World, view: View): string | undefined {
  const running = new Set<string>();
  for (const host of world.hosts.values()) {
    for (const container of host.engine.containers()) {
      const id = container.create.Labels?.[TASK_ID_LABEL] ?? '';
      const task = view.get('task', id);
      if (task === undefined) return `${host.name} still has container ${container.name}, whose task was deleted`;
      if (!container.isRunning) continue;
      if (compareStates(task.DesiredState, 'shutdown') >= 0)
        return `${host.name} still runs ${container.name}, desired ${task.DesiredState}`;
      if (container.inspect().State.Health?.Status === 'unhealthy')
        return `${host.name} still runs ${container.name}, which is unhealthy`;
      if (task.NodeID !== host.nodeId)
        return `${host.name} runs ${container.name}, whose task is assigned to another node`;
      running.add(id);
    }
  }
  for (const task of view.list('task')) {
    const image = imageOfTask(view, task);
    if (task.Status.State === 'running' && isLongRunning(image) && !running.has(task.ID))
      return `task ${task.ID} is reported running but has no running container`;
  }
  return undefined;
}
