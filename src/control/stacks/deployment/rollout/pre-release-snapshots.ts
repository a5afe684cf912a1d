/**
 * Decides whether the data of a failed release may be restored without confirmation. That is so only while no task can
 * have served a write since the pre-release snapshot. Any doubt makes the snapshot permanently unusable for an
 * automatic rollback. See docs/design/snapshots.md.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */

import type { Instant } from '../../../../base/index.ts';
import {
  describeVolumes,
  desiredReplicas,
  endedOnItsOwn,
  hasSnapshots,
  isJob,
  isOfRelease,
  isTerminal,
  MAX_OPERATION_VOLUMES,
  type NodeId,
  type PreReleaseSnapshot,
  type ReleaseSnapshot,
  runningSince,
  type Service,
  type ServiceSpec,
  type StoredStack,
  type Task,
  updatePolicy,
  type VolumeRecord,
  volumeLock,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isAssigned } from '../../../replicas/tasks/index.ts';
import { findLockHolder } from '../../../volumes/records/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { stackOfSpec } from '../revisions/lookup.ts';
import { mayHaveStarted, recordsWrittenBy } from '../revisions/stack-volumes.ts';
import { writtenVolumes } from '../revisions/volume-handover.ts';
import { withDeployment } from './progress.ts';

const SHARED = 'another service or job writes to its volumes';

export function snapshotRequest(NodeID: NodeId, records: readonly VolumeRecord[]): ReleaseSnapshot {
  const Volumes = records.map(({ Name, ID, Generation }) => ({ Name, RecordID: ID, Generation }));
  return { State: 'requested', NodeID, Volumes };
}

export function unusable({ NodeID, Volumes }: ReleaseSnapshot, Reason: string): ReleaseSnapshot {
  return { State: 'unusable', NodeID, Volumes, Reason };
}

/** Returns why the volumes may not have the data for which a snapshot was requested. */
export function findDisturbance(view: View, { NodeID, Volumes }: ReleaseSnapshot): string | undefined {
  if ((view.get('node', NodeID)?.Status.State ?? 'down') === 'down') return 'the node with the data is down';
  const locks = Volumes.map(({ Name }) => volumeLock(NodeID, Name));
  const isReplaced = Volumes.some((one) => view.get('volumeRecord', one.RecordID)?.Generation !== one.Generation);
  return isReplaced || findLockHolder(view, locks) !== undefined ? 'a volume operation changes the data' : undefined;
}

/**
 * Returns the pre-release snapshots of a release, and a line for its plan about each updated service with snapshots.
 *
 * @param snapshots The result of `planSnapshots`.
 */
export function planPreReleaseSnapshots(
  view: View,
  changes: readonly ServiceChange[],
  snapshots: readonly ReleaseSnapshot[],
  databases: ReadonlySet<string> | undefined,
) {
  const preReleaseSnapshots: PreReleaseSnapshot[] = [];
  const notes: string[] = [];
  for (const { name, action, startsTasks, live, desired } of changes) {
    if (action !== 'update' || !startsTasks || live === undefined || desired === undefined) continue;
    if (!hasSnapshots(desired.Spec) || isJob(desired.Spec)) continue;
    const Snapshot = findOwnSnapshot(view, live, snapshots);
    const others = changes.flatMap((other) => (other.name === name ? [] : (other.desired?.Spec ?? [])));
    const obstacle = Snapshot && findObstacle(view, live, desired.Spec, others, Snapshot);
    if (Snapshot === undefined || obstacle !== undefined) {
      const reason = obstacle ?? 'this release cannot take a snapshot of the last good data';
      notes.push(`If ${name} fails, its data is not rolled back automatically, because ${reason}.`);
      continue;
    }
    const { SpecVersion } = live.Internal;
    const EarlierTasks = Array.from(view.tasksOfService(live.ID), ({ ID }) => ID);
    const preRelease: PreReleaseSnapshot = {
      Service: name,
      ServiceID: live.ID,
      SpecVersion,
      EarlierTasks,
      Snapshot,
      Watched: [],
      ...(databases?.has(name) && { IsDatabase: true }),
    };
    preReleaseSnapshots.push(preRelease);
    notes.push(describeAutomaticRollback(view, live, preRelease));
  }
  return { preReleaseSnapshots, notes };
}

function describeAutomaticRollback(view: View, { Spec }: Service, preRelease: PreReleaseSnapshot): string {
  const volumes = describeVolumes(volumesOfSnapshot(preRelease.Snapshot));
  const rollback = `If ${Spec.Name} fails, it is rolled back automatically, unless it has changed ${volumes}.`;
  const returnsData = mayRestoreAlone(view, stackOfSpec(Spec) ?? '', preRelease);
  return returnsData ? `${rollback} If it has never been ready, that data returns too.` : rollback;
}

