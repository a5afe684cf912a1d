import { compareText, type Instant } from '../../../base/index.ts';
import {
  type ClusterStatus,
  list,
  type RunInfo,
  type ScheduledJobInfo,
  type StartedRun,
  scheduledJobSchema,
  startedRunSchema,
} from '../../../contract/index.ts';
import { manualRun, requireSchedule, runCancellation, stackOf } from '../../../control/index.ts';
import {
  type ClusterProblem,
  type CronRun,
  type CronState,
  clockOffsetMs,
  exitCodeOf,
  hasTasks,
  labelValue,
  nameOf,
  nextOccurrence,
  type Permissions,
  type Service,
  scheduleOf,
  type Task,
  timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findSubject } from '../../docker/swarm/lookup.ts';
import { commit, consistentView, requireManager } from '../../docker/swarm/manager-access.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

/** A run of a global job has a task on every node. */
const MAX_LISTED_TASKS = 50;
/** A clock that is corrected by less than this delays no run noticeably. */
const CLOCK_TOLERANCE_MS = 60_000;

export function cronOperations({ swarm }: ApiPorts): readonly Operation[] {
  const respond = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    const job = requireSchedule(findSubject(view, 'service', exchange));
    return json(describeJob(view, job, [...view.tasksOfService(job.ID)], requireManager(swarm).storeNow()));
  };
  return [
    {
      id: 'listScheduledJobs',
      summary: 'List the scheduled jobs with their recent runs',
      response: list(scheduledJobSchema),
      route: route('GET /ruche/v1/cron', 'cluster', 'read', async ({ signal, identity }) => {
        const view = await consistentView(swarm, signal);
        const now = requireManager(swarm).storeNow();
        const jobs = visibleJobs(view, identity?.permissions).map((job) => describeJob(view, job, [], now));
        return json(jobs.sort((a, b) => compareText(a.ServiceName, b.ServiceName)));
      }),
    },
    {
      id: 'getRuns',
      summary: 'Get the schedule of a job, and its recent runs with their tasks',
      response: scheduledJobSchema,
      route: route('GET /ruche/v1/services/{id}/runs', 'service', 'read', respond),
    },
    {
      id: 'startRun',
      summary: 'Start a run of a scheduled job now',
      response: startedRunSchema,
      route: route('POST /ruche/v1/services/{id}/runs', 'service', 'update', async (exchange) => {
        let started: StartedRun | undefined;
        await commit(swarm, exchange.signal, 'the service', (view, now) => {
          const service = findSubject(view, 'service', exchange);
          const { transaction, number } = manualRun(view, service, now);
          started = { ServiceID: service.ID, Number: number };
          return transaction;
        });
        return json(started);
      }),
    },
    {
      id: 'stopRuns',
      summary: 'Cancel the active runs of a scheduled job',
      response: scheduledJobSchema,
      route: route('POST /ruche/v1/services/{id}/runs/stop', 'service', 'update', async (exchange) => {
        await commit(swarm, exchange.signal, 'the service', (view, now) =>
          runCancellation(view, findSubject(view, 'service', exchange), now),
        );
        return respond(exchange);
      }),
    },
  ];
}

function visibleJobs(view: View, permissions: Permissions | undefined): Service[] {
  return [...view.find('service', 'has', 'schedule')].filter((job) => permissions?.views(stackOf(job)) ?? true);
}

function describeJob(view: View, job: Service, tasks: readonly Task[], now: Instant): ScheduledJobInfo {
  const { NextAt, Runs } = requireSchedule(job).Internal.Cron;
  const schedule = scheduleOf(job.Spec);
  const byRun = Map.groupBy(
    tasks.toSorted((a, b) => a.Version.Index - b.Version.Index),
    ({ JobIteration }) => JobIteration?.Index,
  );
  return {
    ServiceID: job.ID,
    ServiceName: nameOf('service', job),
    Schedule: schedule?.expression ?? '',
    TimeZone: schedule?.timeZone ?? '',
    Concurrency: labelValue(job.Spec, 'ruche.cron.concurrency'),
    Suspended: labelValue(job.Spec, 'ruche.cron.suspend'),
    ...(NextAt !== undefined && { NextAt: timestamp(NextAt) }),
    Runs: Runs.map((run) => describeRun(view, run, byRun.get(run.Number) ?? [], now)),
  };
}

