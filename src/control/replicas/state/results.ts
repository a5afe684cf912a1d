/**
 * Looks up how the runs of a job or a one-shot service have ended. The stack's loop stores each result before the tasks
 * that show it are deleted. This is the only file that reads such results from tasks.
 */
import type { Instant } from '../../../base/index.ts';
import {
  clockOffsetMs,
  desiredReplicas,
  endedOnItsOwn,
  hasHttpRoutes,
  type ImagePin,
  isJob,
  isSameJobVersion,
  isScheduled,
  isTerminal,
  type JobResult,
  jobVersionOf,
  KEPT_REVISIONS,
  labelValue,
  pinOf,
  type RevisionService,
  restartPolicy,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StoredStack,
  serviceModeKind,
  stackId,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isInCurrentIteration, newestOf, shouldRestart, slotKeyOf } from '../tasks/index.ts';
import { isCompletion, wasStable } from './exits.ts';

/** The number of results that a stack keeps for each service, besides its last completion. Each kept revision can have one. */
const KEPT_RESULTS = KEPT_REVISIONS;
/** A result names the generations of at most this many volumes. For the others, its time decides. */
const MAX_RECORDED_VOLUMES = 32;

export interface ServiceVersion {
  readonly Spec: ServiceSpec;
  readonly Pin?: ImagePin | undefined;
}

export const versionOf = ({ Spec, Internal }: Service): ServiceVersion => ({ Spec, Pin: pinOf(Internal.Image) });

/** Reports whether a spec allows a task to exit without a replacement. Only its result can tell whether it does. */
export function mayComplete(spec: ServiceSpec): boolean {
  if (isJob(spec)) return true;
  const restartsAlways = restartPolicy(spec.TaskTemplate ?? {}).condition === 'any';
  return (!restartsAlways || labelValue(spec, 'ruche.may-complete')) && !hasHttpRoutes(spec.Labels);
}

function storedResults(view: View, { Name, Labels }: ServiceSpec): JobResult[] {
  const { JobResults = [] } = view.get('stack', stackId(Labels?.[STACK_LABEL] ?? '')) ?? {};
  return JobResults.filter((result) => result.Service === Name);
}

/** Returns the results of a service, oldest first. One without a stored stack has only those that its tasks still show. */
export function resultsOf(view: View, service: Service): JobResult[] {
  const stored = storedResults(view, service.Spec);
  return [...stored, ...newResults(view, service, stored)].sort((a, b) => a.At - b.At);
}

export function isResultOf({ Spec, Pin }: ServiceVersion): (result: JobResult) => boolean {
  const version = jobVersionOf(Spec.TaskTemplate, Pin);
  return (result) => isSameJobVersion(result.Version, version);
}

/**
 * Returns how the last run of a version has ended, or `undefined` if that is unknown.
 *
 * @param live The service with that name, if it exists.
 */
export function lastOutcomeOf(view: View, live: Service | undefined, version: ServiceVersion | RevisionService) {
  const results = live === undefined ? storedResults(view, version.Spec) : resultsOf(view, live);
  return results.findLast(isResultOf(version))?.Outcome ?? outcomeInRevision(version);
}

/** Version 0.6 has stored the outcome of a removed service in its revision, also in the trash. */
function outcomeInRevision(version: object): JobResult['Outcome'] | undefined {
  if (!('HadCompleted' in version)) return undefined;
  return version.HadCompleted ? 'completed' : 'kept-running';
}

/** Returns the results that the tasks of a service show, and that are newer than the stored ones of their versions. */
function newResults(view: View, service: Service, stored: readonly JobResult[]): JobResult[] {
  const { ID, Spec, Internal } = service;
  if (isScheduled(Spec) || Internal.Run !== undefined) return [];
  // Most services never complete, and their tasks need not be read.
  const hasNone = stored.length === 0 && view.taskTotals(ID).complete === 0;
  const hasLostTasks = Internal.SkippedRun === 'no-tasks';
  if (hasNone && !isJob(Spec) && !hasLostTasks) return [];

  const tasks = [...view.tasksOfService(ID)].filter(({ DesiredState }) => DesiredState !== 'remove');
  const runs = Map.groupBy(tasks, (task) => `${task.Internal.SpecVersion} ${task.JobIteration?.Index}`);
  const observed = [...runs.values()].flatMap((run) => resultOfRun(view, service, run) ?? []);
  const all = [...stored, ...observed];
  // A service that was restored without its tasks by version 0.6 has no result yet.
  if (hasLostTasks && !all.some(isResultOf(versionOf(service))))
    return [resultFor(service, 'completed', Date.parse(service.CreatedAt) - clockOffsetMs(view))];
  const isNew = ({ Version, At }: JobResult) =>
    !stored.some((old) => isSameJobVersion(old.Version, Version) && old.At >= At);
  // The stop of a server's task is news only if its version was known to complete.
  const matters = ({ Outcome, Version }: JobResult) =>
    Outcome !== 'kept-running' ||
    all.some((other) => other.Outcome === 'completed' && isSameJobVersion(other.Version, Version));
  return observed.filter((result) => isNew(result) && matters(result));
}