/** Reports whether no other data of the stack can refer to what a release has written since a snapshot. */
export function mayRestoreAlone(view: View, stack: string, { Snapshot, IsDatabase }: PreReleaseSnapshot): boolean {
  if (IsDatabase) return true;
  const covered = new Set(Snapshot.Volumes.map(({ RecordID }) => RecordID));
  return recordsWrittenBy(view, stack).every(({ ID, State }) => State === 'new' || covered.has(ID));
}

/**
 * Returns the snapshot that covers exactly a service's own volumes. An automatic rollback restores only those, because
 * the rest of its group may have served writes.
 */
function findOwnSnapshot(
  view: View,
  { ID }: Service,
  snapshots: readonly ReleaseSnapshot[],
): ReleaseSnapshot | undefined {
  const recordIds = Array.from(view.find('volumeRecord', 'service', ID), (record) => record.ID);
  return snapshots
    .map((snapshot) => ({
      ...snapshot,
      Volumes: snapshot.Volumes.filter(({ RecordID }) => recordIds.includes(RecordID)),
    }))
    .find(({ State, Volumes }) => State === 'requested' && Volumes.length > 0);
}

function findObstacle(
  view: View,
  live: Service,
  spec: ServiceSpec,
  others: readonly ServiceSpec[],
  snapshot: ReleaseSnapshot,
): string | undefined {
  const { order, failureAction } = updatePolicy(spec);
  const written = writtenVolumes(live.Spec);
  if (desiredReplicas(live.Spec) !== 1 || desiredReplicas(spec) !== 1) return 'it does not have exactly one replica';
  if (isReachableBeforeReady(view, spec)) return 'clients can reach it on its host before it is ready';
  if (order !== 'stop-first' || spec.Labels?.['ruche.update.canary'] !== undefined)
    return 'its new task starts before the old one stops';
  if (failureAction === 'rollback') return 'its failure_action restarts the old version immediately';
  if (isShared(view, live, snapshot) || others.some((other) => !writtenVolumes(other).isDisjointFrom(written)))
    return SHARED;
  if (written.size !== snapshot.Volumes.length) return 'some of its data has no snapshots';
  if (written.size > MAX_OPERATION_VOLUMES) return `it has more than ${MAX_OPERATION_VOLUMES} volumes`;
  if (written.symmetricDifference(writtenVolumes(spec)).size > 0) return 'the release changes its volumes';
  const isRunning = [...view.tasksOfService(live.ID)].some(
    ({ NodeID, Status }) => NodeID === snapshot.NodeID && Status.State === 'running',
  );
  return isRunning ? undefined : 'it is not running now';
}

function isReachableBeforeReady(view: View, { EndpointSpec, TaskTemplate }: ServiceSpec): boolean {
  if (EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host')) return true;
  return (TaskTemplate?.Networks ?? []).some(({ Target = '' }) => view.get('network', Target)?.Spec.Name === 'host');
}

/**
 * Reports whether another service can write to the volumes of a snapshot. It checks the specs as well as the claims,
 * because a job or a task of `ruche run` need not have a claim.
 */
function isShared(view: View, service: Service, { Volumes }: ReleaseSnapshot): boolean {
  const claims = Volumes.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID)?.Claims ?? []);
  if (claims.some(({ ServiceID }) => ServiceID !== service.ID)) return true;
  const names = writtenVolumes(service.Spec).union(new Set(Volumes.map(({ Name }) => Name)));
  const neighbors = [...view.find('service', 'stack', stackOfSpec(service.Spec) ?? '')];
  return neighbors.some(({ ID, Spec }) => ID !== service.ID && !writtenVolumes(Spec).isDisjointFrom(names));
}

const isActive = (task: Task) => isAssigned(task) && !isTerminal(task.Status.State);

/**
 * Returns the tasks that can write to the volumes of a snapshot. An earlier task on another node cannot. A failover
 * leaves such a task behind, and it keeps its last state for as long as that node is down.
 */
function activeTasks(view: View, preRelease: PreReleaseSnapshot): Task[] {
  const isRelevant = (task: Task) => task.NodeID === preRelease.Snapshot.NodeID || isOfRelease(task, preRelease);
  return [...view.tasksOfService(preRelease.ServiceID)].filter((task) => isActive(task) && isRelevant(task));
}

/** Reports whether the old task has stopped, and the new one waits for the snapshot. */
export function isPreReleaseSnapshotDue(view: View, preRelease: PreReleaseSnapshot): boolean {
  if (preRelease.Snapshot.State !== 'requested' || findViolation(view, preRelease) !== undefined) return false;
  const active = activeTasks(view, preRelease);
  return active.length > 0 && active.every((task) => isOfRelease(task, preRelease));
}

