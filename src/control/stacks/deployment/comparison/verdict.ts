/**
 * Compares the entry points of a release with their baselines, once all its services are updated. See
 * docs/design/release-checks.md.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import { type Instant, messageOf } from '../../../../base/index.ts';
import {
  configuredDeadlineMs,
  type Deployment,
  equalCanonical,
  hasFeatureLevel,
  LEVEL_0_8,
  type Regression,
  type ReleaseBaseline,
  type ReleaseVerdict,
  readySince,
  type StoredStack,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { allDeployments, changedDeployments, findDeployment, putDeployment } from '../revisions/deployments.ts';
import { latestRecord, nameOfSpec, servicesOf } from '../revisions/lookup.ts';
import { BRIEF_TIMEOUT_MS, hasResponded, hasWorkingEntryPoint } from './baseline.ts';
import { entryPointsOf, routesOfSpecs } from './entry-points.ts';
import {
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  examineServices,
  planExamination,
  type ServiceExamination,
  type Subject,
} from './examine.ts';
import { databaseProblems, findProblems, type Problem } from './problems.ts';

/**
 * How long errors must last until they fail a release, in milliseconds. The visitors' requests of this period count, so those from before the errors were
 * first noticed cannot fail a release that has recovered since.
 */
export const ERROR_PERIOD_MS = 30_000;
/** The same for a status of 5xx that visitors get, or that keeps a service without any ready task. */
const SERVER_ERROR_PERIOD_MS = 8_000;
/** How long a new task may take to respond, in milliseconds. */
export const RESPONSE_TIMEOUT_MS = 15_000;
/** The pause between two rounds while an entry point has errors, in milliseconds. */
export const ROUND_INTERVAL_MS = 1_000;
/** How long a node that does not respond is asked again, in milliseconds. This outlasts the restart of its daemon. */
const GAP_RETRY_MS = 10_000;
export const ROUND_TIMEOUT_MS = 60_000;
export const MAX_CONCURRENT_STACKS = 16;

export type PendingVerdict = Extract<ReleaseVerdict, { State: 'pending' }>;

export interface ComparedService extends Subject {
  readonly baseline: ReleaseBaseline;
}

/**
 * Reports whether a deployment has entry points or databases that must be compared before it can succeed.
 *
 * An automatic rollback is compared too, because a migration of the failed release can have broken the older code.
 * One that skips the leftovers of an earlier failure ends as failed in any case.
 */
export function needsVerdict(view: View, { Deployment, Operation }: StoredStack): boolean {
  const { Services, Rollback, Leftovers } = Deployment;
  const comparesRollback = Operation === undefined && Leftovers === undefined && hasFeatureLevel(view, LEVEL_0_8);
  if (Rollback !== undefined && !comparesRollback) return false;
  return Services.some(
    ({ Baseline }) => Baseline?.DatabasePort !== undefined || (Baseline?.EntryPoints.length ?? 0) > 0,
  );
}

/** Returns the verdict on the release, or on its automatic rollback once that has begun. */
export function activeVerdict({ Rollback, Verdict, RollbackVerdict }: Deployment): ReleaseVerdict | undefined {
  return Rollback === undefined ? Verdict : RollbackVerdict;
}

export function withActiveVerdict(stack: StoredStack, verdict: ReleaseVerdict): StoredStack {
  const field = stack.Deployment.Rollback === undefined ? { Verdict: verdict } : { RollbackVerdict: verdict };
  return { ...stack, Deployment: { ...stack.Deployment, ...field } };
}

/**
 * Reports whether the verdict must wait until the deployment has removed its services. That is so for a rollback and for
 * the fix of a failed release, because one of those services may be what breaks the site.
 */
export function removesBeforeVerdict(stack: StoredStack): boolean {
  const { Services, Rollback, MonitorUntil } = stack.Deployment;
  const previous = stack.History.at(-2)?.State;
  const isRollback = Rollback !== undefined || latestRecord(stack).Origin === 'rollback';
  const isRepair = isRollback || previous === 'failed' || previous === 'rollback-failed';
  return isRepair && MonitorUntil === undefined && (Rollback ?? Services).some(({ Action }) => Action === 'remove');
}

