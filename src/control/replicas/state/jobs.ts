/** A one-shot service that has completed counts as a job. Ruche repeats neither by itself after a loss of data. */
import {
  clockOffsetMs,
  hasCompleted,
  haveSameContainers,
  type ImagePin,
  isJob,
  isScheduled,
  pinDigest,
  pinOf,
  restartPolicy,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type Warning, warning } from '../../runtime/write-context.ts';
import { newestOf } from '../tasks/index.ts';
import { isCompletion } from './exits.ts';
import { replicasOf, slotsOf } from './service.ts';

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
 * Reports whether a rollback treats a service as a job, and so does not run it. Only the last tasks of the older
 * version tell that. The present version may be a one-shot service that has failed, or a server whose bad release has
 * exited with code 0.
 */
export function staysCompleted(
  view: View,
  live: Service,
  { Spec, Pin }: { readonly Spec: ServiceSpec; readonly Pin?: ImagePin | undefined },
): boolean {
  if (isJob(live.Spec)) return false;
  const hasOlderVersion = (task: Task) => {
    const template = view.template(live.ID, task.Internal.SpecVersion);
    const pin = pinOf(template?.Image);
    if (Pin !== undefined && pin !== undefined && pinDigest(pin) !== pinDigest(Pin)) return false;
    const { ContainerSpec = {} } = template?.Spec ?? {};
    return haveSameContainers({ ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec } }, Spec);
  };
  const lastRuns = slotsOf(view, live).slots.flatMap((tasks) => newestOf(tasks.filter(hasOlderVersion)) ?? []);
  const restartsAlways = restartPolicy(Spec.TaskTemplate ?? {}).condition === 'any';
  const isDone = (task: Task) =>
    restartsAlways ? hasCompleted(Spec, task) : isCompletion(view, { ...live, Spec }, task);
  return lastRuns.length > 0 && lastRuns.every(isDone);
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
    .filter(({ Spec, Internal }) => !isScheduled(Spec) && Internal.Run === undefined)
    .filter((service) => completionsOf(view, service).some(isLater));
  return [...new Set(jobs.map(({ Spec }) => Spec.Name ?? ''))].sort();
}

/**
 * Returns a warning for each job that `jobsToRepeat` names.
 *
 * @param snapshotTimes The times of the snapshots that the users continue with. Without any, they continue with empty data.
 */
export function jobWarnings(view: View, users: readonly Service[], snapshotTimes: readonly string[] = []): Warning[] {
  const isEmpty = snapshotTimes.length === 0;
  // The time of a snapshot is rounded down to a second.
  const savedAt = isEmpty ? undefined : Math.min(...snapshotTimes.map((time) => Date.parse(time) + 1_000));
  const problem = isEmpty
    ? 'ran with the previous data; if it sets up or migrates that data'
    : 'ran after the data was saved; if it migrates that data';
  return jobsToRepeat(view, users, savedAt).map((name) =>
    warning(
      'job-not-repeated',
      name,
      `the job ${name} ${problem}, repeat it afterward: docker service update --force ${name}`,
    ),
  );
}
