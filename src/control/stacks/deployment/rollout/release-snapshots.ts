/**
 * Takes the snapshots of a release, and finds them for a rollback. See docs/design/snapshots.md.
 *
 * A group is a set of services that must run on one node, with their volumes there. A volume record is the entry in the
 * cluster's store that tracks which node has the current data of a volume.
 */

import { messageOf, reachable } from '../../../../base/index.ts';
import {
  advise,
  COMMAND,
  describeVolumes,
  isRelease,
  MAX_OPERATION_VOLUMES,
  type ReleaseSnapshot,
  type RevisionRecord,
  rebuildsVolumes,
  type StoredStack,
  type TakenSnapshot,
  type VolumeRecord,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { pooledRecordsOfGroup } from '../../../placement/groups/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import {
  canSnapshot,
  findClaim,
  servicesOfRecord,
  slotOfClaim,
  type TakeSnapshots,
} from '../../../volumes/records/index.ts';
import { latestRecord, stackOfSpec, withLatestRecord } from '../revisions/lookup.ts';
import { recordsWrittenBy } from '../revisions/stack-volumes.ts';
import { failDeployment } from './fail-deployment.ts';
import { storedLogLine } from './failure-log.ts';
import { findDisturbance, isPreReleaseSnapshotDue, snapshotRequest, unusable } from './pre-release-snapshots.ts';
import { withDeployment } from './progress.ts';

/** How often a pre-release snapshot is tried. Together, the attempts outlast the restart of a daemon. */
const ATTEMPTS = 5;
/** The time limit of one attempt. It is short, because a service can be stopped while it waits for its snapshot. */
const TAKE_TIMEOUT_MS = 30_000;
/** The number of snapshots that one release takes at a time. */
const MAX_CONCURRENT_SNAPSHOTS = 16;

/**
 * Returns a request for a pre-release snapshot of each group's volumes in the btrfs pool.
 *
 * A rollback may replace only the volumes that no other stack writes to, and that no service replicates by itself. If a
 * replica writes to any other pooled volume, all of its volumes are left out, because it could not work with data from
 * two different times.
 */
export function planSnapshots(view: View, stack: string): ReleaseSnapshot[] {
  const isOwned = (record: VolumeRecord) =>
    record.Stack === stack &&
    servicesOfRecord(view, record).every(({ Spec }) => stackOfSpec(Spec) === stack && !rebuildsVolumes(Spec));
  const requests = new Map<string | undefined, ReleaseSnapshot>();
  for (const record of view.find('volumeRecord', 'stack', stack)) {
    if (!canSnapshot(record) || record.Claims.length === 0) continue;
    const pooled = pooledRecordsOfGroup(view, [record]);
    const excluded = reachable(
      pooled.filter((member) => !isOwned(member)),
      (member) => pooled.filter((other) => haveCommonWriter(member, other)),
    );
    const members = pooled.filter((member) => !excluded.has(member));
    if (members.length > 0) requests.set(members[0]?.ID, snapshotRequest(record.NodeID, members));
  }
  return [...requests.values()].map((request) => {
    const disturbance = findDisturbance(view, request);
    return disturbance === undefined ? request : unusable(request, disturbance);
  });
}

/** Returns the line of a plan about the volumes with snapshots that `planSnapshots` has left out, if there are any. */
export function describeOmittedVolumes(view: View, stack: string, planned: readonly ReleaseSnapshot[]): string[] {
  const covered = new Set(planned.flatMap(({ Volumes }) => Volumes.map(({ RecordID }) => RecordID)));
  const omitted = recordsWrittenBy(view, stack).filter((record) => canSnapshot(record) && !covered.has(record.ID));
  if (omitted.length === 0) return [];
  const volumes = describeVolumes([...new Set(omitted.map(({ Name }) => Name))].sort());
  const unowned = omitted.find(({ Stack }) => Stack === undefined);
  const reason =
    unowned !== undefined
      ? `it leaves out each service with a volume that is external or belongs to no stack, such as ${unowned.Name}`
      : 'it leaves out each service that shares a volume with another stack, or replicates itself';
  return [
    `"${COMMAND.rollback} --data" does not restore ${volumes}, because ${reason}. See "${COMMAND.restore} --at" instead.`,
  ];
}

function haveCommonWriter(a: VolumeRecord, b: VolumeRecord): boolean {
  return a.Claims.some((claim) => findClaim(b, slotOfClaim(a, claim)) !== undefined);
}