/**
 * Examines the entry points of each release that waits for its verdict, in rounds, until they work or have failed for too
 * long. A key is the ID of a stack or an operation.
 */
export function releaseVerdictJob(examineNode: ExamineNode): LeaderJob<ExaminationPlan, Examinations> {
  return {
    name: 'release-verdict',
    timeoutMs: ROUND_TIMEOUT_MS,
    backoff: { initialMs: ROUND_INTERVAL_MS, maxMs: ROUND_INTERVAL_MS },
    concurrency: MAX_CONCURRENT_STACKS,
    keys: (view) => allDeployments(view).map(({ ID }) => ID),
    changedKeys: changedDeployments,
    input(view, id) {
      const stack = findDeployment(view, id);
      if (stack === undefined || pendingVerdict(stack) === undefined) return undefined;
      const subjects = comparedServices(view, stack);
      const canFail = subjects.some(({ baseline }) => baseline.EntryPoints.some(hasResponded));
      return planExamination(view, subjects, canFail ? RESPONSE_TIMEOUT_MS : BRIEF_TIMEOUT_MS);
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + ROUND_INTERVAL_MS),
    perform: (plan, signal) => examineServices(plan, examineNode, signal),
    record(view, id, outcome, { now }) {
      const stack = findDeployment(view, id);
      const pending = stack && pendingVerdict(stack);
      if (stack === undefined || pending === undefined) return undefined;
      const Verdict: ReleaseVerdict =
        outcome.kind === 'succeeded'
          ? nextVerdict(view, stack, comparedServices(view, stack), pending, outcome.result, now)
          : { State: 'passed', Warnings: [`the routes and ports were not checked: ${messageOf(outcome.error)}`] };
      if (equalCanonical(Verdict, pending)) return undefined;
      return putDeployment(withActiveVerdict(stack, Verdict));
    },
  };
}

function pendingVerdict({ Deployment }: StoredStack): PendingVerdict | undefined {
  const verdict = activeVerdict(Deployment);
  const isPending = verdict?.State === 'pending' && !verdict.IsEarly;
  return Deployment.Phase === 'rollout' && isPending ? verdict : undefined;
}

export function comparedServices(view: View, stack: StoredStack): ComparedService[] {
  const live = servicesOf(view, stack);
  const neighbors = routesOfSpecs(Array.from(live.values(), ({ Spec }) => Spec));
  return stack.Deployment.Services.flatMap(({ Name, Baseline: baseline }) => {
    const service = live.get(Name);
    if (service === undefined || baseline === undefined) return [];
    const entryPoints = entryPointsOf(service.Spec, neighbors).flatMap((entryPoint) => {
      const before = baseline.EntryPoints.find((each) => each.Name === entryPoint.name);
      if (before === undefined) return [];
      // Nothing is known about a port that is new or was closed, so only its listeners are read.
      const isUnknownPort = entryPoint.route === undefined && !before.WasListening;
      return isUnknownPort ? { ...entryPoint, request: undefined } : entryPoint;
    });
    return entryPoints.length === 0 && baseline.DatabasePort === undefined ? [] : { service, entryPoints, baseline };
  });
}

