// Summaries are small, and they contain no environment values, commands, secrets or config data.

import type {
  FeedKind,
  FeedObject,
  NodeSummary,
  RebalanceStatus,
  ServiceSummary,
  TaskSummary,
} from '../contract/index.ts';
import { roleOf, seriesName, sharesDataWhenScaled, stackOf, stackOfTask, updateObstacle } from '../control/index.ts';
import { isCompletedOneShot } from '../control/replicas/state/index.ts';
import { isKnownToRun, isLive, isOutdated, mayRunGlobal } from '../control/replicas/tasks/index.ts';
import {
  activeRuns,
  clockOffsetMs,
  conditionsOf,
  conditionTraits,
  describeKill,
  describeProbes,
  desiredReplicas,
  effectiveTaskSpec,
  exitCodeOf,
  failsReadiness,
  hasTasks,
  isAutoscaled,
  isExclusive,
  NO_SERVICE,
  type Node,
  nameOf,
  preparationProblem,
  probeProblem,
  publishAddressesOf,
  reservations,
  runcWarning,
  type Service,
  serviceModeKind,
  type Task,
  timestamp,
  unsharedData,
} from '../model/index.ts';
import type { View } from '../store/index.ts';
import { remediesOfNode } from './remedies.ts';
import { summarizeBudget } from './services/budget.ts';
import { serviceStatus } from './services/task-counts.ts';

/** Returns the summary of an object, or `undefined` if it does not exist or is the task of a standalone container. */
export function summarize(view: View, Kind: FeedKind, ID: string): FeedObject | undefined {
  if (Kind === 'node') {
    const node = view.get(Kind, ID);
    return node && summarizeNode(view, node);
  }
  if (Kind === 'service') {
    const service = view.get(Kind, ID);
    return service && summarizeService(view, service);
  }
  if (Kind === 'task') {
    const task = view.get(Kind, ID);
    return task === undefined || task.ServiceID === NO_SERVICE ? undefined : summarizeTask(view, task);
  }
  const object = view.get(Kind, ID);
  if (object === undefined) return undefined;
  const Stack = stackOf(object);
  const Name = nameOf(Kind, object);
  const payload = Kind === 'network' ? undefined : view.get(Kind, ID);
  if (payload?.Internal.IsHidden) return undefined;
  const VersionOf = payload === undefined ? Name : seriesName(payload);
  return {
    Kind,
    ID,
    Name,
    ...(VersionOf !== Name && { VersionOf }),
    ...(Stack && { Stack }),
    Version: object.Version.Index,
  };
}

export function summarizeNode(view: View, node: Node): NodeSummary {
  const { NanoCPUs = 0, MemoryBytes = 0 } = node.Description?.Resources ?? {};
  const RuntimeWarning = runcWarning(node.Description?.Internal?.Runc);
  const Remedies = remediesOfNode(view, node);
  return {
    Kind: 'node',
    ID: node.ID,
    Name: nameOf('node', node),
    Version: node.Version.Index,
    Role: node.Internal.Role,
    ...(node.Internal.Role === 'worker' && node.Internal.ManagerCertExpiry !== undefined && { WasManager: true }),
    Availability: node.Spec.Availability ?? 'active',
    State: node.Status.State,
    Message: describeNodeState(node),
    Addr: node.Status.Addr ?? '',
    Labels: node.Spec.Labels ?? {},
    Resources: { NanoCPUs: Number(NanoCPUs), MemoryBytes: Number(MemoryBytes) },
    DiskPressure: node.Description?.Internal?.DiskPressure !== undefined,
    Conditions: conditionsOf(node).map(({ Type, Message }) => {
      const { label, fix } = conditionTraits[Type];
      return { Type, Label: label, Message, Fix: fix };
    }),
    ...(Remedies.length > 0 && { Remedies }),
    ...(RuntimeWarning && { RuntimeWarning }),
    ...(node.ManagerStatus && { Reachability: node.ManagerStatus.Reachability }),
  };
}

/** The stored message of a node that is down is Docker's, such as `heartbeat failure for node in "unknown" state`. */
function describeNodeState({ Status, Internal: { MarkedDown, HasLeft } }: Node): string {
  if (Status.State !== 'down' || MarkedDown === undefined) return Status.Message ?? '';
  if (HasLeft) return 'it has left the cluster';
  return MarkedDown.HasLostDaemon ? 'its daemon has stopped' : 'it has stopped responding to the managers';
}

