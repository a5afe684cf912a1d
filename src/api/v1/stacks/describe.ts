import type {
  DeploymentStatus,
  Revision,
  RevisionChanges,
  RevisionInfo,
  StackInfo,
  StackSummary,
} from '../../../contract/index.ts';
import {
  adviseMembers,
  awaitsCheck,
  contentOf,
  defaultRollbackTarget,
  hasWorkingEntryPoint,
  isDirty,
  latestRecord,
  matchesRevision,
  servicesOfStack,
  servingTasks,
  stackOf,
  stackVolumeLocations,
  timeOfDay,
  upgradedSince,
} from '../../../control/index.ts';
import {
  type Deployment,
  hasUserNamespace,
  isJob,
  isTerminal,
  pinDigest,
  presentServiceSpec,
  type RevisionRecord,
  regressionsOf,
  type ServiceProgress,
  type StoredStack,
  stackId,
  taskStartPeriodMs,
  userNamespaceHint,
} from '../../../model/index.ts';
import { acceptedRemedies, singleServerWarnings, urlStatuses, userNamespaceCaveats } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { ingressEnvironment } from '../ingress/operations.ts';
import { compareFields } from './fields.ts';
import { hidingFor, hidingForViewers } from './hidden-fields.ts';

/** Lists the stored stacks and those that exist only as labels, by name. Reads all services. */
export function listStacks(view: View): StackSummary[] {
  const labeled = Array.from(view.list('service')).flatMap((service) => stackOf(service) ?? []);
  const stored = Array.from(view.list('stack'), ({ Spec }) => Spec.Name);
  return [...new Set([...labeled, ...stored])].sort().map((name) => summarizeStack(view, name));
}

function summarizeStack(view: View, Name: string): StackSummary {
  const stack = view.get('stack', stackId(Name));
  return {
    Name,
    Services: servicesOfStack(view, Name).size,
    ...(stack?.Current !== undefined && { Current: stack.Current }),
    ...(stack && { Latest: describeRecord(view, stack, latestRecord(stack)) }),
    ...(stack?.Previews && { Previews: stack.Previews }),
    ...(stack?.Preview && {
      Preview: {
        ...stack.Preview,
        ExpiresAt: timeOfDay(view, stack.Preview.ExpiresAt),
        IsComplete: stack.Preview.IsComplete === true,
      },
    }),
  };
}

export function describeStack(view: View, stack: StoredStack): StackInfo {
  const { Spec, Current, History } = stack;
  const target = defaultRollbackTarget(view, stack);
  return {
    ...summarizeStack(view, Spec.Name),
    Modified: Current !== undefined && !matchesRevision(view, Spec.Name, contentOf(view, stack, Current)),
    ...(target !== undefined && target.Origin !== 'removal' && { RollbackTarget: target.Number }),
    History: History.map((record) => describeRecord(view, stack, record)),
    Volumes: [...stackVolumeLocations(view, Spec.Name)],
  };
}

/** Copies an allowlist of fields, because the content of a revision has registry credentials. */
export function describeRevision(view: View, stack: StoredStack, record: RevisionRecord): Revision {
  return {
    Revision: describeRecord(view, stack, record),
    Services: contentOf(view, stack, record.Number).Services.map(({ Spec, Pin, DependsOn }) => ({
      Spec: presentServiceSpec(Spec),
      ...(Pin && { ImageDigest: pinDigest(Pin) }),
      DependsOn: [...DependsOn],
    })),
  };
}

/**
 * Compares a revision with the one that ran when it was submitted, or else with the one before it.
 *
 * @param values Which values are included: all, those that cannot contain a password, or those that a viewer may read.
 */
export function describeRevisionChanges(
  view: View,
  stack: StoredStack,
  record: RevisionRecord,
  values: 'all' | 'harmless' | 'viewer',
): RevisionChanges {
  const earlier = stack.History.filter((each) => each.Number < record.Number);
  const base =
    earlier.find((each) => each.Number === record.RollbackTo) ??
    earlier.findLast(({ State }) => State === 'succeeded') ??
    earlier.at(-1);
  const servicesOf = (revision: RevisionRecord | undefined) => {
    const services = revision === undefined ? [] : contentOf(view, stack, revision.Number).Services;
    return new Map(services.map((service) => [service.Spec.Name ?? '', service]));
  };
  const [before, after] = [servicesOf(base), servicesOf(record)];
  const compared = [base ?? record, record].map((revision) => contentOf(view, stack, revision.Number));
  const chooseHiding = values === 'viewer' ? hidingForViewers : hidingFor;
  const hidingOf = values === 'all' ? undefined : chooseHiding(view, stack.Spec.Name, compared);
  const Services: RevisionChanges['Services'] = [];
  for (const [Name, service] of after) {
    const Fields = compareFields(view, before.get(Name), service, hidingOf?.(Name));
    if (Fields.length > 0) Services.push({ Name, Action: before.has(Name) ? 'update' : 'create', Fields });
  }
  for (const Name of before.keys()) if (!after.has(Name)) Services.push({ Name, Action: 'remove', Fields: [] });
  return { ...(base && { From: base.Number }), Services };
}

