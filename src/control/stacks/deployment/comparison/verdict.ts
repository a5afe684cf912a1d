/**
 * Compares the entry points of a release with their baselines, once all its services are updated. See
 * docs/design/release-checks.md.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import { type Instant, messageOf } from '../../../../base/index.ts';
import {
  COMPARE_LABEL,
  configuredDeadlineMs,
  describeClosedPort,
  describeRegression,
  describeStatus,
  type EntryPointBaseline,
  equalCanonical,
  exceedsErrorShare,
  FAILING_ROUTE_SHARE,
  formatRouteRequest,
  isRegression,
  isUnavailableStatus,
  type Regression,
  type ReleaseBaseline,
  type ReleaseVerdict,
  type RequestHistory,
  readySince,
  type Service,
  type StoredStack,
  severityOf,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { allDeployments, changedDeployments, findDeployment, putDeployment } from '../revisions/deployments.ts';
import { nameOfSpec, servicesOf } from '../revisions/lookup.ts';
import { BRIEF_TIMEOUT_MS, hasResponded, hasWorked } from './baseline.ts';
import { entryPointsOf, routesOfSpecs } from './entry-points.ts';
import {
  type EntryPointExamination,
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  examineServices,
  planExamination,
  type ServiceExamination,
  type Subject,
} from './examine.ts';

/**
 * How long errors must last until they fail a release, in milliseconds. An application can respond with status 500
 * until its database has started. The visitors' requests of this period count, so those from before the errors were
 * first noticed cannot fail a release that has recovered since.
 */
export const ERROR_PERIOD_MS = 30_000;
/** How long a new task may take to respond, in milliseconds. */
export const RESPONSE_TIMEOUT_MS = 15_000;
/** The pause between two rounds while an entry point has errors, in milliseconds. */
export const ROUND_INTERVAL_MS = 1_000;
/** How long a node that does not respond is asked again, in milliseconds. This outlasts the restart of its daemon. */
const GAP_RETRY_MS = 10_000;
export const ROUND_TIMEOUT_MS = 60_000;
const MAX_CONCURRENT_STACKS = 16;

type PendingVerdict = Extract<ReleaseVerdict, { State: 'pending' }>;

interface ComparedService extends Subject {
  readonly baseline: ReleaseBaseline;
}

/** What a round has found wrong with one entry point. */
interface Problem {
  readonly message: string;
  /** Whether the same thing worked before the release. Otherwise, the problem is only a warning. */
  readonly failsRelease: boolean;
  readonly mayBeStarting: boolean;
  /** Set if there are too few requests yet to decide whether the release is broken. */
  readonly isUndecided?: true;
}

/** Reports whether a deployment has entry points or databases that must be compared before it can succeed. */
export function needsVerdict({ Deployment }: StoredStack): boolean {
  return Deployment.Services.some(
    ({ Baseline }) => Baseline?.DatabasePort !== undefined || (Baseline?.EntryPoints.length ?? 0) > 0,
  );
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
      const subjects = subjectsOf(view, stack);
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
          ? nextVerdict(view, stack, subjectsOf(view, stack), pending, outcome.result, now)
          : { State: 'passed', Warnings: [`the routes and ports were not checked: ${messageOf(outcome.error)}`] };
      if (equalCanonical(Verdict, pending)) return undefined;
      return putDeployment({ ...stack, Deployment: { ...stack.Deployment, Verdict } });
    },
  };
}

function pendingVerdict({ Deployment: { Phase, Rollback, Verdict } }: StoredStack): PendingVerdict | undefined {
  return Phase === 'rollout' && Rollback === undefined && Verdict?.State === 'pending' ? Verdict : undefined;
}