/** Returns the verdict after one round. */
export function nextVerdict(
  view: View,
  stack: StoredStack,
  subjects: readonly ComparedService[],
  pending: PendingVerdict,
  examinations: Examinations,
  now: Instant,
): ReleaseVerdict {
  const periodMs = visitorPeriodMs(view, stack, pending.StartedAt, now);
  const regressions: Regression[] = [];
  const warnings: string[] = [];
  let retriesGaps = false;
  let awaitsRequests = false;
  for (const subject of subjects) {
    const name = nameOfSpec(subject.service.Spec);
    const examination = examinations.get(name);
    if (examination === undefined) continue;
    const problems = [
      ...databaseProblems(subject.baseline, examination),
      ...findProblems(subject.baseline, examination, periodMs),
    ];
    const regression = currentRegression(name, problems, examination, pending.Regressions, now);
    if (regression !== undefined) {
      const configuredMs = configuredDeadlineMs(subject.service.Spec);
      const isOverdue = now >= pending.StartedAt + (configuredMs ?? stack.Deployment.TimeoutMs);
      const isSteady = configuredMs === undefined && hasLasted(regression, problems, 'affected', now);
      if (isOverdue || isSteady) return { State: 'failed', Regression: regression };
      regressions.push(regression);
    }
    const [problem] = problems;
    if (problem !== undefined) warnings.push(`${name}: ${problem.message}`);
    awaitsRequests ||= problems.some(({ isUndecided }) => isUndecided) && now < pending.StartedAt + ERROR_PERIOD_MS;
    const [gap] = examination.gaps;
    if (gap === undefined) continue;
    warnings.push(`${name} was not checked completely: ${gap}`);
    retriesGaps ||= hasWorkingEntryPoint(subject.baseline) && now < pending.StartedAt + GAP_RETRY_MS;
  }
  if (regressions.length > 0 || retriesGaps || awaitsRequests) return { ...pending, Regressions: regressions };
  return { State: 'passed', Warnings: warnings };
}

/** Returns the regression that a service has after a round, if any. */
export function currentRegression(
  name: string,
  problems: readonly Problem[],
  { task, gaps }: ServiceExamination,
  lastRound: readonly Regression[],
  now: Instant,
): Regression | undefined {
  const earlier = lastRound.find((regression) => regression.Service === name);
  const problem = problems.find(({ failsRelease }) => failsRelease);
  // A task that has exited, or a node that has stopped responding, is no evidence that the errors have ended.
  if (problem === undefined) return task === undefined || gaps.length > 0 ? earlier : undefined;
  const isSameKind = earlier !== undefined && (earlier.MayBeStarting === true) === problem.mayBeStarting;
  return {
    Service: name,
    Message: problem.message,
    ...(task && { TaskID: task.id }),
    ...(problem.mayBeStarting && { MayBeStarting: true }),
    Since: isSameKind ? earlier.Since : now,
  };
}

/**
 * Returns the period whose visitors count, in milliseconds. It begins when the last task of the stack became ready.
 * Earlier responses prove nothing: a site can work until its database is updated, or fail until then.
 *
 * @param requestedAt The store time at which the verdict was requested.
 */
export function visitorPeriodMs(view: View, stack: StoredStack, requestedAt: Instant, now: Instant): number {
  const live = servicesOf(view, stack);
  let latest = 0;
  for (const { Name, Action, StartedAt = 0 } of stack.Deployment.Services) {
    // The tasks of an unchanged service count too, because a failed release may have started them moments ago.
    if (Action !== 'none') latest = Math.max(latest, StartedAt);
    const service = live.get(Name);
    for (const task of service === undefined ? [] : view.tasksOfService(service.ID)) {
      const readyAt = readySince(task) ?? 0;
      // A task that became ready after the verdict was requested is a restart, and no part of the update.
      if (readyAt <= requestedAt) latest = Math.max(latest, readyAt);
    }
  }
  return Math.min(ERROR_PERIOD_MS, now - latest);
}

/**
 * Reports whether a regression is no part of a slow start, and has lasted long enough to fail the release.
 *
 * @param visitors `shielded` if old tasks serve in place of the one with the errors.
 */
export function hasLasted(
  { MayBeStarting, Since }: Regression,
  problems: readonly Problem[],
  visitors: 'affected' | 'shielded',
  now: Instant,
): boolean {
  if (MayBeStarting) return false;
  if (now >= Since + ERROR_PERIOD_MS) return true;
  // The short period needs an error at its end. The visitors' earlier errors would fail a site that has recovered.
  const { serverErrorAgeMs } = problems.find(({ failsRelease }) => failsRelease) ?? {};
  if (visitors === 'shielded' || serverErrorAgeMs === undefined) return false;
  return now - serverErrorAgeMs >= Since + SERVER_ERROR_PERIOD_MS;
}