function describeRun(view: View, run: CronRun, tasks: readonly Task[], now: Instant): RunInfo {
  const { State, ScheduledAt, StartedAt, Since, Count = 1, Message, TaskID } = run;
  const DurationMs = State === 'running' ? Math.max(0, Math.round(now - Since)) : run.DurationMs;
  const failed = view.get('task', TaskID ?? '');
  const ExitCode = failed?.Status.State === 'failed' ? exitCodeOf(failed) : undefined;
  const others = tasks.filter((task) => task !== failed);
  const UnlistedTasks = others.length - MAX_LISTED_TASKS;
  return {
    Number: run.Number,
    State,
    ...(ScheduledAt !== undefined && { ScheduledAt: timestamp(ScheduledAt) }),
    StartedAt: timestamp(StartedAt),
    ...(DurationMs !== undefined && { DurationMs }),
    Count,
    ...(Message && { Message }),
    ...(ExitCode !== undefined && { ExitCode }),
    TaskIDs:
      tasks.length === 0 ? [] : [...others.slice(-MAX_LISTED_TASKS), ...(failed ? [failed] : [])].map(({ ID }) => ID),
    ...(UnlistedTasks > 0 && { UnlistedTasks }),
  };
}

type Warning = ClusterStatus['Warnings'][number];

/** Returns the jobs whose last run has failed as `problems`, and those that have left out a time as `warnings`. */
export function cronProblems(view: View, permissions: Permissions | undefined, now: Instant) {
  const [problems, warnings]: [ClusterProblem[], Warning[]] = [[], []];
  const timeOfDay = now + clockOffsetMs(view);
  for (const job of visibleJobs(view, permissions)) {
    const { Cron } = requireSchedule(job).Internal;
    const [name, Stack] = [nameOf('service', job), stackOf(job)];
    const scope = Stack && { Stack };
    const report = (kind: string, Message: string) => problems.push({ Key: `${kind}/${job.ID}`, Message, ...scope });
    const warn = (Message: string) => warnings.push({ Message, ...scope });
    const result = Cron.Runs.findLast(({ State }) => State === 'succeeded' || State === 'failed');
    if (result?.State === 'failed')
      report(
        'cron-run',
        `run ${result.Number} of ${name} failed (${result.Message}): see "ruche cron logs ${name} ${result.Number}"`,
      );
    const gap = recentGap(Cron);
    if (gap !== undefined) {
      const runs = gap.Count === 1 ? 'its run' : `${gap.Count} runs from`;
      warn(
        `${name} ${gap.State} ${runs} ${gap.Count === 1 ? 'at ' : ''}${timestamp(gap.ScheduledAt ?? 0)}, because ${gap.Message}`,
      );
    }
    const lastTime = Cron.Runs.findLast(({ ScheduledAt }) => ScheduledAt !== undefined)?.ScheduledAt ?? 0;
    const anchor = Math.max(lastTime, Date.parse(job.UpdatedAt));
    if (Cron.NextAt !== undefined && isWithheld(job, Cron.NextAt, anchor, timeOfDay))
      report(
        'cron-clock',
        `the clock was set back, so ${name} does not run before ${timestamp(Cron.NextAt)}: to run it earlier, set and then remove the label ruche.cron.suspend=true`,
      );
  }
  return { problems, warnings };
}

/** A gap is reported until two runs have started after it, because the first one may be the late run of an outage. */
function recentGap({ Runs }: CronState): CronRun | undefined {
  const secondLast = Runs.filter(hasTasks).at(-2);
  return Runs.findLast((run) => !hasTasks(run) && run.Number > (secondLast?.Number ?? 0));
}

/** @param anchor The time of day from which `nextAt` was computed, at the latest. Comparing it first saves evaluating the schedule. */
function isWithheld(job: Service, nextAt: Instant, anchor: Instant, timeOfDay: Instant): boolean {
  const schedule = anchor > timeOfDay + CLOCK_TOLERANCE_MS ? scheduleOf(job.Spec) : undefined;
  return schedule !== undefined && (nextOccurrence(schedule, timeOfDay) ?? nextAt) < nextAt;
}
