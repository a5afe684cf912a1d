/** Decides what follows from the deployment of a clone's stage. */
import { assert, type Instant, unreachable } from '../../../base/index.ts';
import {
  type Clone,
  type CloneResult,
  type DeploymentFailure,
  equalCanonical,
  type StoredStack,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { assessService, awaitsFailureLog, latestRecord, meetsCondition } from '../../stacks/deployment/index.ts';
import { listOperations } from '../../volumes/records/index.ts';
import { doesNotFit } from './errors.ts';
import { cloneEnd, statusUpdate, withStatus } from './records.ts';
import { dataVolumesOf } from './seal.ts';
import { nameOfService } from './selection.ts';
import { comparedServices, planOf, stageOf } from './stages.ts';

const IDS = /\w{25,}/g;
const NUMBERS = /\d+/g;

/** Returns the write that concludes the current stage, or `undefined` while it runs. */
export function concludeStage(view: View, clone: Clone, stack: StoredStack, now: Instant): Transaction | undefined {
  const { State, Failure } = latestRecord(stack);
  const hasEnded = stack.Deployment.Phase === 'ended';
  if (Failure !== undefined)
    return awaitsFailureLog(stack, now) ? undefined : concludeFailure(view, clone, stack, Failure, now);
  if (clone.Spec.Purpose === 'exec')
    return isUsable(view, clone, stack, now) ? statusUpdate(clone, { State: 'open' }) : undefined;
  if (!hasEnded) return undefined;
  assert(State === 'succeeded', 'a deployment without a failure succeeds', { id: clone.ID, State });
  if (clone.Spec.Purpose === 'drill') return statusUpdate(clone, { State: 'checking' });

  const { Kind } = stageOf(clone);
  if (Kind === 'control') return cloneEnd(clone, 'failed', describeFailure(failureOfRelease(clone)), now);
  const deployed = withResults(clone, completedJobs(view, clone, stack));
  if (comparedServices(clone).length > 0) return startComparison(deployed, now);
  return Kind === 'data' ? nextStage(deployed) : cloneEnd(deployed, 'passed', undefined, now);
}

/** `rehearsalCheckJob` continues from here. */
function startComparison(clone: Clone, now: Instant): Transaction {
  const Comparison = { StartedAt: now, Regressions: [], Baselines: clone.Internal.Comparison?.Baselines ?? {} };
  return statusUpdate({ ...clone, Internal: { ...clone.Internal, Comparison } }, { State: 'checking' });
}

export function nextStage(clone: Clone): Transaction {
  return statusUpdate(clone, { State: 'preparing', Stage: clone.Status.Stage + 1 });
}

export function withResults(clone: Clone, results: readonly CloneResult[]): Clone {
  return withStatus(clone, { Results: [...clone.Status.Results, ...results] });
}

export function firstFailureOf({ Status }: Clone): CloneResult | undefined {
  return Status.Results.find(({ Failure }) => Failure !== undefined);
}

export function describeFailure({ Service, Kind, Stage, Failure }: CloneResult): string {
  const subject = { job: `the job ${Service}`, service: Service, check: `the check of ${Service}` }[Kind];
  return `${subject} failed${Stage === 'dumps' ? ' with the data of the dumps' : ''}: ${Failure}`;
}

/**
 * A command need not wait for the monitor period, but all data must be loaded and served. `depends_on` does not ensure
 * that, because its default condition is met when a database has only started.
 */
function isUsable(view: View, clone: Clone, { Deployment }: StoredStack, now: Instant): boolean {
  if (Deployment.VolumeSteps?.Remaining.length) return false;
  const needed = stageOf(clone).Services.filter(
    ({ Origin, Spec }) => Origin === clone.Spec.Service || dataVolumesOf(Spec).length > 0,
  );
  return needed.every((each) => {
    const [service] = view.byName('service', nameOfService(each));
    return service !== undefined && meetsCondition(assessService(view, service, now), 'healthy');
  });
}

function concludeFailure(
  view: View,
  clone: Clone,
  stack: StoredStack,
  { Service, Message }: DeploymentFailure,
  now: Instant,
): Transaction | undefined {
  // A lack of space is no evidence against a backup or a release, and a repetition would not avoid it.
  const refused = listOperations(view).find(
    ({ Spec, Status }) => Spec.Stack === clone.Spec.Name && Status.IsOutOfSpace,
  );
  if (refused !== undefined) return cloneEnd(clone, 'inconclusive', doesNotFit(refused.Status.Error ?? Message), now);

  const stage = stageOf(clone);
  const culprit = stage.Services.find((service) => nameOfService(service) === Service);
  const { FailureLog } = stack.Deployment;
  const result: CloneResult | undefined = culprit && {
    Service: culprit.Origin,
    Kind: culprit.IsJob ? 'job' : 'service',
    Stage: stage.Kind,
    Failure: Message,
    Output: FailureLog?.State === 'read' ? FailureLog.Lines : [],
  };
  const message = result === undefined ? Message : describeFailure(result);
  const failed = withResults(clone, [...completedJobs(view, clone, stack), ...(result ? [result] : [])]);
  if (clone.Spec.Purpose !== 'rehearsal') return cloneEnd(failed, 'failed', message, now);

  switch (stage.Kind) {
    case 'data':
    case 'dumps':
      // A restore also fails if its node is lost, which can happen before that node counts as down.
      if (result === undefined) return cloneEnd(failed, 'canceled', message, now);
      return cloneEnd(failed, 'inconclusive', `the running release does not start in a clone: ${message}`, now);
    case 'release': {
      const control = planOf(clone).Stages.find(({ Kind }) => Kind === 'control');
      const hasPredecessor = control?.Services.some(({ Origin, IsJob }) => IsJob && Origin === result?.Service);
      // Without the log, nothing could show that the running version fails for the same reason.
      if (!hasPredecessor || FailureLog?.State !== 'read') return cloneEnd(failed, 'failed', message, now);
      // The results are stored now, because the automatic rollback removes the tasks that they come from.
      return nextStage(failed);
    }
    case 'control': {
      const first = failureOfRelease(clone);
      if (result === undefined || FailureLog?.State !== 'read' || !isSameFailure(first, result))
        return cloneEnd(clone, 'failed', describeFailure(first), now);
      const reason = `the running version of ${first.Service} fails in the same way in a clone, which reaches nothing outside`;
      return cloneEnd(clone, 'inconclusive', reason, now);
    }
    default:
      return unreachable(stage.Kind);
  }
}

function failureOfRelease(clone: Clone): CloneResult {
  const failure = firstFailureOf(clone);
  assert(failure !== undefined, 'a control stage follows a failure', { id: clone.ID });
  return failure;
}

/**
 * Reports whether two runs have failed for one reason. It is not enough that the running version fails too, because many
 * migrations cannot run twice. A pipeline with `--yes` would then deploy a release that is known to fail.
 */
export function isSameFailure(a: CloneResult, b: CloneResult): boolean {
  const traceOf = ({ Service, Failure = '', Output }: CloneResult) => [
    Service,
    // This has the exit code.
    Failure.replaceAll(IDS, ''),
    ...Output.map((line) => line.replaceAll(IDS, '').replaceAll(NUMBERS, '')),
  ];
  return equalCanonical(traceOf(a), traceOf(b));
}

/** Returns how long the jobs of a release have run, without the time for their images. */
function completedJobs(view: View, clone: Clone, { Deployment }: StoredStack): CloneResult[] {
  const { Kind: Stage, Services } = stageOf(clone);
  return Services.flatMap((service) => {
    const progress = Deployment.Services.find(({ Name }) => Name === nameOfService(service));
    if (!service.IsJob || Stage !== 'release' || progress?.State !== 'done') return [];
    const tasks = view.byName('service', progress.Name).flatMap(({ ID }) => [...view.tasksOfService(ID)]);
    const times = tasks.flatMap(({ Internal: { AppliedAt, RanSince = AppliedAt } }) => [RanSince, AppliedAt]);
    const DurationMs = Math.max(...times) - Math.min(...times);
    return { Service: service.Origin, Kind: 'job', Stage, ...(times.length > 0 && { DurationMs }), Output: [] };
  });
}