function subjectsOf(view: View, stack: StoredStack): ComparedService[] {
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
  const periodMs = Math.min(ERROR_PERIOD_MS, now - updatedAt(view, stack, pending));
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
    const regression = currentRegression(name, problems, examination, pending, now);
    if (regression !== undefined) {
      const deadline = deadlineOf(regression, subject.service, stack, pending);
      if (now >= deadline) return { State: 'failed', Regression: regression };
      regressions.push(regression);
    }
    const [problem] = problems;
    if (problem !== undefined) warnings.push(`${name}: ${problem.message}`);
    awaitsRequests ||= problems.some(({ isUndecided }) => isUndecided) && now < pending.StartedAt + ERROR_PERIOD_MS;
    const [gap] = examination.gaps;
    if (gap === undefined) continue;
    warnings.push(`${name} was not checked completely: ${gap}`);
    retriesGaps ||= subject.baseline.EntryPoints.some(hasWorked) && now < pending.StartedAt + GAP_RETRY_MS;
  }
  if (regressions.length > 0 || retriesGaps || awaitsRequests) return { ...pending, Regressions: regressions };
  return { State: 'passed', Warnings: warnings };
}

function findProblems(
  { EntryPoints, AcceptedStatus }: ReleaseBaseline,
  examination: ServiceExamination,
  periodMs: number,
): Problem[] {
  return examination.entryPoints.flatMap((current) => {
    const before = EntryPoints.find(({ Name }) => Name === current.entryPoint.name);
    if (before === undefined) return [];
    const problems = [
      portProblem(before, current) ?? responseProblem(before, current, AcceptedStatus),
      visitorProblem(before, current, periodMs, AcceptedStatus),
    ];
    return problems.filter((problem) => problem !== undefined);
  });
}