function resultFor(service: Service, Outcome: JobResult['Outcome'], At: Instant): JobResult {
  const { Spec, Pin } = versionOf(service);
  return { Service: Spec.Name ?? '', Version: jobVersionOf(Spec.TaskTemplate, Pin), Outcome, At };
}

/** Returns the result of the tasks with one template and iteration, once the last task of each slot has ended. */
function resultOfRun(view: View, service: Service, run: readonly Task[]): JobResult | undefined {
  const last = [...Map.groupBy(run, slotKeyOf).values()].flatMap((slot) => newestOf(slot) ?? []);
  const [first] = last;
  const template = first && view.template(service.ID, first.Internal.SpecVersion);
  if (first === undefined || template === undefined || !last.every(({ Status }) => isTerminal(Status.State)))
    return undefined;
  const Outcome = outcomeOf(view, service, last);
  // A job that runs fewer tasks at a time than it needs has no live task between two of them.
  const isCounted = serviceModeKind(service.Spec) === 'replicated-job' && isInCurrentIteration(service, first);
  if (Outcome === undefined || (Outcome === 'completed' && isCounted && last.length < desiredReplicas(service.Spec)))
    return undefined;
  return {
    Service: service.Spec.Name ?? '',
    Version: jobVersionOf(template.Spec, pinOf(template.Image)),
    Outcome,
    At: last.reduce((latest, { Internal }) => Math.max(latest, Internal.AppliedAt), 0),
  };
}

function outcomeOf(view: View, service: Service, last: readonly Task[]): JobResult['Outcome'] | undefined {
  if (last.every((task) => isCompletion(view, service, task))) return 'completed';
  const hasFailed = (task: Task) =>
    endedOnItsOwn(task) && task.Status.State !== 'complete' && !shouldRestart(view, service, task);
  if (last.some(hasFailed)) return 'failed';
  return last.some((task) => !endedOnItsOwn(task) && wasStable(service, task)) ? 'kept-running' : undefined;
}

/**
 * Returns a stack with the results that its services have reached since they were last stored. A service that is about
 * to be removed while it runs gets one too, so that a rollback knows that it may start it again.
 */
export function withJobResults(view: View, stack: StoredStack): StoredStack {
  const { Spec, Deployment, JobResults: stored = [] } = stack;
  const isLeaving = ({ Spec: { Name } }: Service) =>
    Deployment.Phase !== 'ended' &&
    Deployment.Services.some((each) => each.Name === Name && (each.Action === 'remove' || each.Action === 'replace'));
  const added = [...view.find('service', 'stack', Spec.Name)].flatMap((service) => {
    const own = stored.filter((result) => result.Service === service.Spec.Name);
    const isServer = !isJob(service.Spec) && mayComplete(service.Spec) && view.taskTotals(service.ID).running > 0;
    const isKnown = own.findLast(isResultOf(versionOf(service)))?.Outcome === 'kept-running';
    const ofRemoval =
      isLeaving(service) && isServer && !isKnown ? [resultFor(service, 'kept-running', view.storeTime)] : [];
    return [...newResults(view, service, own), ...ofRemoval];
  });
  if (added.length === 0) return stack;
  const all = [...stored, ...added.map((result) => withData(view, Spec.Name, result))].sort((a, b) => a.At - b.At);
  return { ...stack, JobResults: withinLimit(all) };
}

/** A result that is stored late, as after an upgrade, leaves out the volumes whose data has been replaced since. */
function withData(view: View, stack: string, result: JobResult): JobResult {
  if (result.Outcome !== 'completed') return result;
  const endedAt = result.At + clockOffsetMs(view);
  const records = [...view.find('volumeRecord', 'stack', stack)].filter(({ Branches = [], CreatedAt }) =>
    [CreatedAt, ...Branches.map(({ At }) => At)].every((time) => Date.parse(time) <= endedAt),
  );
  const entries = records.slice(0, MAX_RECORDED_VOLUMES).map(({ ID, Generation }) => [ID, Generation] as const);
  return entries.length === 0 ? result : { ...result, Data: Object.fromEntries(entries) };
}

function withinLimit(results: readonly JobResult[]): JobResult[] {
  const kept = [...Map.groupBy(results, ({ Service: name }) => name).values()].flatMap((own) => [
    ...own.slice(-KEPT_RESULTS),
    own.findLast(({ Outcome }) => Outcome === 'completed'),
  ]);
  return results.filter((result) => kept.includes(result));
}
