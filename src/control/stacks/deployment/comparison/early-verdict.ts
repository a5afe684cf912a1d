/**
 * Examines a release while its services are still being updated. A task that responds with errors may never pass its probe
 * or its health check, and its site must not stay down until the timeout. See docs/design/release-checks.md.
 */
import type { Instant } from '../../../../base/index.ts';
import {
  configuredDeadlineMs,
  equalCanonical,
  hasFeatureLevel,
  healthStartPeriodMs,
  isJob,
  LEVEL_0_8,
  probesOf,
  type Regression,
  type ReleaseVerdict,
  type Service,
  type ServiceProgress,
  type StoredStack,
  type Task,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isLive, isNewer, isOutdated } from '../../../replicas/tasks/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { calleesInStack } from '../revisions/callees.ts';
import { putDeployment, stackKeys } from '../revisions/deployments.ts';
import { latestRecord, nameOfSpec, servicesOf } from '../revisions/lookup.ts';
import { hasResponded, hasWorkingEntryPoint } from './baseline.ts';
import {
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  examineServices,
  planExamination,
  type ServiceExamination,
  servingTasks,
} from './examine.ts';
import { findProblems, type Problem, readinessProblems } from './problems.ts';
import {
  type ComparedService,
  comparedServices,
  currentRegression,
  hasLasted,
  MAX_CONCURRENT_STACKS,
  RESPONSE_TIMEOUT_MS,
  ROUND_INTERVAL_MS,
  ROUND_TIMEOUT_MS,
  removesBeforeVerdict,
  visitorPeriodMs,
} from './verdict.ts';

interface WatchedService extends ComparedService {
  /** A task of the new version. */
  readonly task: Task;
  readonly isReady: boolean;
  /** Whether a task of an earlier version still gets traffic. */
  readonly hasOldTask: boolean;
  /** Whether the release is still changing something that the service may need. Its errors cannot fail the release then. */
  readonly awaitsOthers: boolean;
}

/** Fails a release whose new tasks keep responding with errors. Only `releaseVerdictJob` lets one pass. A key is the ID of a stack. */
export function earlyVerdictJob(examineNode: ExamineNode): LeaderJob<ExaminationPlan, Examinations> {
  return {
    name: 'early-release-verdict',
    timeoutMs: ROUND_TIMEOUT_MS,
    backoff: { initialMs: ROUND_INTERVAL_MS, maxMs: ROUND_INTERVAL_MS },
    concurrency: MAX_CONCURRENT_STACKS,
    ...stackKeys,
    input(view, id) {
      const stack = findWatchedStack(view, id);
      const subjects = stack === undefined ? [] : watchedServices(view, stack);
      // A round without subjects still drops the findings of the one before it.
      if (subjects.length === 0 && stack?.Deployment.Verdict === undefined) return undefined;
      return stack && planExamination(view, subjects, RESPONSE_TIMEOUT_MS);
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + ROUND_INTERVAL_MS),
    perform: (plan, signal) => examineServices(plan, examineNode, signal),
    record(view, id, outcome, { now }) {
      const stack = findWatchedStack(view, id);
      if (stack === undefined || outcome.kind === 'failed') return undefined;
      const { Verdict: earlier, ...Deployment } = stack.Deployment;
      const Verdict = earlyVerdict(view, stack, outcome.result, now);
      if (equalCanonical(Verdict, earlier)) return undefined;
      return putDeployment({ ...stack, Deployment: { ...Deployment, ...(Verdict && { Verdict }) } });
    },
  };
}

/** A manual rollback is not watched, because it restores as many services as it can before it fails. */
function findWatchedStack(view: View, id: string): StoredStack | undefined {
  const stack = view.get('stack', id);
  if (stack === undefined || !hasFeatureLevel(view, LEVEL_0_8)) return undefined;
  const { Phase, Rollback, Verdict, ProgressAt } = stack.Deployment;
  const isRollingOut = Phase === 'rollout' && Rollback === undefined && ProgressAt !== undefined;
  const isEarly = Verdict === undefined || (Verdict.State === 'pending' && Verdict.IsEarly);
  const isRelease = latestRecord(stack).Origin === 'deploy' && !removesBeforeVerdict(stack);
  return isRollingOut && isEarly && isRelease ? stack : undefined;
}

function watchedServices(view: View, stack: StoredStack): WatchedService[] {
  const entries = new Map(stack.Deployment.Services.map((entry) => [entry.Name, entry]));
  return comparedServices(view, stack).flatMap((compared): WatchedService | [] => {
    const { service, baseline } = compared;
    const entry = entries.get(nameOfSpec(service.Spec));
    if (entry === undefined || entry.State === 'waiting' || !hasWorkingEntryPoint(baseline)) return [];
    const serving = servingTasks(view, service);
    const ready = serving.filter((task) => !isOutdated(view, service, task));
    // The oldest task has had the most time. The newest one of a rolling update would always be starting.
    const task = oldestOf(ready) ?? oldestOf(startingTasks(view, service));
    if (task === undefined) return [];

    const isReady = ready.length > 0;
    const awaitsOthers = awaitsOtherServices(view, stack, service, entry);
    if (awaitsOthers && (!isReady || entry.Action === 'none')) return [];
    const state = { task, isReady, hasOldTask: ready.length < serving.length, awaitsOthers };
    // The user has chosen the probe as the only request that an unready task gets.
    if (!isReady && hasHttpProbe(service)) return { ...compared, ...state, entryPoints: [], includesReadiness: true };
    const responded = new Set(baseline.EntryPoints.filter(hasResponded).map(({ Name }) => Name));
    const entryPoints = compared.entryPoints.map((each) =>
      responded.has(each.name) ? each : { ...each, request: undefined },
    );
    return { ...compared, ...state, entryPoints };
  });
}

