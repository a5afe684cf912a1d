/** Decides when each stack gets its scheduled drill. */
import { type Instant, RucheError } from '../../../base/index.ts';
import {
  type Clone,
  type CronSchedule,
  clockOffsetMs,
  isRehearsal,
  labelValue,
  nextOccurrence,
  type Service,
  stackId,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { stackOf } from '../../stacks/deployment/stack-of.ts';
import { hasBeenBackedUp } from './drill-plan.ts';
import { cloneCreation, clonesOf, isActive, newCloneNames } from './records.ts';

const MINUTE_MS = 60_000;
/** How long a drill that is due waits for a deployment, for a first backup or for another clone to end, before it is examined again. */
const WAIT_MS = 10_000;
/** A drill without a verdict is repeated after this time, and so is the first of several that fail. */
const RETRY_MS = 15 * MINUTE_MS;
/** A drill is overdue if none is running this long after it was due, or if it has no verdict after the longer time. */
const START_GRACE_MS = 60 * MINUTE_MS;
const END_GRACE_MS = 24 * 60 * MINUTE_MS;

export const DRILL_LABEL = 'ruche.backup.drill';

/** The stored state of the drills of a stack. Times are store times. */
export interface DrillState {
  readonly schedule: CronSchedule | undefined;
  readonly running: Clone | undefined;
  /** The last drill that has passed or failed. */
  readonly verdict: Clone | undefined;
  /** The last drill that has ended in any way. */
  readonly last: Clone | undefined;
  /** When the next verdict is due. It stays in the past until there is one. */
  readonly dueAt: Instant | undefined;
  readonly overdueAt: Instant | undefined;
}

const hasVerdict = ({ Spec, Status }: Clone) => Spec.Purpose === 'drill' && ['passed', 'failed'].includes(Status.State);

export const lastVerdictOf = (clones: readonly Clone[]): Clone | undefined => clones.findLast(hasVerdict);

export function drillStateOf(view: View, stack: string): DrillState {
  const drills = clonesOf(view, stack).filter(({ Spec }) => Spec.Purpose === 'drill');
  const verdict = lastVerdictOf(drills);
  const running = drills.find(isActive);
  const service = [...view.find('service', 'stack', stack)].find(hasSchedule);
  // A cluster that rehearses a recovery takes no backups of its own.
  const schedule = service && !isRehearsal(view) ? labelValue(service.Spec, DRILL_LABEL) : undefined;
  const state = { schedule, running, verdict, last: drills.findLast((drill) => !isActive(drill)) };
  if (service === undefined || schedule === undefined) return { ...state, dueAt: undefined, overdueAt: undefined };

  const offsetMs = clockOffsetMs(view);
  // Without a verdict, the schedule counts from the first attempt, which a later deployment cannot postpone.
  const attemptedAt = verdict === undefined ? drills[0]?.Status.StartedAt : undefined;
  const since = verdict?.Status.EndedAt ?? Date.parse(service.UpdatedAt) - offsetMs;
  const next = nextOccurrence(schedule, since + offsetMs);
  const dueAt = attemptedAt ?? (next === undefined ? undefined : next - offsetMs);
  const graceMs = running === undefined ? START_GRACE_MS : END_GRACE_MS;
  return { ...state, dueAt, overdueAt: dueAt === undefined ? undefined : dueAt + graceMs };
}

const hasSchedule = (service: Service | undefined) =>
  service !== undefined && labelValue(service.Spec, DRILL_LABEL) !== undefined;

export function drillScheduleLoop(): Loop {
  const stacks = new Worklist<string>('drill-schedule');
  const stackOfChange = (changed: Changed) => {
    if (changed.table === 'clone') return (changed.after ?? changed.before)?.Spec.Stack;
    const service = changed.table === 'service' ? changed.after : undefined;
    return service && hasSchedule(service) ? stackOf(service) : undefined;
  };
  const mark = (stack: string | undefined) => stack !== undefined && stacks.mark(stack);
  const loop = keyedLoop({
    name: 'drill-schedule',
    keys: stacks,
    start: (view) => eachInSteps(view.list('service'), (service) => hasSchedule(service) && mark(stackOf(service))),
    mark: (changed) => mark(stackOfChange(changed)),
    decide,
  });
  return { ...loop, dependsOn: (changed) => stackOfChange(changed) !== undefined };
}

function decide(view: View, stack: string, { now, random }: LoopContext): Decision {
  const state = drillStateOf(view, stack);
  const startAt = nextStartOf(view, stack, state);
  if (startAt === undefined || state.running !== undefined) return settled;
  // A step of the wall clock moves the schedule.
  if (now < startAt) return { transactions: [], recheckAt: Math.min(startAt, now + RETRY_MS) };

  const waiting = { transactions: [], recheckAt: now + WAIT_MS };
  const isDeploying = (view.get('stack', stackId(stack))?.Deployment.Phase ?? 'ended') !== 'ended';
  if (isDeploying || !hasBeenBackedUp(view, stack)) return waiting;
  try {
    const spec = { ...newCloneNames(stack, random), Purpose: 'drill' } as const;
    return { ...waiting, transactions: [cloneCreation(view, { spec, hasLease: false }, now)] };
  } catch (error) {
    // The status reports the drill once it is overdue.
    if (error instanceof RucheError && error.code === 'clone-impossible') return waiting;
    throw error;
  }
}

function nextStartOf(view: View, stack: string, { dueAt, last, verdict }: DrillState): Instant | undefined {
  if (dueAt === undefined || last?.Status.EndedAt === undefined) return dueAt;
  const retryAt = last.Status.EndedAt + RETRY_MS;
  if (last !== verdict) return Math.max(dueAt, retryAt);
  // A restore also fails if its node dies, so a first failure is retried.
  const [previous] = clonesOf(view, stack).filter(hasVerdict).slice(-2, -1);
  const isFirstFailure = last.Status.State === 'failed' && previous?.Status.State !== 'failed';
  return isFirstFailure ? Math.min(dueAt, retryAt) : dueAt;
}