/** Returns the line of a plan about a snapshot. */
export function describeSnapshot(snapshot: ReleaseSnapshot): string {
  const volumes = describeVolumes(volumesOfSnapshot(snapshot));
  if (snapshot.State === 'unusable')
    return `There is no snapshot of ${volumes} for "${COMMAND.rollback} --data": ${snapshot.Reason}.`;
  if (snapshot.Volumes.length > MAX_OPERATION_VOLUMES)
    return `A snapshot of ${volumes} is taken first. It is too large for "${COMMAND.rollback} --data", which restores at most ${MAX_OPERATION_VOLUMES} volumes of a group.`;
  return `A snapshot of ${volumes} is taken first, for "${COMMAND.rollback} --data".`;
}

/** Returns a snapshot that must be taken before the release writes any service. */
export function awaitedSnapshot(stack: StoredStack): ReleaseSnapshot | undefined {
  const { State, Snapshots } = latestRecord(stack);
  return State === 'deploying' ? Snapshots?.find(isRequested) : undefined;
}

/** Returns the snapshots that a release needs now. */
function dueSnapshots(view: View, stack: StoredStack): ReleaseSnapshot[] {
  const { Phase, Rollback, VolumeSteps, Checkpoints = [] } = stack.Deployment;
  if (Phase !== 'rollout' || Rollback !== undefined) return [];
  // The requests describe the volumes as they will be after the moves: on another node, and in its pool.
  if (VolumeSteps?.Remaining.some(({ Kind }) => Kind === 'move')) return [];
  if (awaitedSnapshot(stack) !== undefined) return (latestRecord(stack).Snapshots ?? []).filter(isRequested);
  return Checkpoints.filter((each) => isPreReleaseSnapshotDue(view, each)).map(({ Snapshot }) => Snapshot);
}

function isRequested({ State }: ReleaseSnapshot): boolean {
  return State === 'requested';
}

/** The snapshots that are due together have no volume in common, so the first one identifies each. */
function keyOf({ ID }: StoredStack, { Volumes }: ReleaseSnapshot): string {
  return `${ID} ${Volumes[0]?.RecordID}`;
}

function requestedKeys(stack: StoredStack | undefined): string[] {
  if (stack?.Deployment.Phase !== 'rollout') return [];
  const { Snapshots = [] } = latestRecord(stack);
  const betweenTasks = (stack.Deployment.Checkpoints ?? []).map(({ Snapshot }) => Snapshot);
  return [...Snapshots, ...betweenTasks].filter(isRequested).map((snapshot) => keyOf(stack, snapshot));
}

/** Returns the snapshot with a key, if it is its turn. */
function findRequest(view: View, key: string) {
  const stack = view.get('stack', key.slice(0, key.lastIndexOf(' ')));
  if (stack === undefined) return undefined;
  const due = dueSnapshots(view, stack).slice(0, MAX_CONCURRENT_SNAPSHOTS);
  const request = due.find((snapshot) => keyOf(stack, snapshot) === key);
  return request && { stack, request };
}

interface SnapshotInput {
  readonly snapshot: ReleaseSnapshot;
  /**
   * The revision and `isBetweenTasks` identify the request, so that a late result is not matched to a newer one. A
   * release takes one snapshot before it starts, and another between stopping a service's old task and starting its new one.
   */
  readonly revision: number;
  readonly isBetweenTasks: boolean;
}

/**
 * Takes the requested snapshots side by side, so that no stopped service waits for the snapshot of another. If one fails
 * before the release has written a service, the release stops, because nothing could undo what it does to the data.
 */
