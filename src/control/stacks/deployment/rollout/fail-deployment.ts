/** Decides what follows when a deployment fails or is canceled: a rollback, or a stop with a note that explains why. */

import { formatList, type Instant } from '../../../../base/index.ts';
import type { Remedy } from '../../../../contract/index.ts';
import {
  advise,
  cancellationOfOperation,
  type DataRollback,
  type DeploymentFailure,
  type DeploymentState,
  describeReadOnlyFiles,
  describeVolumes,
  desiredReplicas,
  type Explanation,
  hasFeatureLevel,
  isFailedCheckReason,
  isJob,
  isScheduled,
  joinAdvice,
  LEVEL_0_8,
  type OperationSpec,
  orRun,
  type PreReleaseSnapshot,
  type RevisionContent,
  remediesOf,
  type Service,
  type ServiceProgress,
  type StoredStack,
  type VolumeComparison,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { hasCheck, staysCompleted } from '../../../replicas/state/index.ts';
import { isOutdated } from '../../../replicas/tasks/index.ts';
import { type Warning, warning } from '../../../runtime/write-context.ts';
import { findOperation } from '../../../volumes/records/index.ts';
import { compareStack, matches, type ServiceChange } from '../revisions/compare.ts';
import { putDeployment } from '../revisions/deployments.ts';
import { contentOf, latestRecord, withLatestRecord } from '../revisions/lookup.ts';
import { hasOldTask } from '../revisions/readiness.ts';
import { mayConvertData, mayHaveConvertedData } from '../revisions/stack-volumes.ts';
import { hasLostUpgrade, hasUpgradedData, upgradedSince } from '../revisions/upgraded-data.ts';
import { adviseMembers } from './cluster-members.ts';
import {
  describeUnusable,
  mayRestoreAlone,
  observePreReleaseSnapshots,
  withoutSnapshotsOfWorkers,
} from './pre-release-snapshots.ts';
import { initialProgress, withDeployment } from './progress.ts';
import { planComparisons } from './volume-comparisons.ts';

/** A revision has at most this many notes, because a stack of many jobs could have one for each. */
const MAX_NOTES = 10;

/**
 * Starts the rollback of a failed deployment. If a rollback is impossible or unsafe, it stops the deployment and leaves
 * the services as they are.
 */
export function failDeployment(view: View, failed: StoredStack, failure: DeploymentFailure, now: Instant): StoredStack {
  const { VolumeSteps } = failed.Deployment;
  if (VolumeSteps !== undefined && VolumeSteps.Remaining.length > 0) {
    const abandoned = withDeployment(failed, { VolumeSteps: { Remaining: [], Started: VolumeSteps.Started } });
    return failDeployment(view, abandoned, failure, now);
  }
  if (failed.Operation !== undefined) return failOperation(failed, failed.Operation, failure, now);
  const members = adviseMembers(view, failed);
  const isAboutMembers =
    members !== undefined && (failure.Service === undefined || members.names.includes(failure.Service));
  const hints = [
    ...(isAboutMembers ? [members.message] : []),
    ...adviseOnFiles(view, failure),
    ...adviseOnHealthCheck(view, failure),
  ];
  const stack = hints.reduce(withNote, failed);
  const { RollbackTo, State, Origin } = latestRecord(stack);
  const { Name } = stack.Spec;
  if (Origin === 'rollback')
    return stopDeployment(stack, failure, 'A manual rollback is not undone, so the services stay as they are.');
  if (State === 'rolling-back' || RollbackTo === undefined)
    return stopDeployment(stack, failure, 'There is no revision to roll back to, so the services stay for inspection.');

  const started = new Map(stack.Deployment.Services.map((entry) => [entry.Name, entry]));
  const wasWritten = (name: string) => {
    const entry = started.get(name);
    return entry !== undefined && entry.State !== 'waiting' && entry.Action !== 'none';
  };
  const { Leftovers = [] } = stack.Deployment;
  // A service that the deployment has not touched is left alone even if it is broken.
  const changes = compareStack(view, Name, contentOf(view, stack, RollbackTo), { now, runsJobs: false })
    .filter(({ name }) => !Leftovers.includes(name))
    .filter(({ name, live, desired, hasOtherFiles }) => {
      return wasWritten(name) || hasOtherFiles || desired === undefined || !matches(live, desired);
    });
  const lost = changes.filter(
    ({ live, desired }) => hasUpgradedData(live?.Spec, desired?.Spec) && hasLostUpgrade(view, live?.Spec),
  );
  const unsafe = changes
    .filter((change) => !lost.includes(change))
    .filter(
      ({ name, live, desired }) =>
        started.get(name)?.HasTouchedData || (live !== undefined && mayHaveConvertedData(view, live, desired)),
    );
  const corrected = lost.map(describeLostUpgrade).reduce(withNote, stack);
  const observed = withoutSnapshotsOfWorkers(view, observePreReleaseSnapshots(view, corrected), now);
  const restore = automaticDataRollback(view, observed);
  const unprotected = unsafe.filter(({ name }) => !restore?.Services.includes(name));
  const comparisons = new Map(unprotected.map((change) => [change, planComparisons(view, observed, change)]));
  const isCompared = (name: string) => [...comparisons].some(([change, planned]) => change.name === name && planned);
  const uncompared = [...started.keys()].filter((name) => wasWritten(name) && !isCompared(name));
  const explained = describeUnusable(observed, uncompared).reduce(withNote, observed);
  const upgraded = unprotected.filter(({ live, desired }) => hasUpgradedData(live?.Spec, desired?.Spec));
  if (upgraded.length > 0)
    return stopDeployment(explained, failure, describeUpgraded(upgraded.map(({ name }) => name)));
  const unknown = unprotected.map(({ name }) => name).filter((name) => !isCompared(name));
  if (unknown.length > 0) {
    const reason = `The stack was not rolled back, because a new image of ${formatList(unknown)} has already run with its volumes, and the older image may not be able to read the data.`;
    return leaveInPlace(view, explained, failure, reason);
  }
  const Data = withComparisons(view, explained, restore, comparisons);

  const jobs = changes.filter(({ name, live }) => wasWritten(name) && isJob(live?.Spec ?? {}));
  const Rollback = changes.map((change) => {
    // Rewrite a job that the failed deployment has started, even if its spec is unchanged. That stops its tasks, which
    // must not continue beside the services of the older revision.
    const endsRun = change.action === 'none' && jobs.includes(change);
    return initialProgress(endsRun ? { ...change, action: 'update' } : change, started.get(change.name)?.FailingBefore);
  });
  const rollingBack = withLatestRecord(explained, { State: 'rolling-back', Failure: failure });
  // Leave out scheduled jobs, because a deployment does not run them.
  const startedJobs = jobs.filter(({ live }) => !isScheduled(live?.Spec ?? {})).map(({ name }) => name);
  const oneShots = changes.filter(
    ({ name, live, desired }) => wasWritten(name) && live && desired && staysCompleted(view, live, desired),
  );
  const notUndone = [...startedJobs, ...oneShots.map(({ name }) => name)];
  const noted = notUndone.length === 0 ? rollingBack : withNote(rollingBack, describeJobs(notUndone));
  const mayHaveRun = changes.some(({ live }) => live === undefined || !hasOnlyRejectedTasks(view, live));
  const logins = describeNewLogins(stack);
  const remaining = describeRemainingData(stack, Data, mayHaveRun, logins === undefined);
  const advice = [...(logins === undefined ? [] : [logins]), ...remaining, ...describeLeftovers(stack)];
  const advised = advice.reduce(withNote, noted);
  // The rollback returns for its own verdict after it has removed its services.
  const { MonitorUntil: _ofRelease, ...Deployment } = advised.Deployment;
  return withDeployment({ ...advised, Deployment }, { Rollback, ...(Data && { Data }), ProgressAt: now });
}

/**
 * Returns the advice after the rollback of a release that has changed a login of a database. A client with the earlier one
 * is then the likely cause of errors, so this replaces the advice to roll back the data.
 */
export function describeNewLogins(stack: StoredStack): Explanation | undefined {
  const { CreatedAt } = latestRecord(stack);
  const changes = (stack.LoginChanges ?? []).filter(({ At }) => At === CreatedAt);
  if (changes.length === 0) return undefined;
  const volumes = describeVolumes([...new Set(changes.map(({ Volume }) => Volume))]);
  return advise`The release has a new login for the database in ${volumes}. If a client cannot log in after the rollback, fix the release and run "${{ Kind: 'deploy' }}". That needs no rollback of the data.`;
}

/** Reports whether no container of a service's current version has started, as after a failed download. */
function hasOnlyRejectedTasks(view: View, service: Service): boolean {
  const tasks = [...view.tasksOfService(service.ID)].filter((task) => !isOutdated(view, service, task));
  return tasks.length > 0 && tasks.every(({ Status }) => Status.State === 'rejected');
}

function adviseOnFiles(view: View, { Service: name = '' }: DeploymentFailure): string[] {
  return view.byName('service', name).flatMap(({ Spec }) => describeReadOnlyFiles(Spec) ?? []);
}

/** A worker that shares the image of a web server inherits a health check that it can never pass. */
function adviseOnHealthCheck(view: View, { Service: name = '', TaskID }: DeploymentFailure): string[] {
  const [service] = view.byName('service', name);
  if (service === undefined || TaskID === undefined) return [];
  const reason = view.get('task', TaskID)?.Status.Reason;
  if (reason === 'health-check-overdue' && hasCheck(service.Spec))
    return [
      `${name} has started, so correct its "healthcheck". If the check only needs more time, set "start_period".`,
    ];
  if (!isFailedCheckReason(reason) || hasCheck(service.Spec)) return [];
  return [
    `${name} has the health check of its image. If that is for another command, add "healthcheck: {disable: true}".`,
  ];
}

/** Only a rotation has something to undo. Its rollback covers the services that it has written. */
function failOperation(stack: StoredStack, operation: OperationSpec, Failure: DeploymentFailure, now: Instant) {
  if (latestRecord(stack).State === 'rolling-back') return stopDeployment(stack, Failure, '');
  if (operation.Kind !== 'rotation' || operation.SkipsRollback)
    return withResult(withLatestRecord(stack, { Failure }), 'failed');
  const written = stack.Deployment.Services.filter(
    ({ Action, StartedAt }) => Action !== 'none' && StartedAt !== undefined,
  );
  const Rollback = written.map(({ Name, Action, Desired, FailingBefore }): ServiceProgress => {
    return { Name, Action, State: 'waiting', Ready: 0, Desired, ...(FailingBefore !== undefined && { FailingBefore }) };
  });
  return withDeployment(withLatestRecord(stack, { State: 'rolling-back', Failure }), { Rollback, ProgressAt: now });
}

/** Returns the manual rollback that undoes the newest release. */
function rollbackOf(stack: StoredStack): Extract<Remedy, { Kind: 'roll-back-stack' }> {
  const { RollbackTo: Revision } = latestRecord(stack);
  return { Kind: 'roll-back-stack', Stack: stack.Spec.Name, ...(Revision !== undefined && { Revision }) };
}

function describeLeftovers(stack: StoredStack): Explanation[] {
  const { Leftovers } = stack.Deployment;
  if (Leftovers === undefined) return [];
  return [
    advise`Only the changes of this release are undone. An earlier failed release has changed ${formatList(Leftovers)}. To undo that too, run "${rollbackOf(stack)}".`,
  ];
}

/** Corrects the note with which the deployment has reported an upgrade. */
function describeLostUpgrade({ name }: ServiceChange): string {
  return `${name} has since lost that upgraded data, and continues with a copy from before. Repeat the upgrade.`;
}

/** Explains why a release stays after an upgrade. The note about that upgrade already names the rollback with data. */
export function describeUpgraded(services: readonly string[]): string {
  return `The stack was not rolled back, because the older image of ${formatList(services)} cannot open the upgraded data. Deploy a fix.`;
}

/** Stops a failed release whose data rules out an automatic rollback, and names the manual ones. */
export function leaveInPlace(view: View, stack: StoredStack, failure: DeploymentFailure, reason: string): StoredStack {
  const [dataAdvice, nextStep] = adviseManualRollback(view, stack);
  return stopDeployment([reason, ...dataAdvice].reduce(withNote, stack), failure, nextStep);
}

/** Says why a release stays after the comparison of its volumes, and what to do next. */
export function describeChangedData(
  view: View,
  stack: StoredStack,
  volumes: readonly string[],
  verb: 'has changed' | 'may have changed',
): Explanation[] {
  const reason = `The stack was not rolled back, because the release ${verb} ${describeVolumes(volumes)}, and the older version may not be able to read that data.`;
  const [dataAdvice, nextStep] = adviseManualRollback(view, stack);
  return [reason, ...dataAdvice, nextStep];
}

/** Returns the names of the services whose data a rollback replaces. */
export function restoredServices({ Services, Compared = [] }: DataRollback): string[] {
  return Services.filter((name) => !Compared.some(({ Service }) => Service === name));
}

/**
 * Says which data an automatic rollback leaves as the failed release has left it. Only a person can decide to restore
 * that, because unchanged services may have written to it too.
 */
function describeRemainingData(
  stack: StoredStack,
  restore: DataRollback | undefined,
  mayHaveRun: boolean,
  offersRollback: boolean,
): Explanation[] {
  const { Remaining = [], Compared = [] } = restore ?? {};
  const restored = new Set([...Remaining.flatMap(volumesOfSnapshot), ...Compared.flatMap(({ Volumes }) => Volumes)]);
  const { Snapshots = [] } = latestRecord(stack);
  const left = Snapshots.flatMap(volumesOfSnapshot).filter((volume) => !restored.has(volume));
  const command = mayHaveRun && left.length > 0 ? describeDataRollback(stack) : undefined;
  if (command !== undefined)
    return [
      `The rollback does not undo what the release has changed in ${describeVolumes(left)}, such as a migration.`,
      ...(offersRollback ? [command] : []),
    ];
  if (restore === undefined || restore.OnlyCompares || Remaining.length === 0) return [];
  return [
    `The rollback does not undo what ${formatList(restoredServices(restore))} changed in other services, such as a database.`,
  ];
}

/** Names the one command that returns all volumes with snapshots to the start of the release, if that is possible. */
export function describeDataRollback(stack: StoredStack): Explanation | undefined {
  const { Snapshots = [] } = latestRecord(stack);
  const taken = Snapshots.filter((snapshot) => snapshot.State === 'taken');
  if (taken.length === 0 || taken.length < Snapshots.length) return undefined;
  const volumes = describeVolumes(taken.flatMap(volumesOfSnapshot));
  const rollback: Remedy = { ...rollbackOf(stack), WithData: true };
  return advise`If the release has damaged data, run "${rollback}". That discards all writes to ${volumes} since the release started.`;
}

/**
 * Returns the advice for a failed release that has a revision to roll back to, but is not rolled back automatically. The
 * next step comes last, and discards no data.
 */
export function adviseManualRollback(
  view: View,
  stack: StoredStack,
): [aboutData: Explanation[], nextStep: Explanation] {
  const { RollbackTo } = latestRecord(stack);
  const upgraded = RollbackTo === undefined ? [] : upgradedSince(view, stack, RollbackTo);
  const nextStep =
    upgraded.length > 0
      ? `Deploy a fix, because the older image of ${formatList(upgraded)} cannot open the upgraded data.`
      : advise`Deploy a fix, or roll back only the code with "${rollbackOf(stack)}".`;
  const withData = describeDataRollback(stack);
  return [withData === undefined ? [] : [withData], nextStep];
}

/** Warns, in the plan, of the services that would not be rolled back automatically if the release failed. */
export function noRollbackWarnings(
  changes: readonly ServiceChange[],
  fallback: RevisionContent,
  preReleaseSnapshots: readonly PreReleaseSnapshot[] = [],
): Warning[] {
  const older = new Map(fallback.Services.map((service) => [service.Spec.Name, service]));
  return changes.flatMap(({ name, desired, startsTasks }) => {
    if (desired === undefined || !startsTasks || !mayConvertData(desired, older.get(name))) return [];
    const hasNoTasks = desired.Spec.Mode?.Global === undefined && desiredReplicas(desired.Spec) === 0;
    if (hasNoTasks || preReleaseSnapshots.some(({ Service }) => Service === name)) return [];
    const message = `${name}: if the new image changes its volumes and then fails, the release is not rolled back automatically, because the old image may not be able to read the data`;
    return warning('no-rollback', name, message);
  });
}

/**
 * Returns the restore that an automatic rollback may do, if any. It covers only the data of services whose new tasks
 * never became ready, and therefore accepted no writes. The snapshot of any other service has already left the state
 * `taken`. One that no task has modified needs no restore.
 *
 * A new version can move an upload and update the database row that names it, and then crash. Restoring only its own
 * volume would leave that row without its file. If another service has data, the rollback therefore only compares
 * those volumes.
 */
function automaticDataRollback(view: View, { Spec, Deployment }: StoredStack): DataRollback | undefined {
  const { Checkpoints = [] } = Deployment;
  const modified = Checkpoints.flatMap(({ Snapshot, ...rest }) =>
    rest.IsModified && Snapshot.State === 'taken' ? { ...rest, Snapshot } : [],
  );
  const alone = modified.filter((preRelease) => mayRestoreAlone(view, Spec.Name, preRelease));
  // A leader of version 0.7 knows no other comparison than that with the snapshots to restore.
  const usable = hasFeatureLevel(view, LEVEL_0_8) ? alone : modified;
  if (usable.length === 0) return undefined;
  return {
    Phase: 'requested',
    ...(usable.length > alone.length && { OnlyCompares: true }),
    Services: usable.map(({ Service }) => Service),
    Remaining: usable.map(({ Snapshot }) => Snapshot),
  };
}

/** Adds the comparisons that must come first. A service stops for its comparison, unless old replicas still serve. */
function withComparisons(
  view: View,
  stack: StoredStack,
  restore: DataRollback | undefined,
  comparisons: ReadonlyMap<ServiceChange, readonly VolumeComparison[] | undefined>,
): DataRollback | undefined {
  if (comparisons.size === 0) return restore;
  const stopping = [...comparisons.keys()].filter(({ live }) => live !== undefined && !hasOldTask(view, live));
  return {
    Phase: 'checking',
    EarlierNotes: latestRecord(stack).Notes?.length ?? 0,
    Compared: [...comparisons.values()].flatMap((planned) => planned ?? []),
    Services: [...(restore?.Services ?? []), ...stopping.map(({ name }) => name)],
    Remaining: restore?.Remaining ?? [],
  };
}

/**
 * Stops a deployment or its rollback, and leaves the services as they are.
 *
 * @param note Tells the user why the stack is not rolled back.
 */
export function stopDeployment(stack: StoredStack, failure: DeploymentFailure, note: Explanation): StoredStack {
  if (latestRecord(stack).State !== 'rolling-back')
    return withResult(withNote(withLatestRecord(stack, { Failure: failure }), note), 'failed');
  return withResult(withNote(stack, `The rollback failed: ${describeFailure(failure)}.`), 'rollback-failed');
}

/**
 * Decides a user's request to cancel a deployment, which is then rolled back as if it had failed. A canceled rollback
 * stops where it is.
 *
 * @throws {RucheError} `stack-conflict` if the result of the deployment is already decided.
 */
export function cancelDeployment(view: View, stack: StoredStack, user: string | undefined, now: Instant): Transaction {
  const { Phase, Data, VolumeSteps } = stack.Deployment;
  if (Phase !== 'rollout') {
    const state = Phase === 'ended' ? 'has already ended' : 'is only cleaning up';
    const subject = stack.Operation
      ? `the ${stack.Operation.Kind}`
      : `revision ${latestRecord(stack).Number} of stack ${stack.Spec.Name}`;
    const reason = `${subject} ${state}, so it cannot be canceled`;
    throw controlError('stack-conflict', { reason });
  }
  const [step] = VolumeSteps?.IsRunning ? VolumeSteps.Remaining : [];
  const OperationID = VolumeSteps?.Started.at(-1);
  const cancellationOf = (id = '') => {
    const operation = findOperation(view, id);
    return operation && cancellationOfOperation(operation);
  };
  if (step !== undefined && OperationID !== undefined) {
    const cancellation = cancellationOf(OperationID);
    const advice = cancellation ? advise`to end it and the steps after it, run: ${cancellation}` : 'wait for it';
    throw controlError('stack-conflict', { reason: advise`a ${step.Kind} of data is running; ${advice}` });
  }
  if (Data?.Phase === 'restoring') {
    const reason = advise`stack ${stack.Spec.Name} is restoring its data; wait for that${orRun(cancellationOf(Data.OperationID))}`;
    throw controlError('stack-conflict', { reason });
  }
  const Message = user === undefined ? 'it was canceled' : `it was canceled by ${user}`;
  return putDeployment(failDeployment(view, stack, { Message }, now));
}

export function describeJobs(names: readonly string[]): string {
  return `A rollback does not run jobs, so it does not undo the work of ${formatList(names)}. A deployment of the older version runs them.`;
}

export function withNote(stack: StoredStack, note: Explanation): StoredStack {
  const { Notes = [], Remedies = [] } = latestRecord(stack);
  if (Notes.includes(String(note))) return stack;
  // If the revision has too many notes, the new one replaces the last, because it explains the result.
  return withLatestRecord(stack, {
    Notes: [...Notes.slice(0, MAX_NOTES - 1), String(note)],
    ...remediesOf(joinAdvice([...Remedies, note], '')),
  });
}

export function withResult(stack: StoredStack, Result: DeploymentState): StoredStack {
  return withDeployment(stack, { Phase: 'cleanup', Result });
}

function describeFailure({ Service, Message }: DeploymentFailure): string {
  return Service === undefined ? Message : `${Service}: ${Message}`;
}
