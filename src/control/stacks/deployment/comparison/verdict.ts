/**
 * Compares the routes of a release with their baselines, once all its services are updated. See
 * docs/design/release-checks.md.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import { type Instant, messageOf } from '../../../../base/index.ts';
import {
  COMPARE_LABEL,
  configuredDeadlineMs,
  equalCanonical,
  exceedsErrorShare,
  FAILING_ROUTE_SHARE,
  formatRouteRequest,
  httpRoutes,
  isUnavailableStatus,
  type Regression,
  type ReleaseVerdict,
  type RequestCounts,
  type RequestHistory,
  type RouteBaseline,
  readySince,
  type Service,
  type StoredStack,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { nameOfSpec, servicesOfStack } from '../revisions/lookup.ts';
import { BRIEF_TIMEOUT_MS, hasResponded, hasWorked } from './baseline.ts';
import {
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  examineServices,
  planExamination,
  type RouteExamination,
  type ServiceExamination,
} from './examine.ts';

/**
 * How long errors must last until they fail a release, in milliseconds. An application can respond with status 500
 * until its database has started. The visitors' requests of this period count, so those from before the errors were
 * first noticed cannot fail a release that has recovered since.
 */
const ERROR_PERIOD_MS = 30_000;
/** How long a new task may take to respond, in milliseconds. */
const RESPONSE_TIMEOUT_MS = 15_000;
/** The pause between two rounds while a route has errors, in milliseconds. */
const ROUND_INTERVAL_MS = 1_000;
/** How long a node that does not respond is asked again, in milliseconds. This outlasts the restart of its daemon. */
const GAP_RETRY_MS = 10_000;
const ROUND_TIMEOUT_MS = 60_000;
const MAX_CONCURRENT_STACKS = 16;

type PendingVerdict = Extract<ReleaseVerdict, { State: 'pending' }>;

interface ComparedService {
  readonly service: Service;
  readonly routes: readonly RouteBaseline[];
}

/** What a round has found wrong with one route. */
interface Problem {
  readonly message: string;
  /** Whether the same thing worked before the release. Otherwise, the problem is only a warning. */
  readonly isRegression: boolean;
  readonly mayBeStarting: boolean;
}

/** Reports whether a deployment has routes that must be compared before it can succeed. */
export function needsVerdict({ Deployment }: StoredStack): boolean {
  return Deployment.Services.some(({ Baseline }) => (Baseline?.Routes.length ?? 0) > 0);
}

/**
 * Examines the routes of each release that waits for its verdict, in rounds, until they work or have failed for too
 * long. A key is the ID of a stack.
 */
export function releaseVerdictJob(examineNode: ExamineNode): LeaderJob<ExaminationPlan, Examinations> {
  return {
    name: 'release-verdict',
    timeoutMs: ROUND_TIMEOUT_MS,
    backoff: { initialMs: ROUND_INTERVAL_MS, maxMs: ROUND_INTERVAL_MS },
    concurrency: MAX_CONCURRENT_STACKS,
    keys: (view) => Array.from(view.list('stack'), ({ ID }) => ID),
    changedKeys: ({ changes }) => changes.flatMap(({ table, id }) => (table === 'stack' ? [id] : [])),
    input(view, id) {
      const stack = view.get('stack', id);
      if (stack === undefined || pendingVerdict(stack) === undefined) return undefined;
      const subjects = subjectsOf(view, stack);
      const canFail = subjects.some(({ routes }) => routes.some(hasResponded));
      return planExamination(view, subjects, canFail ? RESPONSE_TIMEOUT_MS : BRIEF_TIMEOUT_MS);
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + ROUND_INTERVAL_MS),
    perform: (plan, signal) => examineServices(plan, examineNode, signal),
    record(view, id, outcome, { now }) {
      const stack = view.get('stack', id);
      const pending = stack && pendingVerdict(stack);
      if (stack === undefined || pending === undefined) return undefined;
      const Verdict: ReleaseVerdict =
        outcome.kind === 'succeeded'
          ? nextVerdict(view, stack, pending, outcome.result, now)
          : { State: 'passed', Warnings: [`the routes were not checked: ${messageOf(outcome.error)}`] };
      if (equalCanonical(Verdict, pending)) return undefined;
      return putIfUnchanged('stack', { ...stack, Deployment: { ...stack.Deployment, Verdict } });
    },
  };
}

function pendingVerdict({ Deployment: { Phase, Rollback, Verdict } }: StoredStack): PendingVerdict | undefined {
  return Phase === 'rollout' && Rollback === undefined && Verdict?.State === 'pending' ? Verdict : undefined;
}

function subjectsOf(view: View, stack: StoredStack): ComparedService[] {
  const live = servicesOfStack(view, stack.Spec.Name);
  return stack.Deployment.Services.flatMap(({ Name, Baseline }) => {
    const service = live.get(Name);
    const routes = Baseline?.Routes ?? [];
    return service === undefined || routes.length === 0 ? [] : { service, routes };
  });
}

