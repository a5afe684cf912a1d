import { withRotations } from '../../../src/control/index.ts';
import {
  isJob,
  KEPT_REVISIONS,
  type RevisionContent,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StoredStack,
  secretReferences,
  stackId,
  stackRevisionId,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { paramsOf } from '../workload/service-spec.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'stacks-match-revisions';

/**
 * Checks the results of deployments without the comparison that they use themselves. `convergence` checks that every
 * deployment ends.
 */
export const stacksMatchRevisions: Invariant = {
  name,
  description:
    'a deployment follows its dependencies, a rollback runs no job, and the stack then has exactly one revision or a reason',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      for (const changed of changes) {
        let problem: string | undefined;
        if (changed.table === 'service' && changed.after !== undefined)
          problem = findEarlyWrite(view, changed.before, changed.after);
        if (changed.table === 'stack' && changed.after !== undefined)
          problem = checkPhaseChange(world, view, changed.before, changed.after);
        if (changed.table === 'stack' && changed.after === undefined) world.count('branch stack forgotten');
        if (problem !== undefined) world.fail(name, problem);
      }
    },
    onTick: (view) => {
      for (const stack of view?.list('stack') ?? []) {
        const problem = view && stack.Deployment.Phase === 'ended' ? findMismatch(view, stack) : undefined;
        if (problem !== undefined) world.fail(name, problem);
      }
    },
  }),
};

function contentOf(view: View, stack: StoredStack, number = 0): RevisionContent | undefined {
  const content = view.get('stackRevision', stackRevisionId(stack.Spec.Name, number))?.Internal.Content;
  return content && withRotations(view, content);
}

/** Reports whether an operation is changing a stack, or a rotation has stopped halfway and said so. */
function isChangedByOperation(view: View, { Spec, History }: StoredStack): boolean {
  const since = Date.parse(History.at(-1)?.CreatedAt ?? '');
  return [...view.list('operation')].some(({ Operation, Deployment, CreatedAt }) => {
    if (!Operation.Stacks.includes(Spec.Name)) return false;
    const isIncomplete = Operation.Kind === 'rotation' && Deployment.Result === 'rollback-failed';
    return Deployment.Phase !== 'ended' || (isIncomplete && Date.parse(CreatedAt) >= since);
  });
}

function servicesOf(view: View, stack: StoredStack): Service[] {
  return [...view.list('service')].filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack.Spec.Name);
}

function describe(spec: ServiceSpec): string {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  return JSON.stringify([spec.Name, container.Image, paramsOf(spec), secretReferences(container)]);
}

function findMismatch(view: View, stack: StoredStack): string | undefined {
  const { History, Current, Spec } = stack;
  const record = History.at(-1);
  const subject = `stack ${Spec.Name}, revision ${record?.Number} (${record?.State})`;
  if (record === undefined || History.length > KEPT_REVISIONS) return `${subject} keeps ${History.length} revisions`;
  for (const kept of History) {
    const content = contentOf(view, stack, kept.Number);
    if (content === undefined) return `${subject} has lost revision ${kept.Number}`;
    const lost = content.Payloads.find(({ Kind, ID }) => view.get(Kind, ID) === undefined);
    if (lost !== undefined) return `${subject} has lost ${lost.Name} of revision ${kept.Number}`;
  }
  if (record.State === 'failed' || record.State === 'rollback-failed')
    return record.Failure?.Message && record.Notes?.length ? undefined : `${subject} gives no reason`;
  const expected = record.State === 'succeeded' ? record.Number : record.RollbackTo;
  if (record.Origin !== 'removal' && Current !== expected) return `${subject} calls revision ${Current} current`;
  if (isChangedByOperation(view, stack)) return undefined;
  const desired = (contentOf(view, stack, expected)?.Services ?? []).map((service) => describe(service.Spec)).sort();
  const actual = servicesOf(view, stack).map((service) => describe(service.Spec));
  return `${actual.sort()}` === `${desired}` ? undefined : `${subject} has ${actual} instead of ${desired}`;
}

