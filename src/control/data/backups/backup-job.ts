import type { Instant } from '../../../base/index.ts';
import {
  backupRecordId,
  CLUSTER_BACKUP,
  CLUSTER_RESTORE_ID,
  isHostPath,
  isImplausiblySmall,
  type LastDump,
  type SavedSnapshot,
  type Service,
  STACK_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Changed, Commit, Transaction, View } from '../../../store/index.ts';
import { nodesAffectedBy } from '../../placement/groups/index.ts';
import { needsPrimary } from '../../replicas/tasks/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { activeOperations, changedOperation, isInRecovery } from '../../volumes/records/index.ts';
import { backupGroupOf } from './backup-group.ts';
import { findArchivedMounts } from './backup-plan.ts';
import { storedError } from './errors.ts';
import { type BackupState, backupStateOf, backupSubjects, findRepository } from './state.ts';
import { recordUpdate } from './writes.ts';

const HOUR_MS = 3_600_000;
/** The deadline of one backup, including the time that it waits for other backups. */
const BACKUP_TIMEOUT_MS = 12 * HOUR_MS;
/** Limits on the snapshots and volume names that a backup record lists. They do not limit what is saved. */
const MAX_RECORDED_SNAPSHOTS = 200;
const MAX_RECORDED_VOLUMES = 16;
/** Smaller snapshots get no warning when they shrink, because their size can halve by chance. */
const MIN_COMPARED_BYTES = 1_024;
/** Limits the volume records that are updated after a backup, so that the changes fit into one transaction. */
const MAX_UPDATED_VOLUMES = 100;

/** What one attempt has saved, and what it could not save. */
export interface BackupResult {
  /** When the attempt started, in store time. */
  readonly startedAt: Instant;
  readonly snapshots: readonly SavedSnapshot[];
  readonly errors: readonly string[];
  /** The dumps of the subject and of its peers, by the IDs of their replicas' volume records. */
  readonly dumps?: ReadonlyMap<string, LastDump>;
  /** The same for the other services in the subject's `backupGroupOf`. */
  readonly peers?: ReadonlyArray<Pick<BackupResult, 'snapshots' | 'errors'> & { readonly subject: string }>;
}

/** The I/O of backups. It reads the repository's settings and the plan when it starts, and it limits its own concurrency. */
export interface BackupIo {
  backUp(subject: string, copiesFiles: boolean, signal: AbortSignal): Promise<BackupResult>;
}

type BackupInput =
  | { readonly kind: 'forget' }
  | {
      readonly kind: 'back-up';
      readonly subject: string;
      /** A change of the input aborts the running attempt. These two fields make a request, a cancellation or new settings do so. */
      readonly requestId: string;
      readonly repositoryVersion: number;
      readonly copiesFiles: boolean;
    };

/**
 * Runs the scheduled and the requested backups, and deletes the records of removed services. A key is a service ID or
 * `CLUSTER_BACKUP`.
 *
 * An attempt for a service saves its whole `backupGroupOf`, and updates the record of each member. Any member can have a
 * request, but only the first one runs the schedule, so that the group is saved once.
 */
export function backupJob(io: BackupIo): LeaderJob<BackupInput, BackupResult | undefined> {
  return {
    name: 'backups',
    timeoutMs: BACKUP_TIMEOUT_MS,
    // `dueAt` computes the retries of a failed backup from its record, so that their delays survive a change of leader.
    backoff: { initialMs: 1_000, maxMs: 60_000 },
    concurrency: Number.POSITIVE_INFINITY,
    keys: backupSubjects,
    changedKeys: changedSubjects,
    input(view, subject) {
      const state = backupStateOf(view, subject);
      if (state === undefined) return view.get('backupRecord', backupRecordId(subject)) && { kind: 'forget' };
      const repository = findRepository(view);
      const request = state.record?.Request;
      if (repository === undefined || (state.schedule === undefined && request === undefined)) return undefined;
      const members = state.service === undefined ? [] : backupGroupOf(view, state.service);
      if (members.some((member) => awaitsRestore(view, member))) return undefined;
      if (!state.pendingRequest && (members[0]?.ID ?? subject) !== subject) return undefined;
      if (subject === CLUSTER_BACKUP && awaitsData(view, state)) return undefined;
      // A restored state is incomplete until the new nodes have the labels of the lost ones.
      if (view.get('clusterRestore', CLUSTER_RESTORE_ID)?.IsStarted === false) return undefined;
      // A scheduled backup waits until a recovery has restored the data. A requested one runs, and fails with the reason.
      if (!state.pendingRequest && members.some((member) => awaitsRecovery(view, member))) return undefined;
      // Recording the result resets `copiesFiles`, and so changes the input. That is harmless, because the attempt is over.
      const copiesFiles = state.pendingRequest?.CopiesFiles ?? false;
      const repositoryVersion = repository.Version.Index;
      return { kind: 'back-up', subject, requestId: request?.ID ?? '', repositoryVersion, copiesFiles };
    },
    dueAt(view, subject) {
      const state = backupStateOf(view, subject);
      if (state === undefined || state.pendingRequest !== undefined) return 0;
      // A member's own failure needs a retry too.
      const times = subjectsSavedWith(view, subject).flatMap((each) => backupStateOf(view, each)?.dueAt ?? []);
      return times.length === 0 ? undefined : Math.min(...times);
    },
    perform: async (input, signal) =>
      input.kind === 'forget' ? undefined : await io.backUp(input.subject, input.copiesFiles, signal),
    record: (view, subject, outcome, { now }) => recordAttempt(view, subject, outcome, now),
  };
}

