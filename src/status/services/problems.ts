import { formatMs, type Instant, trueFirst } from '../../base/index.ts';
import type { Problem } from '../../contract/index.ts';
import { affinityViolations, conditionsAgainst, isSoleWriter, isTiedToData } from '../../control/index.ts';
import { crashesAmong } from '../../control/replicas/state/index.ts';
import { findUnfencedTasks, isKnownToRun, isLive, newestOf } from '../../control/replicas/tasks/index.ts';
import {
  advise,
  clockOffsetMs,
  closedPortProblem,
  describeConditions,
  describeReadOnlyFiles,
  type Explanation,
  errorReasonOf,
  fixConditions,
  hasTasks,
  imageReferenceOf,
  isFailedCheckReason,
  isHealthReason,
  isJob,
  isTerminal,
  nameOf,
  parentStackOf,
  parseInstant,
  pinOf,
  probeProblem,
  type Remedy,
  registryOfImage,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  serviceModeKind,
  type Task,
  timestamp,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isAccepted } from '../accepted-remedies.ts';
import { describeFailoverWait } from '../failovers.ts';
import { hintFields } from './hints.ts';
import { serviceStatus } from './task-counts.ts';

/** A failure is reported for this long, even if its replacement runs. This reveals tasks that crash repeatedly. */
export const RECENT_FAILURE_MS = 5 * 60_000;

/** A starting task that is not ready after this long has a problem. Until then, it is merely starting. */
const SLOW_START_MS = 30_000;

type Cause = Pick<Problem, 'Reason' | 'Message'> & { readonly Hint?: Explanation };

interface Finding {
  readonly task: Task;
  readonly cause: Cause;
  readonly isCurrent: boolean;
}

/** Returns why a task does not run at store time `now`. The list is empty if it runs or has completed its job. */
export function taskProblems(view: View, task: Task, now: Instant): Problem[] {
  const slot =
    task.Slot === 0 && task.Internal.HasSlot !== true && task.NodeID !== undefined
      ? [...view.tasksOfNode(task.NodeID)].filter(({ ServiceID }) => ServiceID === task.ServiceID)
      : [...view.tasksOfSlot(task.ServiceID, task.Slot)];
  const cause = causeOf(view, task, now);
  const finding = isLive(task) ? examineLive(view, task, slot, now) : cause && { task, cause, isCurrent: true };
  return finding === undefined ? [] : [toProblem(view, finding, 1)];
}

/**
 * Returns why the replicas of a service do not run at store time `now`, most important first. Replicas with the same
 * cause are reported together. Reads all tasks of the service.
 *
 * @param includes Selects replicas by their tasks.
 */
export function serviceProblems(
  view: View,
  service: Service,
  now: Instant,
  includes = (_slot: readonly Task[]) => true,
): Problem[] {
  const { Cron } = service.Internal;
  if (Cron === undefined ? service.Internal.SkippedRun === 'iteration' : !Cron.Runs.some(hasTasks)) return [];
  const isPerNode = serviceModeKind(service.Spec).startsWith('global');
  const iteration = service.JobStatus?.JobIteration.Index;
  const tasks = [...view.tasksOfService(service.ID)].filter(
    (task) => task.DesiredState !== 'remove' && task.JobIteration?.Index === iteration,
  );
  const { RunningTasks, DesiredTasks } = serviceStatus(view, service);
  const groups = new Map<string, { finding: Finding; count: number }>();
  for (const slot of Map.groupBy(tasks, (task) => (isPerNode ? task.NodeID : task.Slot)).values()) {
    if (!includes(slot)) continue;
    const live = newestOf(slot.filter(isLive));
    // The history also has the slots of drained nodes and of replicas that were scaled away.
    const isNeeded = isPerNode ? isOnActiveNode(view, slot[0]) : isJob(service.Spec) || RunningTasks < DesiredTasks;
    const finding = live ? examineLive(view, live, slot, now) : isNeeded ? examineEnded(view, slot, now) : undefined;
    if (finding === undefined) continue;
    const key = `${finding.isCurrent} ${finding.cause.Message}`;
    const group = groups.get(key) ?? { finding, count: 0 };
    if (finding.task.Internal.AppliedAt > group.finding.task.Internal.AppliedAt) group.finding = finding;
    group.count++;
    groups.set(key, group);
  }
  if (isPerNode && groups.size === 0 && !tasks.some((task) => isLive(task) || task.Status.State === 'complete'))
    return [{ Reason: 'placement', Message: 'no node is eligible for this service', Current: true, Count: 0 }];
  const isWaiting = ({ Current, Reason }: Problem) => Current && Reason === 'waiting';
  return Array.from(groups.values(), ({ finding, count }) => toProblem(view, finding, count)).sort(
    (a, b) => trueFirst(a.Current, b.Current) || trueFirst(!isWaiting(a), !isWaiting(b)) || b.Count - a.Count,
  );
}

