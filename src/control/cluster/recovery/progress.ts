/** What a recovery does next for each volume. The loop acts on it, and the status shows it, so it is not stored. */

import { formatList, type Instant, RucheError } from '../../../base/index.ts';
import {
  advise,
  type BackupSnapshot,
  COMMAND,
  type Explanation,
  errorReasonOf,
  isHostPath,
  isJob,
  joinAdvice,
  type LostVolume,
  type Node,
  nameOf,
  type Recovery,
  type Remedy,
  type Service,
  type Task,
  type VolumeOperation,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { arrivalObstacle, type OperationPlan, operationCreation, planRestore } from '../../data/operations/index.ts';
import { fitsOnNode } from '../../placement/scheduler/index.ts';
import { crashesAmong, isSettled, isUp, type ReplicaState, replicasOf } from '../../replicas/state/index.ts';
import { isLive, newestOf, slotKeyOf } from '../../replicas/tasks/index.ts';
import { findHold } from '../../volumes/holds/index.ts';
import {
  activeRestores,
  findClaim,
  findOperation,
  findVolumeRecord,
  isInRecovery,
  isLeftBehind,
  isOfGlobalService,
  recordsOfSlot,
  satisfiesConstraints,
  servicesOfRecord,
  slotOfClaim,
} from '../../volumes/records/index.ts';

/** A change of leader or a node with a full disk fails a restore that can succeed at the next attempt. */
export const MAX_ATTEMPTS = 3;

export type VolumeProgress =
  | { readonly state: 'restoring'; readonly restore: VolumeOperation }
  | { readonly state: 'ready'; readonly plan: OperationPlan }
  /** It waits for another restore. */
  | { readonly state: 'queued' }
  | { readonly state: 'blocked'; readonly reason: Explanation };

export type MissingVolume = VolumeProgress & { readonly volume: LostVolume };

const blocked = (reason: Explanation): VolumeProgress => ({ state: 'blocked', reason });

/** Returns the volumes that are neither back nor given up. It makes no difference whether the recovery or a user has restored one. */
export function missingVolumes(view: View, recovery: Recovery): MissingVolume[] {
  const active = activeRestores(view);
  const missing = recovery.Volumes.flatMap((volume) => {
    const record = view.get('volumeRecord', volume.RecordID);
    if (record === undefined) return [];
    const restore = active.find((candidate) => isRestoreOf(candidate, record));
    const isNeeded = record.Claims.length > 0 || (volume.Snapshot?.Kind === 'files' && !isLeftBehind(record));
    // The record moves before a dump is loaded, and it returns if that fails.
    const isLost = record.NodeID === volume.FormerNodeID && isNeeded && !isSurplusCopy(view, record);
    const isMissing = restore !== undefined || isLost;
    return isMissing ? [{ volume, record, restore }] : [];
  });
  // The copy of a global service returns to the machine with its hostname, before another copy can take that.
  const hasNamesake = ({ record }: (typeof missing)[number]) =>
    isOfGlobalService(record) && view.byName('node', record.Hostname).length > 0;
  missing.sort((a, b) => Number(hasNamesake(b)) - Number(hasNamesake(a)));
  // A dump stops its whole stack, so the restores run one at a time.
  let isBusy = missing.some(({ restore }) => restore !== undefined);
  return missing.map(({ volume, record, restore }): MissingVolume => {
    if (restore !== undefined) return { volume, state: 'restoring', restore };
    if (isBusy && volume.Snapshot !== undefined) return { volume, state: 'queued' };
    const progress = nextAttempt(view, recovery, volume, record);
    isBusy ||= progress.state === 'ready';
    return { volume, ...progress };
  });
}

/**
 * Reports whether every node that can run a global service has got another copy of a volume, as in a cluster with fewer nodes
 * than before. That data stays in its backup.
 */
function isSurplusCopy(view: View, record: VolumeRecord): boolean {
  if (!isOfGlobalService(record)) return false;
  const users = servicesOfRecord(view, record);
  const nodes = [...view.list('node')].filter(
    ({ ID: NodeID }) =>
      NodeID !== record.NodeID && users.every(({ Spec }) => satisfiesConstraints(view, Spec, { NodeID })),
  );
  const hasRestoredCopy = ({ ID }: Node) => {
    const other = findVolumeRecord(view, ID, record.Name);
    return other !== undefined && isInRecovery(view, other);
  };
  return nodes.length > 0 && nodes.every(hasRestoredCopy);
}

function isRestoreOf({ Spec: { Volumes, HeldSlots } }: VolumeOperation, record: VolumeRecord): boolean {
  const holdsUser = record.Claims.some((claim) => HeldSlots.includes(slotOfClaim(record, claim)));
  return Volumes.some(({ Volume, RecordID }) => RecordID === record.ID || (holdsUser && Volume.Name === record.Name));
}

function nextAttempt(view: View, recovery: Recovery, volume: LostVolume, record: VolumeRecord): VolumeProgress {
  const { Name, Snapshot, Attempt } = volume;
  if (Snapshot === undefined)
    return blocked(
      advise`it has no backup; to start without its data, run: ${{ Kind: 'accept-volume', Volume: Name }}`,
    );
  const failed = Attempt && findOperation(view, Attempt.RestoreID);
  if ((Attempt?.Count ?? 0) >= MAX_ATTEMPTS)
    return blocked(
      advise`${failed?.Status.Error ?? 'its restore has failed'}; to try again, take an ID from "${{ Kind: 'search-snapshots', Name }}", and run: ${{ Kind: 'restore-on-node', Volume: Name }}`,
    );

  if (Snapshot.Kind === 'dump' && (isOfGlobalService(record) || isHostPath(Name)))
    return blocked(
      advise`Ruche loads a dump only into a volume of a replicated service; save it with "${{ Kind: 'save-dump', Service: Snapshot.Service ?? '', SnapshotID: Snapshot.ID.slice(0, 8) }}", and load it yourself after: ${{ Kind: 'accept-volume', Volume: Name }}`,
    );
  const obstacle = Snapshot.Kind === 'dump' ? obstacleToDump(view, recovery, record, Snapshot) : undefined;
  if (obstacle !== undefined) return blocked(obstacle);
  const target = chooseTarget(view, recovery, record, failed);
  if ('reason' in target) return blocked(target.reason);
  try {
    const volumes = Snapshot.Kind === 'dump' ? [Name] : undefined;
    // A snapshot that was matched by its name does not name the record.
    const snapshots = [{ ...Snapshot, VolumeIDs: [record.ID] }];
    const plan = planRestore(view, { snapshots, node: target.node, name: undefined, volumes });
    // This throws if the restore cannot start now.
    operationCreation(view, '', plan, view.storeTime);
    return { state: 'ready', plan };
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    const isTemporary = error.code === 'volume-operation-too-many' || error.code === 'volume-operation-conflict';
    return isTemporary ? { state: 'queued' } : blocked(error.message);
  }
}

/** Returns the best node on which the users of a lost volume can run, or why there is none. */
function chooseTarget(
  view: View,
  recovery: Recovery,
  record: VolumeRecord,
  failed: VolumeOperation | undefined,
): { readonly node: Node } | { readonly reason: Explanation } {
  // The data of one replica must be on one node.
  const siblings = siblingsOf(view, recovery, record);
  const required = siblings.find(({ NodeID }) => NodeID !== record.NodeID && view.get('node', NodeID))?.NodeID;
  const nodes = rankNodes(view, recovery, record, failed).filter(({ ID }) => ID === (required ?? ID));
  let reason: string | undefined;
  for (const node of nodes) {
    const obstacle = obstacleOnNode(view, record, node);
    if (obstacle === undefined) return { node };
    reason ??= obstacle;
  }
  return {
    reason:
      reason ??
      advise`it needs an active node without another volume of that name; add one with: ${{ Kind: 'add-node' }}`,
  };
}

function obstacleOnNode(view: View, record: VolumeRecord, node: Node): string | undefined {
  const excluded = servicesOfRecord(view, record).find(
    ({ Spec }) => !satisfiesConstraints(view, Spec, { NodeID: node.ID }),
  );
  if (excluded !== undefined) {
    const constraints = formatList(excluded.Spec.TaskTemplate?.Placement?.Constraints ?? []);
    return `${nameOf('service', excluded)} needs a node with ${constraints}; label one with "${COMMAND.nodeUpdate} --label-add", or run "${COMMAND.dockerServiceUpdate} --constraint-rm"`;
  }
  const slots = record.Claims.map((claim) => slotOfClaim(record, claim));
  const obstacle = arrivalObstacle(view, node, slots);
  return (
    obstacle && `${obstacle}; add a node with "${COMMAND.nodeAdd}", or make room with "${COMMAND.dockerServiceUpdate}"`
  );
}

/** Returns the records of the replicas that write to a record. */
function siblingsOf(view: View, { Volumes }: Recovery, record: VolumeRecord): VolumeRecord[] {
  const slots = record.Claims.map((claim) => slotOfClaim(record, claim));
  if (!isOfGlobalService(record)) return slots.flatMap((slot) => recordsOfSlot(view, slot));
  // The slot of a global service is its node, so a restored record is in another slot.
  return Volumes.filter(({ FormerNodeID }) => FormerNodeID === record.NodeID)
    .flatMap(({ RecordID }) => view.get('volumeRecord', RecordID) ?? [])
    .filter((other) => slots.some((slot) => findClaim(other, slot)));
}

/** The task that loads a dump cannot start without its other volumes. */
function obstacleToDump(
  view: View,
  { Volumes }: Recovery,
  record: VolumeRecord,
  dump: BackupSnapshot,
): Explanation | undefined {
  const loader = record.Claims.find(({ ServiceID }) => ServiceID === dump.ServiceID) ?? record.Claims[0];
  const mounted = loader === undefined ? [] : recordsOfSlot(view, slotOfClaim(record, loader));
  const lost = mounted.filter(({ ID, NodeID }) => ID !== record.ID && NodeID === record.NodeID);
  if (lost.length === 0) return undefined;
  const names = formatList(lost.map(({ Name }) => Name));
  const isAmbiguous = Volumes.some(
    ({ RecordID, Snapshot }) => Snapshot?.ID === dump.ID && lost.some(({ ID }) => ID === RecordID),
  );
  const resets = [record, ...lost].map(({ Name }): Remedy => ({ Kind: 'accept-volume', Volume: Name }));
  return isAmbiguous
    ? advise`the dump of ${dump.Service} may belong in this volume or in ${names}; for those that it does not cover, supply the data with "${COMMAND.volumeImport} --node", or give it up with: ${joinAdvice(resets, ', or: ')}`
    : `its dump is loaded when the data in ${names} is back`;
}

/** Returns the nodes that can take a volume, best first. */
function rankNodes(
  view: View,
  { Volumes }: Recovery,
  record: VolumeRecord,
  failed: VolumeOperation | undefined,
): Node[] {
  // A service that only reads two volumes claims neither, but it needs them on one node.
  const neighbors = Volumes.filter(({ FormerNodeID }) => FormerNodeID === record.NodeID).map(
    ({ RecordID }) => view.get('volumeRecord', RecordID)?.NodeID,
  );
  const users = servicesOfRecord(view, record);
  const preferences: ReadonlyArray<(node: Node) => boolean> = [
    ({ ID: NodeID }) => users.every(({ Spec }) => satisfiesConstraints(view, Spec, { NodeID })),
    ({ ID }) => ID !== failed?.Spec.Target.NodeID,
    ({ ID }) => neighbors.includes(ID),
    (node) => nameOf('node', node) === record.Hostname,
  ];
  const arriving = activeRestores(view);
  const volumesOn = ({ ID }: Node) =>
    [...view.find('volumeRecord', 'node', ID)].length + arriving.filter(({ Spec }) => Spec.Target.NodeID === ID).length;
  return [...view.list('node')]
    .filter(({ Spec, Status }) => Status.State === 'ready' && (Spec.Availability ?? 'active') === 'active')
    .filter(({ ID }) => findVolumeRecord(view, ID, record.Name) === undefined)
    .sort((a, b) => {
      const deciding = preferences.find((prefers) => prefers(a) !== prefers(b));
      if (deciding === undefined) return volumesOn(a) - volumesOn(b);
      return deciding(a) ? -1 : 1;
    });
}

interface UnreadyService {
  readonly ID: string;
  readonly Name: string;
  /** The number of replicas that are not stable, and of those among them that are not ready or keep crashing. */
  readonly Unstable: number;
  readonly Down: number;
  /** The number of unstable replicas that no node can take, and the number that the service should have. */
  readonly Unplaced: number;
  readonly Desired: number;
  readonly Reason: string;
  readonly IsFetchingImage: boolean;
}

/** Returns the services with replicas that are not stable, except for jobs and for those that are held. It scans all tasks. */
export function unreadyServices(view: View, now: Instant): UnreadyService[] {
  return [...view.list('service')].flatMap((service) => {
    if (isJob(service.Spec)) return [];
    const { replicas, desired } = replicasOf(view, service, { since: 0, now, version: 'any' });
    const isHeld = ({ task }: ReplicaState) => task !== undefined && findHold(view, slotKeyOf(task)) !== undefined;
    const unready = replicas.filter((replica) => !isSettled(replica) && !isHeld(replica));
    const Unstable = desired - (replicas.length - unready.length);
    if (Unstable <= 0) return [];
    const counts = {
      Unstable,
      Down: Math.max(0, Unstable - unready.filter(isUp).length),
      Unplaced: unplacedReplicas(view, service, now).filter((replica) => !isHeld(replica)).length,
      Desired: desired,
    };
    const tasks = unready.flatMap(({ task }) => task ?? []);
    const fetching = tasks.find(({ Status }) => errorReasonOf(Status) === 'image-pending');
    // The history also has the errors of releases that were rolled back.
    const crashes = crashesAmong(view, service, [...view.tasksOfService(service.ID)], 0);
    const failed = [...tasks, ...crashes].filter(({ Status }) => Status.Err !== undefined);
    const isMonitored = unready.length > 0 && unready.every(isUp);
    const error = (fetching ?? newestOf(failed))?.Status.Err;
    const Reason = error ?? (isMonitored ? 'checking that its tasks keep running' : 'its tasks are not ready');
    return [
      { ID: service.ID, Name: nameOf('service', service), ...counts, Reason, IsFetchingImage: fetching !== undefined },
    ];
  });
}

/**
 * Returns the replicas of a service that have no working node, unless a node could take one. The errors of their tasks cannot tell,
 * because they are outdated right after a node has joined.
 */
export function unplacedReplicas(view: View, service: Service, now: Instant): ReplicaState[] {
  const { replicas } = replicasOf(view, service, { since: now, now, version: 'any' });
  const waiting = replicas.filter(
    (replica) => replica.state === 'waiting' && (replica.reason === 'unassigned' || replica.reason === 'node-down'),
  );
  const task = waiting[0]?.task;
  if (task === undefined) return [];
  // The tasks that are stopping, or that are on a lost node, are about to release their places.
  const remains = (other: Task) => isLive(other) && view.get('node', other.NodeID ?? '')?.Status.State === 'ready';
  return [...view.list('node')].some((node) => fitsOnNode(view, node, task, remains)) ? [] : waiting;
}
