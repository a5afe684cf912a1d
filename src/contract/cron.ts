/** The responses about scheduled jobs and autoscaling. A browser application can import their types. */
import * as Type from 'typebox';
import { runStates } from '../model/index.ts';
import { flag, integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;

const runInfo = named('Run', {
  Number: integer('The `JobIteration` of its tasks.'),
  State: oneOf(...runStates),
  ScheduledAt: optional(time('Absent if a user started the run.')),
  StartedAt: time(),
  DurationMs: optional(integer('So far, for an active run. Absent for times that were skipped or missed.')),
  Count: integer('The number of scheduled times. Only skipped and missed times share an entry.'),
  Message: optional(text('Why the run did not succeed.')),
  ExitCode: optional(integer('The exit code of the task that failed the run, while that task is kept.')),
  TaskIDs: list(
    text(),
    'The newest tasks that are still kept, with their logs. Oldest first. Lists of jobs leave them out.',
  ),
  UnlistedTasks: optional(integer('The number of older tasks that are kept but are not in `TaskIDs`.')),
});
export type RunInfo = Type.Static<typeof runInfo>;

export const scheduledJobSchema = named('ScheduledJob', {
  ServiceID: text(),
  ServiceName: text(),
  Schedule: text(),
  TimeZone: text(),
  Concurrency: oneOf('skip', 'replace', 'allow'),
  Suspended: flag(),
  NextAt: optional(time()),
  Runs: list(runInfo, 'Oldest first.'),
});
export type ScheduledJobInfo = Type.Static<typeof scheduledJobSchema>;

const startedRunSchema = named('StartedRun', { ServiceID: text(), Number: integer() });
export type StartedRun = Type.Static<typeof startedRunSchema>;

const autoscaleSchema = named('Autoscaling', {
  Min: integer(),
  Max: integer(),
  Replicas: integer(),
  Targets: list(named('AutoscaleTarget', { Resource: oneOf('cpu', 'memory'), Percent: integer() })),
  Obstacle: optional(text('Why the service cannot get the replicas that it needs.')),
  Decisions: list(
    named('ScalingDecision', { At: time(), From: integer(), To: integer(), Reason: text() }),
    'Oldest first.',
  ),
});
export type Autoscaling = Type.Static<typeof autoscaleSchema>;

export const cronOperations = {
  'GET /services/{id}/autoscale': {
    id: 'getAutoscaling',
    summary: 'Get the bounds and the recent decisions of an autoscaled service',
    permission: ['service', 'read'],
    response: autoscaleSchema,
  },
  'GET /cron': {
    id: 'listScheduledJobs',
    summary: 'List the scheduled jobs with their recent runs',
    permission: ['cluster', 'read'],
    response: list(scheduledJobSchema),
  },
  'GET /services/{id}/runs': {
    id: 'getRuns',
    summary: 'Get the schedule of a job, and its recent runs with their tasks',
    permission: ['service', 'read'],
    response: scheduledJobSchema,
  },
  'POST /services/{id}/runs': {
    id: 'startScheduledRun',
    summary: 'Start a run of a scheduled job now',
    permission: ['service', 'update'],
    response: startedRunSchema,
  },
  'POST /services/{id}/runs/stop': {
    id: 'stopRuns',
    summary: 'Cancel the active runs of a scheduled job',
    permission: ['service', 'update'],
    response: scheduledJobSchema,
  },
} as const satisfies Operations;