/** Checks that a revision is accepted only after tasks of its images have run. */
function findMissingRun(view: View, stack: StoredStack): string | undefined {
  const record = stack.History.at(-1);
  if (record?.State !== 'deploying') return undefined;
  const listed = new Set(contentOf(view, stack, record.Number)?.Services.map(({ Spec }) => Spec.Name));
  const hasChanges = record.Origin !== 'deploy' || stack.Deployment.Services.some(({ Action }) => Action !== 'none');
  const idle = servicesOf(view, stack).find((service) => {
    const image = service.Spec.TaskTemplate?.ContainerSpec?.Image;
    // A global service has no task while all nodes are drained.
    if (!listed.has(service.Spec.Name) || service.Spec.Mode?.Global !== undefined) return false;
    // A release is not blamed for a service that it leaves alone, if it says what is wrong with that service. A
    // deployment that changes nothing has no such excuse.
    const progress = stack.Deployment.Services.find(({ Name }) => Name === service.Spec.Name);
    if (hasChanges && progress?.Action === 'none' && progress.Message !== undefined) return false;
    if (isJob(service.Spec)) return !hasCompleted(view, service);
    // A task can end between the decision and its commit.
    return ![...view.tasksOfService(service.ID)].some(
      ({ Status, Internal }) =>
        view.template(service.ID, Internal.SpecVersion)?.Spec.ContainerSpec?.Image === image &&
        (Status.State === 'running' || Internal.RanSince !== undefined),
    );
  });
  return idle && `stack ${stack.Spec.Name} accepts revision ${record.Number}, although ${idle.Spec.Name} has not run`;
}

/** Reports whether writing a job has asked for no run, as for one with a schedule. */
const startsNoRun = ({ Internal }: Service) => Internal.SkippedRun === 'iteration' || Internal.Cron !== undefined;

function hasCompleted(view: View, service: Service): boolean {
  const { ID, JobStatus } = service;
  if (startsNoRun(service)) return true;
  return [...view.tasksOfService(ID)].some(
    ({ JobIteration, Status }) => JobIteration?.Index === JobStatus?.JobIteration.Index && Status.State === 'complete',
  );
}

/** Checks a new spec: a rollback must not start a job, and a deployment must wait for the jobs that a service needs. */
function findEarlyWrite(view: View, before: Service | undefined, service: Service): string | undefined {
  const { Spec, Version, JobStatus, UpdateStatus } = service;
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  const record = stack?.History.at(-1);
  if (stack === undefined || record === undefined || before?.Version.Index === Version.Index) return undefined;
  if (UpdateStatus?.State === 'rollback_started' || isChangedByOperation(view, stack)) return undefined;
  const isRollback = record.State === 'rolling-back' || record.Origin === 'rollback';
  if (isRollback) return JobStatus === undefined || startsNoRun(service) ? undefined : `a rollback runs ${Spec.Name}`;
  const desired = contentOf(view, stack, record.Number)?.Services.find((each) => each.Spec.Name === Spec.Name);
  const unmet = desired?.DependsOn.find(({ Service, Condition }) => {
    const [job] = view.byName('service', Service);
    return Condition === 'completed' && (job === undefined || !hasCompleted(view, job));
  });
  return unmet && `${Spec.Name} is deployed before ${unmet.Service} has completed`;
}

/** Returns what is wrong with a stack whose deployment has just finished its rollout, or has just ended. */
function checkPhaseChange(
  world: World,
  view: View,
  before: StoredStack | undefined,
  after: StoredStack,
): string | undefined {
  const hasEnded = after.Deployment.Phase === 'ended' && before?.Deployment.Phase !== 'ended';
  if (hasEnded) {
    world.count(`branch deployment ${after.History.at(-1)?.State}`);
    return findMismatch(view, after);
  }
  const isAccepted = after.Deployment.Phase === 'removal' && before?.Deployment.Phase === 'rollout';
  return isAccepted ? findMissingRun(view, after) : undefined;
}