/** Summarizes a service. Its tasks are read only if it is global, is a job, may have completed, or has a budget or an unfinished rollout. */
export function summarizeService(view: View, service: Service): ServiceSummary {
  const { ID, Spec, Endpoint } = service;
  const addressesOf = publishAddressesOf(Spec.TaskTemplate?.ContainerSpec);
  const Stack = stackOf(service);
  const { Cron } = service.Internal;
  const Rebalance = summarizeRebalance(view, service);
  const Budget = summarizeBudget(view, service);
  const Rollout = summarizeRollout(view, service);
  const UnreadyTasks = view.taskTotals(ID).unready;
  const UnsharedData = unsharedData(Spec);
  const counts = serviceStatus(view, service);
  const isSkipped = service.Internal.SkippedRun === 'iteration';
  const isCompleteJob =
    Cron === undefined && serviceModeKind(Spec) === 'replicated-job' && counts.CompletedTasks >= desiredReplicas(Spec);
  return {
    Kind: 'service',
    ID,
    Name: Spec.Name ?? '',
    ...(Stack && { Stack }),
    Version: service.Version.Index,
    Mode: serviceModeKind(Spec),
    Image: Spec.TaskTemplate?.ContainerSpec?.Image ?? '',
    ...counts,
    // Docker's count for a job is its concurrency even after the run, which would look like a missing task.
    ...((isSkipped || isCompleteJob) && { DesiredTasks: 0 }),
    ...(UnreadyTasks > 0 && { UnreadyTasks }),
    ...(isExclusive(Spec.Labels) && { StopsWithoutQuorum: true }),
    ...(serviceModeKind(Spec) === 'global' && { DesiredTasks: countNodes(view, service) }),
    ...(isCompletedOneShot(view, service) && { DesiredTasks: 0, Completed: true }),
    Ports: (Endpoint?.Ports ?? []).map((port) => ({
      Protocol: port.Protocol ?? 'tcp',
      TargetPort: Number(port.TargetPort ?? 0),
      PublishedPort: Number(port.PublishedPort ?? 0),
      PublishMode: port.PublishMode ?? 'ingress',
      ...(addressesOf(port).length > 0 && { Addresses: [...addressesOf(port)] }),
    })),
    ...(Rollout && { Rollout }),
    ...(Rebalance && { Rebalance }),
    ...(Budget && { Budget }),
    ...(Cron && { Run: (activeRuns(Cron)[0] ?? Cron.Runs.findLast(hasTasks))?.State ?? 'none' }),
    ...(isSkipped && { Skipped: true }),
    ...(isAutoscaled(Spec) && { Autoscaled: true }),
    ...(UnsharedData.length > 0 && { UnsharedData }),
    ...(UnsharedData.length > 0 && sharesDataWhenScaled(view, service) && { SharesDataWhenScaled: true }),
  };
}

function summarizeRollout(view: View, service: Service): ServiceSummary['Rollout'] {
  const { UpdateStatus, Internal } = service;
  if (!UpdateStatus) return undefined;
  const Obstacle = updateObstacle(service);
  return {
    State: UpdateStatus.State,
    StartedAt: UpdateStatus.StartedAt,
    ...(UpdateStatus.CompletedAt && { CompletedAt: UpdateStatus.CompletedAt }),
    Message: describeUpdate(UpdateStatus),
    ...(Obstacle && { Obstacle }),
    ...(Internal.Canary && { Canary: Internal.Canary.IsWaiting ? 'waiting' : 'starting' }),
    ...(!UpdateStatus.State.endsWith('completed') && { UpdatedTasks: countUpdated(view, service) }),
  };
}

/** Returns the current or last rebalancing of a service, if it has had one. */
export function summarizeRebalance(view: View, { ID, Spec, Internal }: Service): RebalanceStatus | undefined {
  if (Internal.Rebalance === undefined) return undefined;
  const { State, Planned, Moved, ChangedAt, Reason } = Internal.Rebalance;
  return {
    ServiceID: ID,
    ServiceName: Spec.Name ?? '',
    State,
    Planned,
    Moved,
    ChangedAt: timestamp(ChangedAt + clockOffsetMs(view)),
    ...(Reason !== undefined && { Reason }),
  };
}

/** Counts the nodes that should run a global service. Swarm's count omits those on which the task has failed. */
function countNodes(view: View, service: Service): number {
  const nodes = new Set<string>();
  for (const task of view.tasksOfService(service.ID)) {
    const { NodeID = '', Status } = task;
    const hasFailed = Status.State === 'failed' || Status.State === 'rejected';
    if (isLive(task) || (hasFailed && mayRunGlobal(service, view.get('node', NodeID)))) nodes.add(NodeID);
  }
  return nodes.size;
}

function countUpdated(view: View, service: Service): number {
  let count = 0;
  for (const task of view.tasksOfService(service.ID))
    if (task.DesiredState === 'running' && isKnownToRun(view, task) && !isOutdated(view, service, task)) count++;
  return count;
}

export function summarizeTask(view: View, task: Task): TaskSummary {
  const { ID, ServiceID, Slot, NodeID, Status, Internal } = task;
  const template = view.template(ServiceID, Internal.SpecVersion);
  const Stack = stackOfTask(view, task, template);
  const { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes } = reservations(effectiveTaskSpec(template));
  const ExitCode = exitCodeOf(task);
  const Role = roleOf(view, task);
  const error =
    Status.Err ||
    (probeProblem(Status) ?? preparationProblem(task) ?? describeKill(task, template?.Spec.ContainerSpec));
  return {
    Kind: 'task',
    ID,
    ServiceID,
    Slot,
    SpecVersion: Internal.SpecVersion,
    State: Status.State,
    DesiredState: task.DesiredState,
    Message: Status.Message,
    CreatedAt: task.CreatedAt,
    Since: timestamp(Internal.AppliedAt + clockOffsetMs(view)),
    ...(NodeID && { NodeID }),
    ...(Stack && { Stack }),
    ...(error && { Error: error }),
    ...(Status.Probes && { Probes: describeProbes(Status) }),
    ...(Status.State === 'running' && failsReadiness(Status) && { Unready: true }),
    ...(Role && { Role }),
    ...(ExitCode !== undefined && { ExitCode }),
    ...(NanoCPUs + MemoryBytes > 0 && { Reserved: { NanoCPUs, MemoryBytes } }),
  };
}

/** The stored message is that of Docker's API, which names the failed task by its ID. */
function describeUpdate({ Message, Reason }: NonNullable<Service['UpdateStatus']>): string {
  return Reason?.FailedTask === undefined ? Message : Message.replace(`task ${Reason.FailedTask}`, 'a task');
}
