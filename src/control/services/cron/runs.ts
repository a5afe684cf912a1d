/** The changes of a scheduled job's list of runs. */

import type { Instant } from '../../../base/index.ts';
import {
  activeRuns,
  advise,
  type CronRun,
  type CronState,
  clockOffsetMs,
  desiredReplicas,
  labelValue,
  nameOf,
  nextOccurrence,
  previousOccurrence,
  type Service,
  scheduleOf,
  serviceModeKind,
  timestamp,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';

const KEPT_RUNS = 20;
/** The limit for the policy `allow`. Without one, a job that hangs would fill the cluster. */
export const MAX_ACTIVE_RUNS = 10;
/** Missed times are counted one by one, which is slow in a time zone. A longer outage is reported as at least this many. */
const MAX_COUNTED_TIMES = 20;
const MAX_MESSAGE_CHARACTERS = 300;

/** A service that has a schedule. */
export type ScheduledJob = Service & { readonly Internal: { readonly Cron: CronState } };

export const isScheduledJob = (service: Service): service is ScheduledJob => service.Internal.Cron !== undefined;

/** One moment in store time and as the time of day. */
export interface Moment {
  readonly storeTime: Instant;
  readonly timeOfDay: Instant;
}

export function momentOf(view: View, now: Instant): Moment {
  return { storeTime: now, timeOfDay: Math.floor(now + clockOffsetMs(view)) };
}

export type RunResult = Pick<CronRun, 'Message' | 'TaskID'> & { readonly State: 'succeeded' | 'failed' | 'canceled' };

/** Ends an active run. The loop then stops the tasks that it still has. */
export function withResult(job: ScheduledJob, run: CronRun, result: RunResult, at: Moment): ScheduledJob {
  const { Runs, Totals } = job.Internal.Cron;
  const ended: CronRun = {
    ...run,
    ...result,
    ...(result.Message && { Message: result.Message.slice(0, MAX_MESSAGE_CHARACTERS) }),
    DurationMs: Math.max(0, Math.round(at.storeTime - run.Since)),
  };
  return withState(job, {
    Runs: Runs.map((each) => (each.Number === run.Number ? ended : each)),
    Totals: { ...Totals, [result.State]: (Totals[result.State] ?? 0) + 1 },
    ...(result.State === 'succeeded' && { LastSuccessAt: at.timeOfDay }),
  });
}

/**
 * Takes one step for a job whose `NextAt` has come. Each step adds or ends one run, so that it is one event.
 *
 * After an outage, only the latest time that has passed starts a run.
 */
export function withDueTime(job: ScheduledJob, dueAt: Instant, at: Moment, isRehearsal: boolean): ScheduledJob {
  const schedule = scheduleOf(job.Spec);
  if (schedule === undefined) return withNextTime(job, undefined);
  if (isRehearsal) {
    const gap = { State: 'skipped', ScheduledAt: dueAt, Count: 1, Message: 'this cluster is a rehearsal' } as const;
    return withNextTime(withGap(job, gap, at), nextOccurrence(schedule, Math.max(dueAt, at.timeOfDay)));
  }
  const following = nextOccurrence(schedule, dueAt);
  const hasPassedAnother = following !== undefined && following <= at.timeOfDay;
  const latest = hasPassedAnother ? previousOccurrence(schedule, at.timeOfDay) : undefined;
  if (latest !== undefined && latest > dueAt) {
    let count = 1;
    for (
      let time: Instant | undefined = following;
      time !== undefined && time < latest && count < MAX_COUNTED_TIMES;
      count++
    )
      time = nextOccurrence(schedule, time);
    const reason = 'the cluster had no leader, the leader was too busy, or its clock was set forward';
    const Message = count === MAX_COUNTED_TIMES ? `${reason}; more times than this may have passed` : reason;
    return withNextTime(withGap(job, { State: 'missed', ScheduledAt: dueAt, Count: count, Message }, at), latest);
  }
  const [oldest] = activeRuns(job.Internal.Cron);
  if (oldest !== undefined && labelValue(job.Spec, 'ruche.cron.concurrency') === 'replace')
    return withResult(job, oldest, { State: 'canceled', Message: 'the next run replaced it' }, at);
  const Message = obstacleToRun(job);
  const next =
    Message === undefined
      ? withNewRun(job, dueAt, at)
      : withGap(job, { State: 'skipped', ScheduledAt: dueAt, Count: 1, Message }, at);
  return withNextTime(next, following);
}

/**
 * Decides a run that a user has requested. It follows the policy for overlapping runs, and it ignores a suspension.
 *
 * @throws {RucheError} `cron-run-refused` if the service has no schedule, or if an active run prevents another.
 */
export function manualRun(view: View, service: Service, now: Instant): { transaction: Transaction; number: number } {
  const at = momentOf(view, now);
  let job = requireSchedule(service);
  if (labelValue(job.Spec, 'ruche.cron.concurrency') === 'replace')
    for (const run of activeRuns(job.Internal.Cron))
      job = withResult(job, run, { State: 'canceled', Message: 'a manual run replaced it' }, at);
  const obstacle = obstacleToRun(job);
  const name = nameOf('service', service);
  if (obstacle !== undefined)
    throw controlError('cron-run-refused', {
      service: name,
      reason: advise`${obstacle}; wait, or run: ${{ Kind: 'cancel-run', Service: name }}`,
    });
  return { transaction: putIfUnchanged('service', withNewRun(job, undefined, at)), number: nextNumber(job) };
}

/** @throws {RucheError} `cron-run-absent` if the job has no active run. */
export function runCancellation(view: View, service: Service, now: Instant): Transaction {
  let job = requireSchedule(service);
  const runs = activeRuns(job.Internal.Cron);
  if (runs.length === 0) throw controlError('cron-run-absent', { service: nameOf('service', service) });
  for (const run of runs)
    job = withResult(job, run, { State: 'canceled', Message: 'a user stopped it' }, momentOf(view, now));
  return putIfUnchanged('service', job);
}

export function requireSchedule(service: Service): ScheduledJob {
  if (isScheduledJob(service)) return service;
  throw controlError('schedule-absent', { service: nameOf('service', service) });
}

function obstacleToRun(job: ScheduledJob): string | undefined {
  const active = activeRuns(job.Internal.Cron);
  if (labelValue(job.Spec, 'ruche.cron.concurrency') === 'allow')
    return active.length < MAX_ACTIVE_RUNS ? undefined : `${active.length} runs had not ended`;
  return active[0] && `run ${active[0].Number} had not ended`;
}

function withNewRun(job: ScheduledJob, ScheduledAt: Instant | undefined, at: Moment): ScheduledJob {
  const run: CronRun = {
    Number: nextNumber(job),
    State: 'running',
    ...(ScheduledAt !== undefined && { ScheduledAt }),
    StartedAt: at.timeOfDay,
    Since: at.storeTime,
    ...(serviceModeKind(job.Spec) === 'replicated-job' && { Slots: freeSlots(job) }),
  };
  const JobStatus = { ...job.JobStatus, JobIteration: { Index: run.Number }, LastExecution: timestamp(at.timeOfDay) };
  return { ...withRun(job, run), JobStatus };
}

/** Runs that do not overlap use the same slots, and so they find the same local volumes. */
function freeSlots(job: ScheduledJob): NonNullable<CronRun['Slots']> {
  const Count = desiredReplicas(job.Spec);
  const taken = activeRuns(job.Internal.Cron).flatMap(({ Slots }) => Slots ?? []);
  let First = 0;
  for (const range of taken.sort((a, b) => a.First - b.First))
    if (range.First < First + Count) First = Math.max(First, range.First + range.Count);
  return { First, Count };
}

type Gap = Required<Pick<CronRun, 'ScheduledAt' | 'Count' | 'Message'>> & { readonly State: 'skipped' | 'missed' };

/** Records times without a run. Consecutive skipped times share an entry, so that they do not push runs out of the list. */
function withGap(job: ScheduledJob, gap: Gap, at: Moment): ScheduledJob {
  const { Runs, Totals } = job.Internal.Cron;
  const counted = withState(job, { Totals: { ...Totals, [gap.State]: (Totals[gap.State] ?? 0) + gap.Count } });
  const last = Runs.at(-1);
  if (last?.State === 'skipped' && gap.State === 'skipped')
    return withState(counted, { Runs: Runs.with(-1, { ...last, Count: (last.Count ?? 1) + gap.Count }) });
  return withRun(counted, { Number: nextNumber(job), ...gap, StartedAt: at.timeOfDay, Since: at.storeTime });
}

function withRun(job: ScheduledJob, run: CronRun): ScheduledJob {
  const all = [...job.Internal.Cron.Runs, run];
  return withState(job, {
    Runs: all.filter(({ State }, index) => State === 'running' || index >= all.length - KEPT_RUNS),
  });
}

/** The job may have had iterations before it got its schedule. */
function nextNumber({ JobStatus, Internal }: ScheduledJob): number {
  return Math.max(JobStatus?.JobIteration.Index ?? 0, Internal.Cron.Runs.at(-1)?.Number ?? 0) + 1;
}

function withState(job: ScheduledJob, fields: Partial<CronState>): ScheduledJob {
  return { ...job, Internal: { ...job.Internal, Cron: { ...job.Internal.Cron, ...fields } } };
}

function withNextTime(job: ScheduledJob, NextAt: Instant | undefined): ScheduledJob {
  const { NextAt: _passed, ...rest } = job.Internal.Cron;
  return { ...job, Internal: { ...job.Internal, Cron: { ...rest, ...(NextAt !== undefined && { NextAt }) } } };
}
