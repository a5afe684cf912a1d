/** A one-shot service that has completed counts as a job. Ruche repeats neither by itself after a loss of data. */
import type { Instant } from '../../../base/index.ts';
import {
  type Branch,
  clockOffsetMs,
  endedOnItsOwn,
  hasCompleted,
  hasHttpRoutes,
  haveSameContainers,
  type ImagePin,
  isAncestorAt,
  isJob,
  isScheduled,
  labelValue,
  parentStackOf,
  pinDigest,
  pinOf,
  restartPolicy,
  runningSince,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  type Task,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type Warning, warning } from '../../runtime/write-context.ts';
import { isOutdated, newestOf } from '../tasks/index.ts';
import { isCompletion, monitorPeriodMs, wasStable } from './exits.ts';
import { replicasOf, slotsOf } from './service.ts';

/** The time of a snapshot is rounded down to a second. */
const SNAPSHOT_ROUNDING_MS = 1_000;
const END_OF_TIME = Date.UTC(9999, 0);

interface ServiceVersion {
  readonly Spec: ServiceSpec;
  readonly Pin?: ImagePin | undefined;
}

/** Returns the tasks with which the replicas of a service have completed. */
export function completionsOf(view: View, service: Service): Task[] {
  if (view.taskTotals(service.ID).complete === 0) return [];
  const { storeTime: now } = view;
  const { replicas } = replicasOf(view, service, { since: now, now, version: 'any' });
  return replicas.flatMap((replica) => (replica.state === 'completed' ? replica.task : []));
}

/** Reports whether a service is not a job by its mode, but all its replicas have completed. */
export function isCompletedOneShot(view: View, service: Service): boolean {
  if (service.Internal.CompletedBeforeRestore) return true;
  if (isJob(service.Spec) || view.taskTotals(service.ID).running > 0) return false;
  const completed = completionsOf(view, service).length;
  return completed > 0 && completed >= slotsOf(view, service).desired;
}

/**
 * Classifies an update that has replaced a task which had already ended, in a service that may complete. The spec of a
 * one-shot service is like that of a server, so only the task history can distinguish them. Reads all tasks of the service.
 *
 * @returns `one-shot` if an earlier task has completed, `unknown` if none has, and nothing for any other update.
 */
export function classifyRetry(view: View, service: Service): 'one-shot' | 'unknown' | undefined {
  const { Spec } = service;
  const restartsAlways = restartPolicy(Spec.TaskTemplate ?? {}).condition === 'any';
  const mayComplete = !restartsAlways || labelValue(Spec, 'ruche.may-complete');
  if (!mayComplete || hasHttpRoutes(Spec.Labels)) return undefined;

  const replaced = [...view.tasksOfService(service.ID)].filter((task) => isOutdated(view, service, task));
  const lastRun = newestOf(replaced.filter((task) => endedOnItsOwn(task) || runningSince(task) !== undefined));
  if (lastRun === undefined || !endedOnItsOwn(lastRun)) return undefined;
  return replaced.some((task) => isCompletion(view, service, task)) ? 'one-shot' : 'unknown';
}

/**
 * Reports whether a rollback treats a service as a job, and so does not run it. Only the last tasks of the older
 * version tell that. The present version may be a one-shot service that has failed, or a server whose bad release has
 * exited with code 0.
 */
export function staysCompleted(view: View, live: Service, { Spec, Pin }: ServiceVersion): boolean {
  if (isJob(live.Spec)) return false;
  const hasOlderVersion = (task: Task) => hasRunVersion(view, task, { Spec, Pin });
  const lastRuns = slotsOf(view, live).slots.flatMap((tasks) => newestOf(tasks.filter(hasOlderVersion)) ?? []);
  const restartsAlways = restartPolicy(Spec.TaskTemplate ?? {}).condition === 'any';
  const isDone = (task: Task) =>
    restartsAlways ? hasCompleted(Spec, task) : isCompletion(view, { ...live, Spec }, task);
  return lastRuns.length > 0 && lastRuns.every(isDone);
}

/**
 * Reports whether a rollback has given a job its present version without running it, so that the work of the undone
 * version is still in place, because that has completed. The rotation of a secret skips a run too, but it leaves nothing to redo.
 */
export function hasSkippedRun(view: View, live: Service, version: ServiceVersion): boolean {
  if (!isSkipped(live) || isScheduled(live.Spec)) return false;
  const last = newestOf([...view.tasksOfService(live.ID)]);
  if (last?.Status.State !== 'complete') return false;
  const { Secrets = [], Configs = [] } = containerOf(view, last);
  const { TaskTemplate } = version.Spec;
  const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Secrets, Configs };
  const Spec = { ...version.Spec, TaskTemplate: { ...TaskTemplate, ContainerSpec } };
  return !hasRunVersion(view, last, { Spec, Pin: version.Pin });
}

function isSkipped({ Spec, JobStatus, Internal }: Service): boolean {
  return (isJob(Spec) ? JobStatus?.IsSkipped : Internal.KeepsCompletion) === true;
}

/** Returns the tasks that have completed the present version of a job. After a rollback, they belong to an earlier run. */
function completionsOfVersion(view: View, service: Service): Task[] {
  if (!isSkipped(service) && completionsOf(view, service).length === 0) return [];
  const version = { Spec: service.Spec, Pin: pinOf(service.Internal.Image) };
  const completed = [...view.tasksOfService(service.ID)].filter(({ Status }) => Status.State === 'complete');
  return completed.filter((task) => hasRunVersion(view, task, version));
}

