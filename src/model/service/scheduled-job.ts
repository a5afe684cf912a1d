/** Jobs with the label `ruche.cron.schedule`. See docs/design/tasks.md#scheduled-jobs. */
import type { Instant } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { TaskId } from '../ids.ts';
import type { EventAttributes } from '../kind.ts';
import { type CronSchedule, nextOccurrence, parseCron } from '../labels/cron.ts';
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { desiredReplicas, serviceModeKind } from './policies.ts';

const SCHEDULE_LABEL = 'ruche.cron.schedule';

/** The leader reads all tasks of a run whenever one of them changes. */
const MAX_SCHEDULED_COMPLETIONS = 1_000;

/**
 * A run is `canceled` by a user or by the run that replaces it. The last two states have no tasks: `skipped` stands for
 * times at which an earlier run was active, and `missed` for times that no leader handled before the next one.
 */
export const runStates = ['running', 'succeeded', 'failed', 'canceled', 'skipped', 'missed'] as const;
export type RunState = (typeof runStates)[number];

export interface CronRun {
  /** The `JobIteration` of the run's tasks. */
  readonly Number: number;
  readonly State: RunState;
  /** The time of day that the run stands for. It is absent if a user started the run. */
  readonly ScheduledAt?: Instant;
  /** The time of day at which this entry was made. */
  readonly StartedAt: Instant;
  /** The same moment in store time, which a change of the clock does not affect. */
  readonly Since: Instant;
  readonly DurationMs?: number;
  /** The number of consecutive times that were skipped or missed. The default is 1. */
  readonly Count?: number;
  /** The slots of a replicated job's run. The slots of active runs never overlap. */
  readonly Slots?: { readonly First: number; readonly Count: number };
  /** Why the run did not succeed. */
  readonly Message?: string;
  /** The task whose log shows why the run failed. */
  readonly TaskID?: TaskId;
}

export interface CronState {
  /**
   * The next scheduled time of day. It only moves forward while the schedule stays the same, and it moves in the write that
   * records a run. No time can therefore start two runs. It is absent while the job is suspended.
   */
  readonly NextAt?: Instant;
  /** The active runs and the most recent other ones, oldest first. */
  readonly Runs: readonly CronRun[];
  /** The number of times that have ended in each state. */
  readonly Totals: Readonly<Partial<Record<RunState, number>>>;
  /** The time of day at which the last successful run ended. */
  readonly LastSuccessAt?: Instant;
}

export const isScheduled = (spec: ServiceSpec): boolean => spec.Labels?.[SCHEDULE_LABEL] !== undefined;

export const activeRuns = ({ Runs }: CronState): readonly CronRun[] => Runs.filter(({ State }) => State === 'running');

export const hasTasks = ({ State }: CronRun): boolean => State !== 'skipped' && State !== 'missed';

/** Returns the active run that a slot of a replicated job belongs to. */
export function runOfSlot(state: CronState, slot: number): CronRun | undefined {
  return activeRuns(state).find(({ Slots }) => Slots && slot >= Slots.First && slot < Slots.First + Slots.Count);
}

/** Returns the schedule of a valid spec, also if it is suspended. */
export function scheduleOf({ Labels = {} }: ServiceSpec): CronSchedule | undefined {
  const text = Labels[SCHEDULE_LABEL];
  const parsed = text === undefined ? undefined : parseCron(text, Labels['ruche.cron.timezone']);
  return parsed?.kind === 'valid' ? parsed.schedule : undefined;
}

/**
 * Returns the state of a scheduled job after it has accepted a spec. Its runs continue. A new or resumed schedule starts
 * from now, so it catches up on nothing.
 *
 * @param now The time of day.
 */
export function acceptSchedule(
  spec: ServiceSpec,
  before: { readonly spec: ServiceSpec; readonly state: CronState } | undefined,
  now: Instant,
): CronState {
  const { NextAt: planned, ...history } = before?.state ?? { Runs: [], Totals: {} };
  const schedule = scheduleOf(spec);
  if (schedule === undefined || labelValue(spec, 'ruche.cron.suspend')) return history;
  const old = before && scheduleOf(before.spec);
  const isSame = old?.expression === schedule.expression && old.timeZone === schedule.timeZone;
  const NextAt = (isSame ? planned : undefined) ?? nextOccurrence(schedule, now);
  return { ...history, ...(NextAt !== undefined && { NextAt }) };
}

/** Throws if a spec has labels of a schedule that cannot take effect. Each label has already been checked on its own. */
export function checkCronLabels(spec: ServiceSpec): void {
  const { Labels = {} } = spec;
  const text = Labels[SCHEDULE_LABEL];
  if (text === undefined) {
    const label = Object.keys(Labels).find((name) => name.startsWith('ruche.cron.'));
    if (label !== undefined) throw modelError('label-needs-label', { label, required: SCHEDULE_LABEL });
    return;
  }
  const reject = (reason: string) => modelError('schedule-unsupported', { reason });
  const mode = serviceModeKind(spec);
  if (mode === 'replicated' || mode === 'global')
    throw reject('only a job runs at certain times; set the mode to replicated-job or global-job');
  const parsed = parseCron(text, Labels['ruche.cron.timezone']);
  if (parsed.kind === 'invalid') throw reject(parsed.reason);
  if (mode === 'global-job' && labelValue(spec, 'ruche.cron.concurrency') === 'allow')
    throw reject('the runs of a global job cannot overlap; set ruche.cron.concurrency to skip or replace');
  if (mode === 'global-job') return;
  const completions = desiredReplicas(spec);
  if (completions === 0 || Number(spec.Mode?.ReplicatedJob?.MaxConcurrent) === 0)
    throw reject('its runs would have no tasks; to pause the schedule, set the label ruche.cron.suspend=true');
  if (completions > MAX_SCHEDULED_COMPLETIONS)
    throw reject(`a run may have at most ${MAX_SCHEDULED_COMPLETIONS} completions`);
}

/** Describes the newest run that a write has added or changed. */
export function runAttributes(before: CronState | undefined, after: CronState | undefined): EventAttributes {
  if (after === undefined || before === after) return {};
  const keyOf = ({ Number: number, State, Count }: CronRun) => `${number} ${State} ${Count}`;
  const known = new Set(before?.Runs.map(keyOf));
  const run = after.Runs.findLast((each) => !known.has(keyOf(each)));
  if (run === undefined) return {};
  return { 'run.number': String(run.Number), 'run.state': run.State, ...(run.Message && { message: run.Message }) };
}