/** Reports whether a request for the cluster state is also pending for a service. The state then records those backups. */
function awaitsData(view: View, { pendingRequest }: BackupState): boolean {
  if (pendingRequest === undefined) return false;
  return [...view.list('backupRecord')].some(
    ({ Spec: { Subject } }) =>
      Subject !== CLUSTER_BACKUP && backupStateOf(view, Subject)?.pendingRequest?.ID === pendingRequest.ID,
  );
}

/** Returns a subject, and the other services that its backup saves. */
function subjectsSavedWith(view: View, subject: string): string[] {
  const service = view.get('service', subject);
  return service === undefined ? [subject] : backupGroupOf(view, service).map(({ ID }) => ID);
}

function* changedSubjects({ changes }: Commit, view: View): Generator<string> {
  if (findRepository(view) !== undefined) {
    if (changes.some(affectsStateBackup)) yield CLUSTER_BACKUP;
    yield* regroupedServices(view, changes);
  }
  for (const changed of changes) {
    const { before, after } = changedOperation(changed) ?? {};
    const isNewPhase = before?.Status.Phase !== after?.Status.Phase;
    if (['backupRepository', 'clusterRestore', 'recovery'].includes(changed.table) || isNewPhase)
      yield* backupSubjects(view);
    else if (changed.table === 'backupRecord' && changed.after !== undefined)
      yield* subjectsSavedWith(view, changed.after.Spec.Subject);
    else if (changed.table === 'service' && changed.before?.Spec !== changed.after?.Spec) yield changed.id;
    else if (
      changed.table === 'stack' &&
      changed.after &&
      changed.before?.Deployment.Phase !== changed.after.Deployment.Phase
    )
      for (const { ID } of view.find('service', 'stack', changed.after.Spec.Name)) yield ID;
  }
}

/** Returns the services for which `backupGroupOf` may have a new result. */
function* regroupedServices(view: View, changes: readonly Changed[]): Generator<string> {
  const relevant = changes.filter(({ table }) => table === 'service' || table === 'volumeRecord');
  for (const nodeId of new Set(relevant.flatMap((changed) => nodesAffectedBy(view, changed))))
    for (const { Claims } of view.find('volumeRecord', 'node', nodeId)) yield* Claims.map(({ ServiceID }) => ServiceID);
  // A service that has lost a claim, or that has got a volume on another node, has left its group.
  for (const { table, before, after } of relevant) {
    if (table !== 'volumeRecord') continue;
    for (const { ServiceID } of [...(before?.Claims ?? []), ...(after?.Claims ?? [])]) yield ServiceID;
  }
}

function affectsStateBackup({ table, before, after }: Changed): boolean {
  if (table === 'stack') return after?.Deployment.Phase === 'ended';
  if (table === 'service' || table === 'volumeRecord') return before?.Version.Index !== after?.Version.Index;
  return table === 'certificate' || table === 'cluster' || table === 'backupRecord';
}

