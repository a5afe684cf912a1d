import type { Instant } from '../base/index.ts';
import { type ClusterStatus, quoteCommand } from '../contract/index.ts';
import { requireSchedule, stackOf } from '../control/index.ts';
import {
  type ClusterProblem,
  type CronRun,
  type CronState,
  clockOffsetMs,
  hasTasks,
  nameOf,
  nextOccurrence,
  type Permissions,
  type Service,
  scheduleOf,
  timestamp,
} from '../model/index.ts';
import type { View } from '../store/index.ts';

/** A clock that is corrected by less than this delays no run noticeably. */
const CLOCK_TOLERANCE_MS = 60_000;

export function visibleJobs(view: View, permissions: Permissions | undefined): Service[] {
  return [...view.find('service', 'has', 'schedule')].filter((job) => permissions?.views(stackOf(job)) ?? true);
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
        `run ${result.Number} of ${name} failed (${result.Message}): see ${quoteCommand({ Kind: 'read-run-logs', Service: name, Run: result.Number })}`,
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