/** Describes what the deployment of a stack and that of an operation have in common. */
export function describeSteps(view: View, stack: StoredStack, record: RevisionRecord): DeploymentStatus {
  const deployment = record === latestRecord(stack) ? stack.Deployment : undefined;
  const advice = deployment?.Phase === 'rollout' ? adviseMembers(view, stack) : undefined;
  const { VolumeSteps: steps, VolumeRemoval: removal, Data: data } = deployment ?? {};
  const comparesData = deployment?.Phase === 'rollout' && data?.Compared !== undefined && data.Phase !== 'done';
  return {
    Index: stack.Internal.Revision,
    Revision: describeRecord(view, stack, record),
    Services: (deployment?.Services ?? []).map((entry) =>
      withVisitors(view, describeProgress(view, entry), deployment),
    ),
    Rollback: (deployment?.Rollback ?? []).map((entry) => describeProgress(view, entry)),
    ...(comparesData && { ComparesData: true }),
    Suspended: deployment?.Phase === 'rollout' && deployment.ProgressAt === undefined,
    ...(steps && { VolumeSteps: { Started: [...steps.Started], Remaining: steps.Remaining.length } }),
    ...(removal?.State === 'done' && { VolumeProblems: [...removal.Problems] }),
    ...(advice && { Advice: { Message: advice.message, StartPeriodSeconds: Math.ceil(advice.startPeriodMs / 1_000) } }),
    ...describeFailureLog(deployment),
    URLs: [],
  };
}

export function describeDeployment(view: View, stack: StoredStack, record: RevisionRecord): DeploymentStatus {
  const deployment = record === latestRecord(stack) ? stack.Deployment : undefined;
  return {
    ...describeSteps(view, stack, record),
    ...(deployment !== undefined && describeFailureHint(view, stack, record)),
    ...(deployment !== undefined && record.State === 'succeeded' && describeWarnings(view, stack, deployment)),
    ...(deployment !== undefined && record.State === 'succeeded'
      ? urlStatuses(view, servicesOfStack(view, stack.Spec.Name).values(), ingressEnvironment())
      : { URLs: [] }),
  };
}

function describeFailureLog(
  deployment: Deployment | undefined,
): Pick<DeploymentStatus, 'FailureLog' | 'FailureLogError'> {
  const log = deployment?.FailureLog;
  if (log?.State === 'read') return { FailureLog: [...log.Lines] };
  if (log?.State === 'unavailable') return { FailureLogError: log.Reason };
  return log !== undefined && deployment?.Phase === 'ended' ? { FailureLogError: 'it was not read in time' } : {};
}

/** The message of the failure counts too, because it has the output of a failed health check. */
function describeFailureHint(
  view: View,
  stack: StoredStack,
  record: RevisionRecord,
): Pick<DeploymentStatus, 'FailureHint'> {
  const { Failure } = record;
  if (Failure?.Service === undefined) return {};
  const failed = contentOf(view, stack, record.Number).Services.find(({ Spec }) => Spec.Name === Failure.Service);
  if (failed === undefined || !hasUserNamespace(failed.Spec)) return {};
  const { FailureLog = [] } = describeFailureLog(stack.Deployment);
  const FailureHint = userNamespaceHint([Failure.Message, ...FailureLog]);
  return FailureHint === undefined ? {} : { FailureHint };
}

/** Only a node has the files of an image from a registry, so a plan cannot have the warnings about them. */
function describeWarnings(
  view: View,
  stack: StoredStack,
  { Services }: Deployment,
): Pick<DeploymentStatus, 'Warnings'> {
  const changed = Services.filter(({ Action }) => Action !== 'none');
  const Warnings = changed.flatMap(({ Name }) => {
    const [service] = view.byName('service', Name);
    if (service === undefined) return [];
    const tasks = [...view.tasksOfService(service.ID)].filter((task) => !isDirty(view, service, task));
    return userNamespaceCaveats(tasks).map((caveat) => `${Name}: ${caveat}`);
  });
  // The first attempts often fail, and a failed deployment has no warnings.
  const isFirstRelease = stack.History.find(({ State }) => State === 'succeeded') === latestRecord(stack);
  if (isFirstRelease) Warnings.push(...singleServerWarnings(view, servicesOfStack(view, stack.Spec.Name).values()));
  return Warnings.length === 0 ? {} : { Warnings };
}