function recordAttempt(
  view: View,
  subject: string,
  outcome: JobOutcome<BackupResult | undefined>,
  now: Instant,
): Transaction | undefined {
  const state = backupStateOf(view, subject);
  if (state === undefined)
    return { preconditions: [], changes: [{ kind: 'remove', table: 'backupRecord', id: backupRecordId(subject) }] };
  const Location = findRepository(view)?.Spec.Location;
  const result = outcome.kind === 'failed' ? failureOf(view, subject, outcome.error, now) : outcome.result;
  if (Location === undefined || result === undefined) return undefined;

  const attempt = {
    Location,
    startedAt: result.startedAt,
    now,
    acceptsSize: state.pendingRequest?.AcceptsSize === true,
  };
  const own = updateOfRecord(view, state, result, { ...attempt, requestId: state.record?.Request?.ID });
  const others = (result.peers ?? []).flatMap((peer) => {
    const peerState = backupStateOf(view, peer.subject);
    // A request for a peer may be newer than the snapshot, so it stays pending.
    const requestId = peerState?.record?.Attempt?.RequestID;
    return peerState === undefined
      ? []
      : updateOfRecord(view, peerState, peer, { ...attempt, requestId, acceptsSize: false });
  });
  const updates = [own, ...others];
  const covering = updates.flatMap((each) => each.covering);
  const volumes = lastBackupUpdates(view, Location, covering, result.dumps ?? new Map());
  return allOf([...updates.map(({ update }) => update), ...volumes]);
}

/** Returns the result of an attempt that has saved nothing. */
function failureOf(view: View, subject: string, error: unknown, now: Instant): BackupResult {
  const failure = { snapshots: [], errors: [storedError(error)] };
  const peers = subjectsSavedWith(view, subject).filter((other) => other !== subject);
  return { startedAt: now, ...failure, peers: peers.map((peer) => ({ subject: peer, ...failure })) };
}

interface FinishedAttempt {
  readonly Location: string;
  readonly startedAt: Instant;
  readonly now: Instant;
  /** A user has accepted the size of the subject's previous backup. That does not cover the rest of its group. */
  readonly acceptsSize: boolean;
  /** The subject's last request that counts as served. */
  readonly requestId: string | undefined;
}

/** Returns the update of one subject's backup record, and its new snapshots with all volumes that they cover. */
function updateOfRecord(
  view: View,
  { subject, service, record, pendingRequest }: BackupState,
  result: Pick<BackupResult, 'snapshots' | 'errors'>,
  { Location, startedAt, now, acceptsSize, requestId }: FinishedAttempt,
): { readonly update: Transaction; readonly covering: readonly SavedSnapshot[] } {
  const { Request, Attempt: previous, SucceededAt: lastSuccess, Snapshots: earlier = [] } = record ?? {};
  const hasFailed = result.errors.length > 0;
  const Attempt = {
    ...(requestId !== undefined && { RequestID: requestId }),
    StartedAt: startedAt,
    FinishedAt: now,
    ...(hasFailed && { Error: storedError(result.errors.join('; ')) }),
    Failures: hasFailed ? (previous?.Failures ?? 0) + 1 : 0,
  };
  const SucceededAt = hasFailed ? lastSuccess : startedAt;
  const saved = result.snapshots
    .map((one) => ({ ...one, Volumes: one.Volumes.slice(0, MAX_RECORDED_VOLUMES) }))
    .map((one) => comparedWith(one, findPredecessor(one, pendingRequest?.FollowsUpgrade ? [] : earlier), acceptsSize));
  const keyOf = ({ Kind, NodeID, Volumes }: SavedSnapshot) => `${Kind}/${NodeID}/${Volumes}`;
  const superseded = new Set(saved.map(keyOf));
  const kept = hasFailed ? earlier.filter((snapshot) => !superseded.has(keyOf(snapshot))) : [];
  const Snapshots = [...saved, ...kept].slice(0, MAX_RECORDED_SNAPSHOTS);
  const savesFiles = service !== undefined && findArchivedMounts(view, service).length > 0;
  const optional = { ...(Request && { Request }), ...(SucceededAt !== undefined && { SucceededAt }) };
  return {
    update: recordUpdate(view, { Subject: subject, Location, Attempt, Snapshots, ...optional }, now),
    covering: saved
      .filter((snapshot) => !(savesFiles && isSupplement(snapshot, saved)))
      .map((snapshot) => withVolumesOfMembers(view, service, snapshot)),
  };
}

/**
 * Reports whether a snapshot is a dump that a recovery would not use in place of the files. That holds even if those
 * have failed, provided that the service has several volumes, because it is unknown which of them the dump covers.
 */
function isSupplement(snapshot: SavedSnapshot, saved: readonly SavedSnapshot[]): boolean {
  if (snapshot.Kind !== 'dump') return false;
  return (
    snapshot.Volumes.length > 1 || saved.some(({ Kind, NodeID }) => Kind === 'files' && NodeID === snapshot.NodeID)
  );
}