/**
 * Updates each pre-release snapshot with what the service's tasks show, such as that a new one has become ready. This
 * is stored, because the tasks may be deleted before the release fails.
 */
export function observePreReleaseSnapshots(view: View, stack: StoredStack): StoredStack {
  const { Checkpoints } = stack.Deployment;
  if (Checkpoints === undefined) return stack;
  return withDeployment(stack, { Checkpoints: Checkpoints.map((preRelease) => observe(view, preRelease)) });
}

function observe(view: View, preRelease: PreReleaseSnapshot): PreReleaseSnapshot {
  if (preRelease.Snapshot.State === 'unusable') return preRelease;
  const violation = findViolation(view, preRelease);
  if (violation !== undefined) return withoutRestore(preRelease, violation);
  const tasks = [...view.tasksOfService(preRelease.ServiceID)];
  const isModified = tasks.some((task) => isOfRelease(task, preRelease) && mayHaveStarted(task));
  const Watched = activeTasks(view, preRelease).map(({ ID }) => ID);
  return { ...preRelease, Watched: Watched.sort(), ...(isModified && { IsModified: true }) };
}

function withoutRestore(preRelease: PreReleaseSnapshot, reason: string): PreReleaseSnapshot {
  const { Snapshot } = preRelease;
  const taken = Snapshot.State === 'taken' && { TakenIDs: Snapshot.IDs };
  return { ...preRelease, ...taken, Snapshot: unusable(Snapshot, reason) };
}

function findViolation(view: View, preRelease: PreReleaseSnapshot): string | undefined {
  const { ServiceID, Snapshot, Watched } = preRelease;
  const service = view.get('service', ServiceID);
  if (service === undefined) return 'it was removed';
  if (isShared(view, service, Snapshot)) return SHARED;
  const tasks = [...view.tasksOfService(ServiceID)];
  const released = tasks.filter((task) => isOfRelease(task, preRelease));
  // A task enters the state `running` when it is first ready, and it gets no traffic before.
  if (released.some((task) => runningSince(task) !== undefined))
    return 'its new version has been ready, and may have served writes';
  if (Snapshot.State === 'requested') {
    const hasStarted = released.some(
      (task) => (isActive(task) && task.DesiredState === 'running') || mayHaveStarted(task),
    );
    return hasStarted ? 'its new version started before the snapshot' : findDisturbance(view, Snapshot);
  }
  if (activeTasks(view, preRelease).some((task) => !isOfRelease(task, preRelease)))
    return 'its old version has run again';
  const isUnaccounted = Watched.some((id) => (view.get('task', id)?.Status.State ?? 'orphaned') === 'orphaned');
  return isUnaccounted ? 'it is unknown whether one of its tasks has been ready' : findDisturbance(view, Snapshot);
}

/**
 * Marks a pre-release snapshot as unusable if a new task has kept running, and is unready only because it does not
 * listen on a port as the previous release did. Call it when the release fails.
 *
 * The user has not defined that check, so failing it does not prove that the task has done no work. It may have become a
 * worker that has been processing a queue until the deadline. Only a task that has exited before it listened, or that
 * was started a moment ago, is known to have served no request.
 */
export function withoutSnapshotsOfWorkers(view: View, stack: StoredStack, now: Instant): StoredStack {
  const { Checkpoints } = stack.Deployment;
  if (Checkpoints === undefined) return stack;
  const review = (preRelease: PreReleaseSnapshot): PreReleaseSnapshot => {
    const service = view.get('service', preRelease.ServiceID);
    if (service === undefined || preRelease.Snapshot.State === 'unusable') return preRelease;
    const mayHaveWorked = (task: Task) => {
      if (!isOfRelease(task, preRelease) || task.Status.Probes?.Release === undefined || endedOnItsOwn(task))
        return false;
      return isTerminal(task.Status.State) || now - task.Internal.AppliedAt >= updatePolicy(service.Spec).monitorMs;
    };
    if (![...view.tasksOfService(service.ID)].some(mayHaveWorked)) return preRelease;
    const reason = 'its new version has kept running, and may have done work without listening on a port';
    return withoutRestore(preRelease, reason);
  };
  return withDeployment(stack, { Checkpoints: Checkpoints.map(review) });
}

/** Explains, for each of the given services, why its pre-release snapshot can no longer be restored automatically. */
export function describeUnusable(
  { Deployment: { Checkpoints = [] } }: StoredStack,
  names: readonly string[],
): string[] {
  return Checkpoints.flatMap(({ Service: name, Snapshot }) =>
    names.includes(name) && Snapshot.State === 'unusable'
      ? `The data of ${name} was not rolled back: ${Snapshot.Reason}.`
      : [],
  );
}