/** Returns the regression that a service has after a round, if any. */
function currentRegression(
  name: string,
  problems: readonly Problem[],
  { task, gaps }: ServiceExamination,
  pending: PendingVerdict,
  now: Instant,
): Regression | undefined {
  const earlier = pending.Regressions.find((regression) => regression.Service === name);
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
 * Returns the store time at which the last task of the release became ready. Earlier responses prove nothing: a site can
 * work until its database is updated, or fail until then.
 */
function updatedAt(view: View, stack: StoredStack, pending: PendingVerdict): Instant {
  const live = servicesOf(view, stack);
  let latest = 0;
  for (const { Name, Action, StartedAt = 0 } of stack.Deployment.Services) {
    if (Action === 'none') continue;
    latest = Math.max(latest, StartedAt);
    const service = live.get(Name);
    for (const task of service === undefined ? [] : view.tasksOfService(service.ID)) {
      const readyAt = readySince(task) ?? 0;
      // A task that became ready after the verdict was requested is a restart, and no part of the update.
      if (readyAt <= pending.StartedAt) latest = Math.max(latest, readyAt);
    }
  }
  return latest;
}

/** Returns the store time at which a regression fails the release. An application that may be starting gets as long as a task does. */
function deadlineOf(regression: Regression, { Spec }: Service, stack: StoredStack, pending: PendingVerdict): Instant {
  const configuredMs = configuredDeadlineMs(Spec);
  const finalDeadline = pending.StartedAt + (configuredMs ?? stack.Deployment.TimeoutMs);
  if (regression.MayBeStarting || configuredMs !== undefined) return finalDeadline;
  return Math.min(finalDeadline, regression.Since + ERROR_PERIOD_MS);
}

/** A database that is ready has opened its ports, so it is not merely starting. */
function databaseProblems({ DatabasePort }: ReleaseBaseline, { task }: ServiceExamination): Problem[] {
  if (DatabasePort === undefined || task === undefined || task.openPorts.includes(DatabasePort)) return [];
  const advice = `check bind-address or listen_addresses, or if that is intended, set the service label ${COMPARE_LABEL}=false`;
  const message = `the database no longer listens on port ${DatabasePort} for other services; ${advice}`;
  return [{ message, failsRelease: true, mayBeStarting: false }];
}

function portProblem(
  { WasListening }: EntryPointBaseline,
  { entryPoint: { port }, isListening, isOnOneAddress }: EntryPointExamination,
): Problem | undefined {
  if (isOnOneAddress) {
    const advice = 'for a server that listens on its hostname, such as Next.js, set HOSTNAME=0.0.0.0';
    const message = `the task listens on only one of its addresses, but its published port needs 0.0.0.0:${port}; ${advice}`;
    return { message, failsRelease: WasListening === true, mayBeStarting: true };
  }
  if (!WasListening || isListening !== false) return undefined;
  return { message: describeClosedPort(port), failsRelease: true, mayBeStarting: true };
}

/** Returns the problem with the response to the entry point's own request, if there is one. */
function responseProblem(
  { Status }: EntryPointBaseline,
  { entryPoint: { request, route }, response }: EntryPointExamination,
  accepted: number | undefined,
): Problem | undefined {
  if (request === undefined || response === undefined) return undefined;
  const hasStatus = typeof response === 'number';
  const mayBeStarting = !hasStatus || isUnavailableStatus(response);
  if (isRegression(Status, response, accepted))
    return { message: describeRegression(request, response), failsRelease: true, mayBeStarting };
  const warning = (text: string) => ({
    message: `GET ${formatRouteRequest(request)} ${text}: ${describeStatus(response)}`,
    failsRelease: false,
    mayBeStarting,
  });
  if (severityOf(response) > severityOf(Status)) return warning('has a different result than before the release');
  // Many APIs respond to `/` with 404, and a published port need not speak HTTP.
  if (severityOf(response) < 2 || (!hasStatus && route === undefined)) return undefined;
  return warning(Status === undefined ? 'fails' : 'fails, as it did before the release');
}

/**
 * Returns the problem with the visitors' requests of the last `periodMs`, if most of them fail.
 *
 * Anyone can send requests, so only errors that the release must have caused count against it. The request must have
 * worked before the release, which excludes one that has always failed. It must also have had no success since, because
 * the proxy does not log the query or the body, with which a client may be able to make a working page fail.
 *
 * Good releases remove pages and rename their assets. Statuses 403 and 404 therefore count only if nothing shows that
 * the site still works, as with an API whose own path has always responded with 404.
 */
function visitorProblem(
  { WorkingRequests }: EntryPointBaseline,
  { entryPoint, response, requests }: EntryPointExamination,
  periodMs: number,
  accepted: number | undefined,
): Problem | undefined {
  const countRecent = (agesMs: readonly number[]) => agesMs.filter((ageMs) => ageMs <= periodMs).length;
  const successes = countRecent(requests.flatMap(({ successAgesMs }) => successAgesMs));
  const suspects = requests.filter(
    ({ key, successAgesMs }) => (WorkingRequests?.includes(key) ?? true) && countRecent(successAgesMs) === 0,
  );
  const areMost = (agesOf: (history: RequestHistory) => readonly number[]) =>
    exceedsErrorShare({ successes, errors: countRecent(suspects.flatMap(agesOf)) }, FAILING_ROUTE_SHARE);
  const isAccepted = (status: number) => accepted !== undefined && severityOf(accepted) === severityOf(status);
  const subject = `most of the visitors' requests for ${entryPoint.addresses[0]}`;

  if (areMost(({ errorAgesMs }) => errorAgesMs)) {
    const problem = `${subject} fail with a status of 5xx`;
    const failing = suspects.filter(({ errorAgesMs }) => countRecent(errorAgesMs) > 0);
    const mayBeStarting = failing.every(({ isUnavailable }) => isUnavailable);
    if (WorkingRequests === undefined || isAccepted(500))
      return { message: problem, failsRelease: false, mayBeStarting };
    const advice = `the service label ruche.update.deadline allows more time, and ${COMPARE_LABEL}=false turns this check off`;
    return { message: `${problem}, but worked in the previous release; ${advice}`, failsRelease: true, mayBeStarting };
  }
  // On a quiet site, the monitor period is too short for the errors that would fail the release.
  const errors = countRecent(suspects.flatMap(({ errorAgesMs }) => errorAgesMs));
  if (errors > 0 && WorkingRequests !== undefined && !isAccepted(500)) {
    const share = `${errors} of the last ${errors + successes} requests for ${entryPoint.addresses[0]}`;
    const message = `${share} have failed with a status of 5xx, although those pages worked in the previous release`;
    return { message, failsRelease: false, mayBeStarting: false, isUndecided: true };
  }
  const worksInPart = successes > 0 || severityOf(response) === 0;
  if (WorkingRequests === undefined || worksInPart || !areMost(({ missAgesMs }) => missAgesMs)) return undefined;
  const problem = `${subject} fail with status 403 or 404, but worked in the previous release`;
  if (isAccepted(404)) return { message: problem, failsRelease: false, mayBeStarting: false };
  const message = `${problem}; if that is intended, add --accept-status 404`;
  return { message, failsRelease: true, mayBeStarting: false };
}