/** Attributes the dump of a service that replicates itself to the volumes of all its members, which have the same data. */
function withVolumesOfMembers(view: View, service: Service | undefined, snapshot: SavedSnapshot): SavedSnapshot {
  if (service === undefined || snapshot.Kind !== 'dump' || !needsPrimary(service)) return snapshot;
  const volumes = [...view.find('volumeRecord', 'service', service.ID)].filter(({ Name }) => !isHostPath(Name));
  return { ...snapshot, VolumeIDs: volumes.map(({ ID }) => ID) };
}

/**
 * Returns the transactions that store the last backup in each volume record. The backup record of a service is not
 * enough, because it is deleted when the service is renamed or removed.
 */
function lastBackupUpdates(
  view: View,
  Location: string,
  saved: readonly SavedSnapshot[],
  dumps: ReadonlyMap<string, LastDump>,
): Transaction[] {
  const backups = new Map<string, NonNullable<VolumeRecord['LastBackup']>>();
  for (const { VolumeIDs = [], Kind, At } of saved)
    for (const id of VolumeIDs) if (Kind !== 'cluster') backups.set(id, { Location, Kind, At });
  const ids = new Set([...backups.keys(), ...dumps.keys()]);
  return [...ids].slice(0, MAX_UPDATED_VOLUMES).flatMap((id) => {
    const volume = view.get('volumeRecord', id);
    if (volume === undefined) return [];
    const [LastBackup, LastDump] = [backups.get(id), dumps.get(id)];
    return putIfUnchanged('volumeRecord', {
      ...volume,
      ...(LastBackup && { LastBackup }),
      ...(LastDump && { LastDump }),
    });
  });
}

function findPredecessor(snapshot: SavedSnapshot, earlier: readonly SavedSnapshot[]): SavedSnapshot | undefined {
  const alike = earlier.filter(({ Kind, Volumes }) => Kind === snapshot.Kind && `${Volumes}` === `${snapshot.Volumes}`);
  return alike.length === 1 ? alike[0] : alike.find(({ NodeID }) => NodeID === snapshot.NodeID);
}

function comparedWith(
  snapshot: SavedSnapshot,
  previous: SavedSnapshot | undefined,
  acceptsSize: boolean,
): SavedSnapshot {
  if (previous === undefined || snapshot.Kind === 'cluster') return snapshot;
  return withAcceptedSize(withFormerSize(snapshot, previous, acceptsSize), previous, acceptsSize);
}

/** The acceptance of a dump that was reported as too small lasts until the volume has doubled. */
function withAcceptedSize(snapshot: SavedSnapshot, previous: SavedSnapshot, acceptsSize: boolean): SavedSnapshot {
  const isAccepting = acceptsSize && isImplausiblySmall(previous);
  const AcceptedVolumeBytes = isAccepting ? snapshot.VolumeBytes : previous.AcceptedVolumeBytes;
  return AcceptedVolumeBytes === undefined ? snapshot : { ...snapshot, AcceptedVolumeBytes };
}

/**
 * Sets `FormerSizeBytes` if a snapshot has less than half the size of the previous one, as after a database has started
 * empty. Later backups keep comparing with that size until they reach half of it again, or until a user accepts the new
 * size.
 */
function withFormerSize(snapshot: SavedSnapshot, previous: SavedSnapshot, acceptsSize: boolean): SavedSnapshot {
  const FormerSizeBytes = acceptsSize ? previous.SizeBytes : (previous.FormerSizeBytes ?? previous.SizeBytes);
  const hasShrunk = FormerSizeBytes >= MIN_COMPARED_BYTES && snapshot.SizeBytes < FormerSizeBytes / 2;
  // The backup of unchanged data is the previous snapshot again, with the result of its comparison.
  const { FormerSizeBytes: _earlier, ...uncompared } = snapshot;
  return hasShrunk ? { ...uncompared, FormerSizeBytes } : uncompared;
}

/** Reports whether a dump or an upgrade is being loaded into a service or its stack. The data is incomplete then, so backups wait. */
function awaitsRestore(view: View, { ID, Spec: { Labels } }: Service): boolean {
  return activeOperations(view).some(({ Spec: { Source, Stack, MovedSlots }, Status }) => {
    if (Source.Kind !== 'dump' && Source.Kind !== 'upgrade') return false;
    const isInStack = Stack !== undefined && Stack === Labels?.[STACK_LABEL];
    return Status.Phase !== 'staging' && (isInStack || MovedSlots.some(({ ServiceID }) => ServiceID === ID));
  });
}

function awaitsRecovery(view: View, { ID }: Service): boolean {
  return [...view.find('volumeRecord', 'service', ID)].some((record) => isInRecovery(view, record));
}