/** The remedies of an earlier revision are outdated, because they would also undo the releases since. */
function describeRecord(view: View, stack: StoredStack, record: RevisionRecord): RevisionInfo {
  const { Notes = [], Remedies: stored = [], Snapshots: _internal, ...fields } = record;
  const Remedies = record === latestRecord(stack) ? acceptedRemedies(view, stored) : [];
  return {
    ...fields,
    ...(record === latestRecord(stack) && isRollingOutUpgrade(view, stack) && { RollbackNeedsData: true }),
    Notes: [...Notes],
    ...(Remedies.length > 0 && { Remedies }),
  };
}

function isRollingOutUpgrade(view: View, stack: StoredStack): boolean {
  const { RollbackTo } = latestRecord(stack);
  if (RollbackTo === undefined || stack.Operation !== undefined || stack.Deployment.Phase !== 'rollout') return false;
  return upgradedSince(view, stack, RollbackTo).length > 0;
}

type ServiceStatus = DeploymentStatus['Services'][number];

/** Adds what visitors get. A service whose tasks are ready is not done from the user's point of view while it responds with errors. */
function withVisitors(view: View, entry: ServiceStatus, deployment: Deployment | undefined): ServiceStatus {
  if (deployment?.Phase !== 'rollout') return entry;
  const { Rollback, Verdict, RollbackVerdict, Services } = deployment;
  if (Rollback !== undefined) return withErrorsAfterRollback(entry, RollbackVerdict);
  const [live] = view.byName('service', entry.Name);
  if (live === undefined || entry.State === 'waiting' || entry.State === 'failed') return entry;
  const serving = servingTasks(view, live);
  const hadVisitors = hasWorkingEntryPoint(Services.find(({ Name }) => Name === entry.Name)?.Baseline);
  const isDown = hadVisitors && entry.State === 'rolling' && entry.Desired > 0 && serving.length === 0;
  const status: ServiceStatus = isDown ? { ...entry, IsDown: true } : entry;
  const regressions = regressionsOf(Verdict);
  const regression = regressions.find(({ Service }) => Service === entry.Name);
  if (regression === undefined) return status;
  const { Routine: _routine, AwaitsCheck: _awaitsCheck, ...rest } = status;
  const { Message, TaskID } = regression;
  const getsTraffic = entry.State === 'done' || serving.some(({ ID }) => ID === TaskID);
  return { ...rest, State: 'rolling', Message, ...(TaskID && { TaskID }), ...(getsTraffic && { HasErrors: true }) };
}

/** The release's entries carry these errors, because those of the rollback leave out the unchanged services. */
function withErrorsAfterRollback(entry: ServiceStatus, verdict: Deployment['RollbackVerdict']): ServiceStatus {
  const regression = regressionsOf(verdict).find(({ Service }) => Service === entry.Name);
  if (regression === undefined) return entry;
  const { Message, TaskID } = regression;
  return { ...entry, Message, ...(TaskID && { TaskID }), HasErrors: true };
}

function describeProgress(view: View, entry: ServiceProgress): ServiceStatus {
  const { Name, Action, State, WaitsFor = [], Message, TaskID, Ready, Desired } = entry;
  const [live] = view.byName('service', Name);
  const status = view.get('task', TaskID ?? '')?.Status;
  const isRoutine =
    State === 'rolling' && status !== undefined && status.Err === undefined && !isTerminal(status.State);
  const isPreparing = State === 'rolling' && TaskID === undefined && Ready === 0 && Message !== undefined;
  const startPeriodMs = State === 'rolling' ? taskStartPeriodMs(live?.Spec ?? {}) : 0;
  return {
    Name,
    Action,
    Job: isJob(live?.Spec ?? {}),
    State,
    WaitsFor: [...WaitsFor],
    ...(Message && { Message }),
    ...(TaskID && { TaskID }),
    ...((isRoutine || isPreparing) && { Routine: true }),
    ...(isRoutine && awaitsCheck(view, entry) && { AwaitsCheck: true }),
    ...(startPeriodMs > 0 && { StartPeriodSeconds: Math.ceil(startPeriodMs / 1_000) }),
    ...(State === 'rolling' && live?.Internal.Canary?.IsWaiting && { AwaitsPromotion: true }),
    Ready,
    Desired,
  };
}