/** Returns a problem if a replica has recently failed more than once with the current spec, even if it runs now. */
export function crashLoopOf(view: View, service: Service, now: Instant): Problem | undefined {
  const failed = crashesAmong(view, service, [...view.tasksOfService(service.ID)], now - RECENT_FAILURE_MS);
  if (failed.length < 2) return undefined;
  const placeOf = ({ Slot, NodeID }: Task) => Slot || NodeID;
  const occupied = new Set([...view.tasksOfService(service.ID)].filter(isLive).map(placeOf));
  const looping = [...Map.groupBy(failed, placeOf)].filter(([place, tasks]) => tasks.length > 1 && occupied.has(place));
  const task = newestOf(looping.flatMap(([, tasks]) => tasks));
  const cause = task && causeOf(view, task, now);
  if (task === undefined || cause === undefined) return undefined;
  const Message = `failing repeatedly: ${cause.Message}`;
  return toProblem(view, { task, cause: { ...cause, Message }, isCurrent: false }, looping.length);
}

/** Returns a problem if tasks of a service run where a required affinity rule excludes them. */
export function misplacementOf(view: View, service: Service): Problem | undefined {
  const violations = affinityViolations(view, service);
  const violation = violations.find(({ obstacle }) => obstacle !== undefined) ?? violations[0];
  if (violation === undefined) return undefined;
  const { task, rule, reason, obstacle } = violation;
  const Hint =
    obstacle === undefined
      ? 'Ruche replaces such tasks one at a time, whenever all other tasks of the service run.'
      : `Ruche does not move the task, because ${obstacle}. Move the other service, or change the rule.`;
  const cause: Cause = { Reason: 'placement', Message: `${rule} is violated: ${reason}`, Hint };
  return toProblem(view, { task, cause, isCurrent: true }, violations.length);
}

function isOnActiveNode(view: View, task: Task | undefined): boolean {
  const node = view.get('node', task?.NodeID ?? '');
  return node?.Status.State === 'ready' && (node.Spec.Availability ?? 'active') === 'active';
}

/** While a replacement starts normally, the failure of its predecessor is reported instead. */
function examineLive(view: View, task: Task, slot: readonly Task[], now: Instant): Finding | undefined {
  const cause = causeOf(view, task, now);
  const own = cause && { task, cause, isCurrent: true };
  if (cause !== undefined && cause.Reason !== 'waiting') return own;
  const ended = slot.filter(({ Status }) => isTerminal(Status.State));
  // A rollback shuts down the replacement of the task that failed, which must not hide that failure.
  const previous = newestOf(cause === undefined ? ended.filter(({ Status }) => Status.State !== 'shutdown') : ended);
  const failure = previous && causeOf(view, previous, now);
  if (previous === undefined || failure === undefined || failure.Reason === 'stopped') return own;
  if (cause === undefined)
    return isRelevant(view, previous, now) ? { task: previous, cause: failure, isCurrent: false } : undefined;
  if (previous.Internal.SpecVersion !== task.Internal.SpecVersion) return own;
  const delayMs = (task.Internal.StartAt ?? now) - now;
  const next = delayMs > 0 ? `The next attempt starts in ${formatMs(delayMs)}.` : 'Another attempt is starting.';
  return { task: previous, cause: withHint(failure, next), isCurrent: true };
}

