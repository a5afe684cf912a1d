/**
 * Checks the routes and published ports of a rehearsal, as a deployment checks those of its release. A clone has no
 * routes, so its nodes send the requests directly to its tasks. The running release in the same clone is the baseline.
 */
import { type Instant, messageOf } from '../../../base/index.ts';
import {
  type Clone,
  type CloneComparison,
  describeStatus,
  formatRouteRequest,
  isUnavailableStatus,
  type Regression,
  type ReleaseBaseline,
  stackId,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import {
  type EntryPointExamination,
  ERROR_PERIOD_MS,
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  entryPointBaselines,
  examineServices,
  nextVerdict,
  observationsOf,
  planExamination,
  RESPONSE_TIMEOUT_MS,
  ROUND_INTERVAL_MS,
  ROUND_TIMEOUT_MS,
} from '../../stacks/deployment/index.ts';
import { cloneJob } from './jobs.ts';
import { cloneEnd } from './records.ts';
import { nameOfService } from './selection.ts';
import { comparedServices, stageOf } from './stages.ts';
import { nextStage } from './verdict.ts';

/** How long a service that has not worked in the clone may take to start responding, in milliseconds. */
const START_PERIOD_MS = 120_000;

export function rehearsalCheckJob(examineNode: ExamineNode): LeaderJob {
  const job = cloneJob<ExaminationPlan, Examinations>('checking', {
    name: 'rehearsal-checks',
    timeoutMs: ROUND_TIMEOUT_MS,
    input(view, clone) {
      if (clone.Spec.Purpose !== 'rehearsal') return undefined;
      return { ...planExamination(view, subjectsOf(view, clone), RESPONSE_TIMEOUT_MS), proxies: [] };
    },
    perform: (plan, signal) => examineServices(plan, examineNode, signal),
    record(view, clone, outcome, now) {
      if (outcome.kind === 'failed') return cloneEnd(clone, 'canceled', messageOf(outcome.error), now);
      return concludeRound(view, clone, outcome.result, now);
    },
  });
  return { ...job, dueAt: (_view, _id, lastAt) => (lastAt === undefined ? 0 : lastAt + ROUND_INTERVAL_MS) };
}

function subjectsOf(view: View, clone: Clone) {
  return stageOf(clone).Services.flatMap((each) => {
    const [service] = view.byName('service', nameOfService(each));
    return service && each.EntryPoints ? { service, entryPoints: each.EntryPoints } : [];
  });
}

/** Returns the write that follows from one round of requests, or `undefined` to repeat them. */
function concludeRound(view: View, clone: Clone, examinations: Examinations, now: Instant): Transaction | undefined {
  const { Comparison: comparison } = clone.Internal;
  const stack = view.get('stack', stackId(clone.Spec.Name));
  // The loop ends a clone whose stack has been removed.
  if (comparison === undefined || stack === undefined) return undefined;
  const elapsedMs = now - comparison.StartedAt;
  const entryPoints = [...examinations.values()].flatMap((each) => each.entryPoints);
  const [gap] = [...examinations.values()].flatMap(({ gaps }) => gaps);
  // A repetition may avoid this, so `--yes` must not deploy the release.
  if (gap !== undefined) return elapsedMs < ERROR_PERIOD_MS ? undefined : cloneEnd(clone, 'canceled', gap, now);

  if (stageOf(clone).Kind === 'data') {
    if (entryPoints.some((each) => elapsedMs < retryPeriodOf(each))) return undefined;
    return nextStage(withComparison(clone, { ...comparison, Baselines: baselinesOf(clone, examinations) }));
  }

  const subjects = subjectsOf(view, clone).flatMap((subject) => {
    const baseline = comparison.Baselines[subject.service.Spec.Name ?? ''];
    return baseline === undefined ? [] : { ...subject, baseline };
  });
  const verdict = nextVerdict(view, stack, subjects, { State: 'pending', ...comparison }, examinations, now);
  if (verdict.State === 'failed') return cloneEnd(clone, 'failed', describeRegression(verdict.Regression), now);
  if (verdict.State === 'pending')
    return putIfUnchanged('clone', withComparison(clone, { ...comparison, Regressions: verdict.Regressions }));

  const [stopped] = [...examinations].find(([, { task }]) => task === undefined) ?? [];
  if (stopped !== undefined)
    return elapsedMs < ERROR_PERIOD_MS ? undefined : cloneEnd(clone, 'failed', `${stopped} has no ready task`, now);
  const failing = entryPoints.filter((each) => hasFailed(each) && each.response !== clone.Spec.AcceptedStatus);
  if (failing.some((each) => elapsedMs < retryPeriodOf(each))) return undefined;
  const [{ entryPoint, response } = {}] = failing;
  if (entryPoint?.request === undefined || response === undefined) return cloneEnd(clone, 'passed', undefined, now);
  const reason = `GET ${formatRouteRequest(entryPoint.request)} works with neither release in a clone, which reaches nothing outside: ${describeStatus(response)}`;
  return cloneEnd(clone, 'inconclusive', reason, now);
}

/** A published port need not speak HTTP, so only a route fails without a status. */
function hasFailed({ entryPoint: { route, request }, response }: EntryPointExamination): boolean {
  return typeof response === 'number' ? response >= 500 : route !== undefined && request !== undefined;
}

/** Returns for how long an entry point without a baseline is tried again, in milliseconds. */
function retryPeriodOf(examination: EntryPointExamination): number {
  const { response, isListening } = examination;
  if (!hasFailed(examination)) return isListening === false ? ERROR_PERIOD_MS : 0;
  return typeof response === 'number' && !isUnavailableStatus(response) ? ERROR_PERIOD_MS : START_PERIOD_MS;
}

function baselinesOf(clone: Clone, running: Examinations): Record<string, ReleaseBaseline> {
  const { AcceptedStatus } = clone.Spec;
  const entries = comparedServices(clone).map((service) => {
    const name = nameOfService(service);
    const EntryPoints = entryPointBaselines(name, service.EntryPoints ?? [], [observationsOf(running)]);
    return [name, { EntryPoints, ...(AcceptedStatus !== undefined && { AcceptedStatus }) }] as const;
  });
  return Object.fromEntries(entries);
}

function withComparison(clone: Clone, Comparison: CloneComparison): Clone {
  return { ...clone, Internal: { ...clone.Internal, Comparison } };
}

const describeRegression = ({ Service, Message }: Regression) => `${Service}: ${Message}`;