function startingTasks(view: View, service: Service): Task[] {
  return [...view.tasksOfService(service.ID)].filter(
    (task) => isLive(task) && task.Status.State === 'starting' && !isOutdated(view, service, task),
  );
}

function oldestOf(tasks: readonly Task[]): Task | undefined {
  return tasks.toSorted((a, b) => (isNewer(a, b) ? 1 : -1))[0];
}

function hasHttpProbe({ Spec }: Service): boolean {
  const probes = probesOf(Spec.TaskTemplate?.ContainerSpec);
  return probes.some(({ kind, target }) => kind === 'Readiness' && target.protocol === 'http');
}

/**
 * Reports whether the release has yet to run a job, or to start a server that a service may call. Whatever waits for
 * that service does not count, because it cannot start first. An unchanged service depends on every change.
 */
function awaitsOtherServices(view: View, stack: StoredStack, service: Service, own: ServiceProgress): boolean {
  const { Services } = stack.Deployment;
  const live = servicesOf(view, stack);
  const callees = calleesInStack(view, stack.Spec.Name)(service);
  const blocked = new Set([own.Name]);
  // The services are in the order of their dependencies, so one pass also finds those that wait indirectly.
  for (const { Name, WaitsFor = [] } of Services) if (WaitsFor.some((name) => blocked.has(name))) blocked.add(Name);
  return Services.some(({ Name, Action, State, Ready, Desired, Baseline }) => {
    if (blocked.has(Name) || Action === 'none' || Action === 'remove') return false;
    const isUp = State === 'done' || State === 'failed' || (State === 'rolling' && Ready >= Desired);
    const spec = live.get(Name)?.Spec;
    const mayBeNeeded = spec === undefined || isJob(spec) || callees.has(Name) || Baseline !== undefined;
    return !isUp && (mayBeNeeded || own.Action === 'none');
  });
}

/** Returns the verdict after one round, or `undefined` if nothing is wrong. */
function earlyVerdict(
  view: View,
  stack: StoredStack,
  examinations: Examinations,
  now: Instant,
): ReleaseVerdict | undefined {
  const { Verdict } = stack.Deployment;
  const pending = Verdict?.State === 'pending' ? Verdict : undefined;
  const periodMs = visitorPeriodMs(view, stack, now, now);
  const Regressions: Regression[] = [];
  for (const subject of watchedServices(view, stack)) {
    const { service, task, isReady, hasOldTask } = subject;
    const name = nameOfSpec(service.Spec);
    const examination = examinations.get(name);
    if (examination === undefined) continue;
    const problems = problemsOf(subject, examination, periodMs, now);
    const lastRound = pending?.Regressions.filter(({ TaskID }) => TaskID === task.ID) ?? [];
    const regression = currentRegression(name, problems, examination, lastRound, now);
    if (regression === undefined) continue;
    // With a configured deadline, the update limits a task that is not ready, and the final verdict one that is.
    const canFail = configuredDeadlineMs(service.Spec) === undefined;
    if (canFail && hasLasted(regression, problems, hasOldTask && !isReady ? 'shielded' : 'affected', now))
      return { State: 'failed', Regression: regression };
    Regressions.push(regression);
  }
  if (Regressions.length === 0) return undefined;
  return { State: 'pending', StartedAt: pending?.StartedAt ?? now, Regressions, IsEarly: true };
}

function problemsOf(
  { service, baseline, task, isReady, hasOldTask, awaitsOthers }: WatchedService,
  examination: ServiceExamination,
  periodMs: number,
  now: Instant,
): Problem[] {
  // The proxy does not say which version has served a visitor.
  const entryPoints = examination.entryPoints.map((each) =>
    isReady && !hasOldTask ? each : { ...each, requests: [] },
  );
  const problems = [
    ...readinessProblems(examination),
    ...findProblems(baseline, { ...examination, entryPoints }, periodMs),
  ];
  if (isReady) return awaitsOthers ? problems.map((problem) => ({ ...problem, mayBeStarting: true })) : problems;
  // A task that is not ready may be silent, and may fail in any way during the start period of its health check.
  const isInStartPeriod = now < task.Internal.AppliedAt + healthStartPeriodMs(service.Spec);
  return isInStartPeriod ? [] : problems.filter(({ mayBeStarting }) => !mayBeStarting);
}