/** Reports whether a failure is recent, or may be the reason for the service's rollback or paused update. */
function isRelevant(view: View, { ServiceID, Internal }: Task, now: Instant): boolean {
  const status = view.get('service', ServiceID)?.UpdateStatus;
  const isFailedRollout = Internal.ByUpdate === true && status !== undefined && /rollback|paused/.test(status.State);
  const startedAt = isFailedRollout ? parseInstant(status.StartedAt) : undefined;
  return Internal.AppliedAt > (startedAt === undefined ? now : startedAt - clockOffsetMs(view)) - RECENT_FAILURE_MS;
}

function examineEnded(view: View, slot: readonly Task[], now: Instant): Finding | undefined {
  const task = newestOf(slot);
  const cause = task && causeOf(view, task, now);
  if (task === undefined || cause === undefined || (cause.Reason === 'stopped' && task.Slot === 0)) return undefined;
  const hint = advise`The restart policy allows no further attempt.${describeRetry(view, task)}`;
  return { task, cause: withHint(cause, hint), isCurrent: true };
}

function describeRetry(view: View, task: Task): Explanation {
  const service = view.get('service', task.ServiceID);
  if (service === undefined) return '';
  const Kind = service.Internal.Cron === undefined ? 'restart' : 'run-job';
  const retry: Remedy = { Kind, Service: nameOf('service', service) };
  return isAccepted(view, retry) ? advise` To retry, run "${retry}".` : '';
}

function withHint(cause: Cause, hint: Explanation): Cause {
  return { ...cause, Hint: cause.Hint === undefined ? hint : advise`${cause.Hint} ${hint}` };
}

function causeOf(view: View, task: Task, now: Instant): Cause | undefined {
  const { State, Err = '', IsFailing } = task.Status;
  if (State === 'complete')
    return task.JobIteration === undefined
      ? { Reason: 'exited', Message: 'the container exited with code 0' }
      : undefined;
  if (State === 'shutdown')
    return { Reason: 'stopped', Message: Err || probeProblem(task.Status) || 'the cluster shut the task down' };
  const isWaiting = isLive(task) && !isTerminal(State) && !isKnownToRun(view, task);
  const failoverWait = isWaiting ? describeFailoverWait(view, task, now) : undefined;
  if (failoverWait !== undefined) return failoverWait;
  const node = view.get('node', task.NodeID ?? '');
  const isNodeLost = task.NodeID !== undefined && (node === undefined || node.Status.State === 'down');
  if (State === 'orphaned' || (isNodeLost && !isTerminal(State))) return causeOfNodeLoss(view, task);
  // A job often inherits the health check of the application's image. It does its work without ever passing that.
  const isUncheckedJob = task.JobIteration !== undefined && State === 'starting' && isHealthReason(task.Status.Reason);
  if (isUncheckedJob && !IsFailing) return undefined;
  if (isKnownToRun(view, task))
    return IsFailing
      ? { Reason: 'health', Message: 'the task is stopping, because it is unhealthy or its node is leaving' }
      : probeCauseOf(task, now);
  return causeOfNotRunning(view, task, now);
}

function causeOfNodeLoss(view: View, task: Task): Cause {
  const node = view.get('node', task.NodeID ?? '');
  if (node === undefined) return { Reason: 'node', Message: "the task's node was removed" };
  const cause: Cause = { Reason: 'node', Message: `node ${nameOf('node', node)} went down` };
  const service = view.get('service', task.ServiceID);
  if (!isLive(task) || service === undefined) return cause;
  if (isSoleWriter(view, service))
    return withHint(
      cause,
      advise`The task may still write to its network volume, so it waits for that node. If the machine is off, run "${{ Kind: 'remove-node', Node: nameOf('node', node), IsForced: true }}".`,
    );
  if (!isTiedToData(view, service)) return cause;
  return withHint(cause, 'The task waits for that node, which has its data, even if other nodes have capacity.');
}