/** Returns the verdict after one round. */
function nextVerdict(
  view: View,
  stack: StoredStack,
  pending: PendingVerdict,
  examinations: Examinations,
  now: Instant,
): ReleaseVerdict {
  const periodMs = Math.min(ERROR_PERIOD_MS, now - updatedAt(view, stack, pending));
  const regressions: Regression[] = [];
  const warnings: string[] = [];
  let retriesGaps = false;
  for (const subject of subjectsOf(view, stack)) {
    const name = nameOfSpec(subject.service.Spec);
    const examination = examinations.get(name);
    if (examination === undefined) continue;
    const problems = findProblems(subject, examination, periodMs);
    const regression = currentRegression(name, problems, examination, pending, now);
    if (regression !== undefined) {
      const deadline = deadlineOf(regression, subject.service, stack, pending);
      if (now >= deadline) return { State: 'failed', Regression: regression };
      regressions.push(regression);
    }
    const [problem] = problems;
    if (problem !== undefined) warnings.push(`${name}: ${problem.message}`);
    const [gap] = examination.gaps;
    if (gap === undefined) continue;
    warnings.push(`${name} was not checked completely: ${gap}`);
    retriesGaps ||= subject.routes.some(hasWorked) && now < pending.StartedAt + GAP_RETRY_MS;
  }
  if (regressions.length > 0 || retriesGaps) return { ...pending, Regressions: regressions };
  return { State: 'passed', Warnings: warnings };
}

function findProblems(
  { service, routes }: ComparedService,
  examination: ServiceExamination,
  periodMs: number,
): Problem[] {
  return routes.flatMap((baseline) => {
    const route = examination.routes.get(baseline.Name);
    if (route === undefined) return [];
    // The health check of a new image replaces the request.
    const ofResponse = examination.task?.hasHealthCheck ? undefined : responseProblem(baseline, route);
    const ofVisitors = visitorProblem(service, baseline, route, periodMs);
    return [ofResponse, ofVisitors].filter((problem) => problem !== undefined);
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
  const problem = problems.find(({ isRegression }) => isRegression);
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
  const live = servicesOfStack(view, stack.Spec.Name);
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

/** Returns the problem with the response to the request for a route's own path, if there is one. */
function responseProblem(baseline: RouteBaseline, { response }: RouteExamination): Problem | undefined {
  const { Request, Status } = baseline;
  const hasStatus = typeof response === 'number';
  if (Request === undefined || response === undefined || (hasStatus && response < 500)) return undefined;
  const request = `GET ${formatRouteRequest(Request)}`;
  const result = hasStatus ? `HTTP status ${response}` : response;
  const mayBeStarting = !hasStatus || isUnavailableStatus(response);
  if (!hasResponded(baseline)) {
    const before = Status === undefined ? '' : ', as it did before the release';
    return { message: `${request} fails${before}: ${result}`, isRegression: false, mayBeStarting };
  }
  const advice = 'the label ruche.probe.readiness replaces this check';
  const message = `${request} worked in the previous release, and now fails: ${result}; ${advice}`;
  return { message, isRegression: true, mayBeStarting };
}

/**
 * Returns the problem with the visitors' requests of the last `periodMs`, if most of them fail.
 *
 * Anyone can send requests, so only errors that the release must have caused count against it. The request must have
 * worked before the release, which excludes one that has always failed. It must also have had no success since, because
 * the proxy does not log the query or the body, with which a client may be able to make a working page fail.
 */
function visitorProblem(
  { Spec }: Service,
  { Name, WorkingRequests }: RouteBaseline,
  { requests }: RouteExamination,
  periodMs: number,
): Problem | undefined {
  const countRecent = (agesMs: readonly number[]) => agesMs.filter((ageMs) => ageMs <= periodMs).length;
  const isFailing = ({ key, successAgesMs, errorAgesMs }: RequestHistory) =>
    (WorkingRequests?.includes(key) ?? true) && countRecent(successAgesMs) === 0 && countRecent(errorAgesMs) > 0;
  const failing = requests.filter(isFailing);
  const counts: RequestCounts = {
    successes: countRecent(requests.flatMap(({ successAgesMs }) => successAgesMs)),
    errors: countRecent(failing.flatMap(({ errorAgesMs }) => errorAgesMs)),
  };
  if (!exceedsErrorShare(counts, FAILING_ROUTE_SHARE)) return undefined;

  const route = httpRoutes(Spec.Labels).find((each) => each.Name === Name);
  const problem = `most of the visitors' requests for ${route?.Hosts[0]}${route?.Path} fail with a status of 5xx`;
  const mayBeStarting = failing.every(({ isUnavailable }) => isUnavailable);
  if (WorkingRequests === undefined) return { message: problem, isRegression: false, mayBeStarting };
  const advice = `the service label ${COMPARE_LABEL}=false turns this check off`;
  return { message: `${problem}, but worked in the previous release; ${advice}`, isRegression: true, mayBeStarting };
}