function hasRunVersion(view: View, task: Task, { Spec, Pin }: ServiceVersion): boolean {
  const pin = pinOf(view.template(task.ServiceID, task.Internal.SpecVersion)?.Image);
  if (Pin !== undefined && pin !== undefined && pinDigest(pin) !== pinDigest(Pin)) return false;
  const ContainerSpec = containerOf(view, task);
  return haveSameContainers({ ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec } }, Spec);
}

function containerOf(view: View, { ServiceID, Internal }: Task) {
  return view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec ?? {};
}

/**
 * Returns a task that has completed immediately, although the task that it replaced had kept running. A broken start script does
 * that to a worker. Reads all tasks of the service.
 *
 * @param since The store time at which the service was updated.
 */
export function findEarlyCompletion(view: View, service: Service, since: Instant): Task | undefined {
  if (isJob(service.Spec)) return undefined;
  const isCurrent = (task: Task) => !isOutdated(view, service, task);
  const early = completionsOf(view, service).find((task) => isCurrent(task) && !wasStable(service, task));
  if (early === undefined) return undefined;
  const hasKeptRunning = (task: Task) => {
    const endedAt = task.Status.State === 'running' ? view.storeTime : task.Internal.AppliedAt;
    const startedAt = runningSince(task) ?? since;
    return !endedOnItsOwn(task) && endedAt >= since && since - startedAt > monitorPeriodMs(service);
  };
  const replaced = [...view.tasksOfService(service.ID)].filter((task) => !isCurrent(task));
  return replaced.some(hasKeptRunning) ? early : undefined;
}

/**
 * Returns the names of the jobs whose work is missing from older or empty data. Ruche cannot tell what a job does, so these are all
 * that have completed since then in the stacks of the data's users, and among those users themselves.
 *
 * @param savedAt The time of day of the older data, in milliseconds since the epoch. It is absent for empty data.
 */
export function jobsToRepeat(view: View, users: readonly Service[], savedAt?: number): string[] {
  const stacks = new Set(users.flatMap(({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? []));
  const services = [...users, ...[...stacks].flatMap((stack) => [...view.find('service', 'stack', stack)])];
  const isLater = ({ Internal }: Task) => savedAt === undefined || Internal.AppliedAt + clockOffsetMs(view) > savedAt;
  const jobs = services
    .filter(runsOnce)
    .filter((service) => [...completionsOf(view, service), ...completionsOfVersion(view, service)].some(isLater));
  return [...new Set(jobs.map(({ Spec }) => Spec.Name ?? ''))].sort();
}

/**
 * Returns the names of the jobs in a volume's stack whose present version has completed only in data that the volume
 * has discarded. A rollback with data undoes no such job, because it also goes back to the job's earlier version.
 *
 * @param since A time of day in milliseconds since the epoch. What was discarded earlier is left out.
 */
export function jobsUndoneIn(view: View, { Stack, Claims, Branches = [] }: VolumeRecord, since: number): string[] {
  // Data from elsewhere discards nothing in a new or unused volume, and that of a preview is disposable.
  const isInUse = Claims.length > 0 && parentStackOf(Stack) === undefined;
  const discardsData = ({ From, Generation }: Branch) => From !== undefined || (isInUse && Generation > 1);
  const recent = Branches.filter((branch) => discardsData(branch) && Date.parse(branch.At) >= since);
  if (Stack === undefined || recent.length === 0) return [];
  const timestamp = (time: number) => new Date(time).toISOString();
  const isInData = (time: number, at = END_OF_TIME) => isAncestorAt(Branches, { Time: timestamp(time) }, timestamp(at));
  const wasInData = (time: number) => recent.some(({ At }) => isInData(time, Date.parse(At) - 1));
  const survives = (time: number) => isInData(time) || isInData(time - SNAPSHOT_ROUNDING_MS);
  const isUndone = (service: Service) => {
    const times = completionsOfVersion(view, service).map(({ Internal }) => Internal.AppliedAt + clockOffsetMs(view));
    return times.some(wasInData) && !times.some(survives);
  };
  const jobs = [...view.find('service', 'stack', Stack)].filter(runsOnce).filter(isUndone);
  return jobs.map(({ Spec }) => Spec.Name ?? '').sort();
}

function runsOnce({ Spec, Internal }: Service): boolean {
  return !isScheduled(Spec) && Internal.Run === undefined;
}

/**
 * Returns a warning for each job that `jobsToRepeat` names, and for a deployment that may still run one.
 *
 * @param data What the users continue with: the times of their own snapshots, empty data, or foreign data. That comes
 *   from an archive or another volume, so its age does not tell which jobs have run with it.
 */
export function jobWarnings(
  view: View,
  users: readonly Service[],
  data: readonly string[] | 'empty' | 'foreign',
): Warning[] {
  const savedAt =
    typeof data === 'string' ? undefined : Math.min(...data.map((time) => Date.parse(time) + SNAPSHOT_ROUNDING_MS));
  const problem = {
    empty: 'ran with the previous data; if it sets up or migrates that data',
    foreign: 'may not have run with the new data; if it migrates that data',
    older: 'ran after the data was saved; if it migrates that data',
  }[typeof data === 'string' ? data : 'older'];
  const completed = jobsToRepeat(view, users, savedAt).map((name) =>
    warning('job-not-repeated', name, `the job ${name} ${problem}, repeat it afterward: ruche restart ${name}`),
  );
  const deploying = new Set(users.flatMap((user) => stackInDeployment(view, user) ?? []));
  const pending = Array.from(deploying, (name) =>
    warning(
      'job-not-repeated',
      name,
      `the stack ${name} is being deployed, and what that writes in the meantime is lost too, such as a migration`,
    ),
  );
  return [...completed, ...pending];
}

function stackInDeployment(view: View, { Spec }: Service): string | undefined {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  return stack?.Deployment.Phase === 'rollout' ? stack.Spec.Name : undefined;
}