/** Explains a task that has failed or has not started yet. The most specific cause comes first. */
function causeOfNotRunning(view: View, task: Task, now: Instant): Cause {
  const { State, Message, Err = '' } = task.Status;
  const reason = task.Status.Reason;
  const errorCause = causeOfError(view, task, Err || Message);
  if (isFailedCheckReason(reason) && (State === 'starting' || errorCause.Reason === 'health'))
    return { Reason: 'health', Message };
  const waitCause = isTerminal(State) ? undefined : causeOfWait(view, task, now);
  if (waitCause !== undefined) return waitCause;
  if (reason === 'allocation-pending') return { Reason: 'network', Message: Err };
  if (State === 'pending') return { Reason: 'placement', Message: Err };
  const files = describeReadOnlyFiles(view.get('service', task.ServiceID)?.Spec ?? {});
  if (files !== undefined && ['crash', 'health'].includes(errorCause.Reason)) return withHint(errorCause, files);
  return errorCause;
}

/** Returns what a task that has not ended is waiting for, unless its own error says that best. */
function causeOfWait(view: View, task: Task, now: Instant): Cause | undefined {
  const { State, Err = '', IsFailing } = task.Status;
  const probeCause = IsFailing || Err !== '' ? undefined : probeCauseOf(task, now);
  if (probeCause !== undefined) return probeCause;
  const node = view.get('node', task.NodeID ?? '');
  const conditions = node === undefined ? [] : conditionsAgainst(view, node, task);
  if (node !== undefined && conditions.length > 0 && !isHealthReason(task.Status.Reason)) {
    const text = `waiting for ${nameOf('node', node)} (${describeConditions(conditions)})`;
    return {
      Reason: 'start',
      Message: Err === '' || State === 'pending' ? text : `${text}: ${Err}`,
      Hint: fixConditions(conditions),
    };
  }
  const fencingWait = task.DesiredState === 'ready' ? describeFencingWait(view, task, now) : undefined;
  if (fencingWait !== undefined) return fencingWait;
  return Err === '' ? { Reason: 'waiting', Message: describeWait(task, now) } : undefined;
}

function probeCauseOf({ Status, Internal }: Task, now: Instant): Cause | undefined {
  const Message = probeProblem(Status);
  if (Message === undefined) return undefined;
  if (Object.values(Status.Probes ?? {}).some(({ CannotRun }) => CannotRun))
    return { Reason: 'probe', Message, Hint: 'Probes need a daemon that runs as root.' };
  const isStarting = Status.State !== 'running' && now - Internal.AppliedAt < SLOW_START_MS;
  if (isStarting) return { Reason: 'waiting', Message };
  if (closedPortProblem(Status) !== undefined)
    return { Reason: 'probe', Message, Hint: 'The server must listen on 0.0.0.0, on the port in ruche.http.port.' };
  if (Status.State === 'running')
    return { Reason: 'probe', Message, Hint: 'The task gets no new connections until its readiness probe passes.' };
  const Hint = 'Check the port and the path in ruche.probe.readiness. The server must not listen only on localhost.';
  return { Reason: 'probe', Message, Hint };
}

/** Returns a problem if a running task of the service is not ready, or if its node cannot run its probes. */
export function probeProblemOf(view: View, service: Service, now: Instant): Problem | undefined {
  const findings = [...view.tasksOfService(service.ID)].flatMap((task) => {
    const isProbed = task.Status.Probes !== undefined && isLive(task) && isKnownToRun(view, task);
    const cause = isProbed ? probeCauseOf(task, now) : undefined;
    return cause === undefined ? [] : { task, cause, isCurrent: true };
  });
  return findings[0] && toProblem(view, findings[0], findings.length);
}