export function releaseSnapshotJob(take: TakeSnapshots): LeaderJob<SnapshotInput, string[]> {
  return {
    name: 'release-snapshots',
    timeoutMs: TAKE_TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 5_000 },
    concurrency: Number.POSITIVE_INFINITY,
    keys: (view) => [...view.list('stack')].flatMap(requestedKeys),
    // Watching the stacks is enough. When an old task stops, the deployment records that in its stack.
    changedKeys: ({ changes }) =>
      changes.flatMap((change) =>
        change.table === 'stack' ? [change.before, change.after].flatMap(requestedKeys) : [],
      ),
    input(view, key) {
      const due = findRequest(view, key);
      if (due === undefined) return undefined;
      const { stack, request: snapshot } = due;
      return { snapshot, revision: latestRecord(stack).Number, isBetweenTasks: awaitedSnapshot(stack) === undefined };
    },
    dueAt: () => 0,
    async perform({ snapshot }, signal) {
      const taken = await take(snapshot.NodeID, volumesOfSnapshot(snapshot), 'release', signal);
      return snapshot.Volumes.map(({ Name, RecordID }) => {
        const id = taken.find(({ recordId }) => recordId === RecordID)?.id;
        if (id === undefined) throw controlError('volume-refused', { reason: `volume ${Name} has left the pool` });
        return id;
      });
    },
    record(view, key, outcome, { now }) {
      const due = findRequest(view, key);
      if (due === undefined) return undefined;
      const { stack, request } = due;
      if (outcome.kind === 'failed' && outcome.failures < ATTEMPTS) return undefined;
      const result: ReleaseSnapshot =
        outcome.kind === 'succeeded'
          ? { ...request, State: 'taken', At: now, IDs: outcome.result }
          : unusable(request, storedLogLine(messageOf(outcome.error)));
      const updated = withSnapshot(stack, request, result);
      if (result.State !== 'unusable' || awaitedSnapshot(stack) === undefined) return putIfUnchanged('stack', updated);
      const Message = `the snapshot of ${describeVolumes(volumesOfSnapshot(result))} failed, so no service was changed: ${result.Reason}; to deploy without a snapshot, add --no-snapshot`;
      return putIfUnchanged('stack', failDeployment(view, updated, { Message }, now));
    },
  };
}

function withSnapshot(stack: StoredStack, request: ReleaseSnapshot, result: ReleaseSnapshot): StoredStack {
  if (awaitedSnapshot(stack) === undefined) {
    const { Checkpoints = [] } = stack.Deployment;
    const updated = Checkpoints.map((each) => (each.Snapshot === request ? { ...each, Snapshot: result } : each));
    return withDeployment(stack, { Checkpoints: updated });
  }
  const { Snapshots = [] } = latestRecord(stack);
  return withLatestRecord(stack, { Snapshots: Snapshots.map((each) => (each === request ? result : each)) });
}

/** Returns a test for the records that have replaced a revision, and have snapshots of its data. */
function replacerOf(number: number | undefined): (record: RevisionRecord) => boolean {
  return ({ RollbackTo, Snapshots }) => RollbackTo === number && Snapshots !== undefined;
}

/**
 * Returns the revision that `rollback --data` deploys again, and the snapshots from the last time that a release
 * replaced it. By default, that undoes the newest release, even if its services have been rolled back already.
 *
 * @throws {RucheError} `stack-conflict` unless that release has all its snapshots.
 */
export function dataRollbackTarget(
  { Spec, History }: StoredStack,
  requested: RevisionRecord | undefined,
): { readonly number: number; readonly snapshots: readonly TakenSnapshot[] } {
  const refuse = (problem: string) =>
    controlError('stack-conflict', {
      reason: advise`${problem}; roll back without --data, and see "${{ Kind: 'search-snapshots' }}" for other snapshots`,
    });
  const releases = History.filter(isRelease);
  const number = requested?.Number ?? releases.at(-1)?.RollbackTo;
  // Only a user who names the revision before a setup means the snapshots of that setup.
  const replaces = replacerOf(number);
  const release = releases.findLast(replaces) ?? (requested && History.findLast(replaces));
  if (number === undefined || !History.some((record) => record.Number === number))
    throw refuse(`stack ${Spec.Name} has no release to undo`);
  const successor = History.find((record) => record.Number > number);
  if (release === undefined && successor?.Origin === 'rollback')
    throw refuse(
      `revision ${number} was replaced by a rollback, which takes no snapshots for --data; if that has restored data, its result has the command that undoes it`,
    );
  if (release === undefined && successor?.Origin === 'adopted' && releases.some(replacerOf(successor.Number)))
    throw controlError('stack-conflict', {
      reason: advise`the snapshots belong to revision ${successor.Number}, which is revision ${number} with later changes; run: ${{ Kind: 'roll-back-stack', Stack: Spec.Name, Revision: successor.Number, WithData: true }}`,
    });
  if (release?.Snapshots === undefined)
    throw refuse(
      `no release has taken snapshots of revision ${number}, which needs the label ruche.volume.snapshots and volumes that belong to this stack and are not shared with another`,
    );
  const snapshots = release.Snapshots.map((snapshot) => {
    if (snapshot.State === 'taken') return snapshot;
    throw refuse(`revision ${release.Number} has no snapshot of ${describeVolumes(volumesOfSnapshot(snapshot))}`);
  });
  return { number, snapshots };
}
