import { assert, compareText, type Instant } from '../../../base/index.ts';
import type { RunInfo, ScheduledJobInfo, StartedRun } from '../../../contract/index.ts';
import { manualRun, requireSchedule, runCancellation } from '../../../control/index.ts';
import {
  type CronRun,
  exitCodeOf,
  labelValue,
  nameOf,
  type Service,
  scheduleOf,
  type Task,
  timestamp,
} from '../../../model/index.ts';
import { visibleJobs } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { checkPreviewEnabled } from '../../access/preview-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findSubject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

/** A run of a global job has a task on every node. */
const MAX_LISTED_TASKS = 50;

export function cronHandlers({ swarm }: ApiPorts) {
  const respond = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    const job = requireSchedule(findSubject(view, 'service', exchange));
    return json(describeJob(view, job, [...view.tasksOfService(job.ID)], requireManager(swarm).storeNow()));
  };
  return {
    'GET /cron': async ({ signal, identity }) => {
      const view = await consistentView(swarm, signal);
      const now = requireManager(swarm).storeNow();
      const jobs = visibleJobs(view, identity?.permissions).map((job) => describeJob(view, job, [], now));
      return json(jobs.sort((a, b) => compareText(a.ServiceName, b.ServiceName)));
    },
    'GET /services/{id}/runs': respond,
    'POST /services/{id}/runs': async (exchange) => {
      let started: StartedRun | undefined;
      await commit(swarm, exchange.signal, 'the service', (view, now) => {
        const service = findSubject(view, 'service', exchange);
        checkPreviewEnabled(view, service);
        const { transaction, number } = manualRun(view, service, now);
        started = { ServiceID: service.ID, Number: number };
        return transaction;
      });
      assert(started !== undefined, 'a committed run must have been decided');
      return json(started);
    },
    'POST /services/{id}/runs/stop': async (exchange) => {
      await commit(swarm, exchange.signal, 'the service', (view, now) =>
        runCancellation(view, findSubject(view, 'service', exchange), now),
      );
      return respond(exchange);
    },
  } satisfies Handlers;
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