/** Explains why an exclusive task waits for a node that is down. */
function describeFencingWait(view: View, task: Task, now: Instant): Cause | undefined {
  const service = view.get('service', task.ServiceID);
  for (const { node, stoppedBy } of service === undefined ? [] : findUnfencedTasks(view, service, task)) {
    if (node?.Status.State !== 'down') continue;
    const name = nameOf('node', node);
    if (stoppedBy === undefined)
      return {
        Reason: 'node',
        Message: `the previous task may still run on ${name}, where nothing stops it`,
        Hint: advise`Start the daemon on ${name}. Or make sure that the machine is off, and run "${{ Kind: 'remove-node', Node: name, IsForced: true }}".`,
      };
    if (now < stoppedBy)
      return {
        Reason: 'node',
        Message: `waiting ${formatMs(stoppedBy - now)}, until ${name} must have stopped the previous task`,
      };
  }
  return undefined;
}

function causeOfError(view: View, task: Task, Message: string): Cause {
  switch (errorReasonOf(task.Status)) {
    case 'unhealthy':
    case 'exit-unhealthy':
      return { Reason: 'health', Message };
    case 'image-pending':
      return { Reason: 'waiting', Message };
    case 'image-unavailable':
      return { Reason: 'image', Message, Hint: imageHint(view, task) };
    case 'exit-out-of-memory':
      return { Reason: 'crash', Message, Hint: 'Raise --limit-memory, or free memory on the node.' };
    case 'exit':
    case 'exit-aborted':
    case 'host-shutdown':
    case 'container-missing':
      return { Reason: 'crash', Message };
    default:
      return { Reason: 'start', Message };
  }
}

/** A pin proves that the name was right when the service was deployed. */
function imageHint(view: View, task: Task): Explanation {
  const pin = pinOf(view.template(task.ServiceID, task.Internal.SpecVersion)?.Image);
  const login = advise`A private image needs "${registryLogin(view.get('service', task.ServiceID)?.Spec ?? {})}" or --with-registry-auth.`;
  if (pin === undefined) return advise`Check the image name. ${login}`;
  if (pin.Source === 'cluster')
    return advise`The image was built or loaded in the cluster, and this node cannot get it. Check its copies with "${{ Kind: 'list-images' }}".`;
  return advise`The registry may have deleted the pinned digest. To use the tag's current one, run "${{ Kind: 'deploy-newest-images' }}", or force an update of the service. ${login}`;
}

/** Operators can store a login only for their stack. A preview uses that of its parent. */
function registryLogin(spec: ServiceSpec): Remedy {
  const stack = spec.Labels?.[STACK_LABEL];
  const scope = stack === undefined ? {} : { Stack: parentStackOf(stack) ?? stack };
  return { Kind: 'store-registry-login', ...scope, Registry: registryOfImage(imageReferenceOf(spec)) };
}

function describeWait({ Status, DesiredState, Internal }: Task, now: Instant): string {
  const { State, Message } = Status;
  if (State === 'new' || State === 'pending') return 'the task has not been scheduled yet';
  if (State === 'assigned') return 'the node has not accepted the task yet';
  if (State === 'accepted' || State === 'preparing') return 'the node is pulling the image or creating the container';
  if (Status.Reason === 'post-start-pending') return Message;
  if (DesiredState !== 'ready') return isHealthReason(Status.Reason) ? Message : 'the container is starting';
  return (Internal.StartAt ?? now) > now
    ? 'the restart delay has not passed yet'
    : 'the previous task is still stopping';
}

function toProblem(view: View, { task, cause, isCurrent }: Finding, Count: number): Problem {
  const { ID, ServiceID, Slot, NodeID, Internal } = task;
  const Node = view.get('node', NodeID ?? '')?.Description?.Hostname ?? NodeID;
  const service = view.template(ServiceID, Internal.SpecVersion)?.ServiceName ?? ServiceID;
  const Name = `${service}.${Slot === 0 && Internal.HasSlot !== true ? Node : Slot}`;
  const Task = { ID, Name, ...(Node && { Node }), Since: timestamp(Internal.AppliedAt + clockOffsetMs(view)) };
  const { Reason, Message, Hint } = cause;
  return { Reason, Message, ...hintFields(Hint), Current: isCurrent, Count, Task };
}
