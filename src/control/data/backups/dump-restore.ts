/**
 * The phases of a restore that follow the swap if it loads a dump. See `DumpPhase`.
 *
 * The other services stay held until the dump is loaded or the previous data is back, so none of them sees a part of it.
 */

import { assert, formatMs, type Instant, unreachable } from '../../../base/index.ts';
import {
  type DumpPhase,
  describeVolumes,
  type RestoredDump,
  rebuildsVolumes,
  type Task,
  type VolumeRecord,
  type VolumeRestore,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { describeReplica, replicaState } from '../../replicas/state/index.ts';
import { isAssigned, isLive } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { holdRelease, START_TIMEOUT_MS } from '../../volumes/holds/index.ts';
import { emptyOtherCopies, findVolumeRecord, RecordWrites } from '../../volumes/records/index.ts';
import { impossible, storedError } from './errors.ts';
import { monitoringStart } from './restore-monitor.ts';
import { replicaHold, restoreFailure, restoreUpdate } from './restore-status.ts';

type Start =
  | { readonly state: 'ready'; readonly containerId: string }
  | { readonly state: 'failed'; readonly reason: string }
  | { readonly state: 'waiting'; readonly recheckAt: Instant };

function dumpOf({ ID, Spec }: VolumeRestore): RestoredDump {
  assert(Spec.Dump !== undefined, 'only the restore of a dump reaches these phases', { id: ID });
  return Spec.Dump;
}

/**
 * Describes how the replica has fared since its hold was released. It must be ready to load the dump, and stable afterward. It gets
 * only one attempt, because a database that is interrupted while it initializes may start with incomplete files.
 */
export function startOfReplica(view: View, restore: VolumeRestore, now: Instant): Start {
  const { ServiceID, Slot, SpecVersion } = dumpOf(restore);
  const { NodeID, Hostname } = restore.Spec;
  const { Phase, PhaseStartedAt: since = 0 } = restore.Status;
  const service = view.get('service', ServiceID);
  const tasks = [...view.tasksOfSlot(ServiceID, Slot)];
  const ended = tasks.find((task) => task.NodeID === NodeID && task.Internal.AppliedAt > since && wasInterrupted(task));
  if (ended !== undefined)
    return { state: 'failed', reason: `the task has ended (${ended.Status.Err ?? ended.Status.State})` };
  const live = tasks.find(isLive);
  if (service === undefined || live === undefined || live.Internal.SpecVersion !== SpecVersion)
    return { state: 'failed', reason: 'the service was changed or removed' };
  if (isAssigned(live) && live.NodeID !== NodeID)
    return { state: 'failed', reason: `the task cannot run on ${Hostname}` };

  const replica = replicaState(view, service, [live], { since, now, version: 'any' });
  if (replica.state === 'stable' || (replica.state === 'ready' && Phase === 'starting'))
    return { state: 'ready', containerId: live.Status.ContainerStatus?.ContainerID ?? '' };
  const deadline = since + START_TIMEOUT_MS;
  const stableAt = replica.state === 'ready' ? replica.stableAt : undefined;
  const recheckAt = stableAt ?? deadline;
  if (now < recheckAt) return { state: 'waiting', recheckAt };
  const { message } = describeReplica(view, replica);
  return { state: 'failed', reason: `the task was not ready within ${formatMs(START_TIMEOUT_MS)} (${message})` };
}

/** Reports whether a task has ended without a request to stop, which includes a reboot. */
function wasInterrupted({ Status: { State } }: Task): boolean {
  return State === 'failed' || State === 'rejected' || State === 'complete';
}

function enter(
  restore: VolumeRestore,
  status: Partial<VolumeRestore['Status']> & { readonly Phase: DumpPhase },
  now: Instant,
  others: readonly Change[] = [],
): Transaction {
  const { Error: _repeated, ...kept } = restore.Status;
  return restoreUpdate(restore, { ...kept, ...status, PhaseStartedAt: now }, others);
}

/** Lets the replica start with its empty volumes, and remembers the records that `relocation` changes. */
export function emptyStart(
  view: View,
  restore: VolumeRestore,
  KeptVolumes: readonly string[],
  relocation: Transaction,
  now: Instant,
): Transaction {
  const ids = relocation.changes.flatMap((change) => {
    if (change.kind === 'put') return change.object.ID;
    return change.kind === 'remove' ? change.id : [];
  });
  const FormerRecords = [...new Set(ids)].flatMap((id) => view.get('volumeRecord', id) ?? []);
  const status = { Phase: 'starting', KeptVolumes, FormerRecords } as const;
  return allOf([enter(restore, status, now, holdRelease(view, restore.ID)), relocation]);
}

/**
 * Returns the transaction that must commit before the restore command runs.
 *
 * @throws {RucheError} `restore-impossible` if the command may have run before.
 */
export function loadStart(view: View, id: string): Transaction {
  const restore = view.get('volumeRestore', id);
  if (restore?.Status.Phase !== 'loading' || restore.Status.HasLoadStarted)
    throw impossible('a change of leader has interrupted the restore command, so repeat the restore');
  return restoreUpdate(restore, { ...restore.Status, HasLoadStarted: true });
}

/** Stops the replica, in order to put its previous data back. */
export function reversal(view: View, restore: VolumeRestore, reason: string, now: Instant): Transaction {
  return enter(restore, { Phase: 'reverting', Failure: storedError(reason) }, now, [replicaHold(view, restore, now)]);
}

/** Returns the transaction that ends a phase whose I/O has succeeded, or `undefined` if it must wait. */
export function phaseCompletion(
  view: View,
  restore: VolumeRestore,
  phase: DumpPhase,
  context: WriteContext,
): Transaction | undefined {
  const { now } = context;
  switch (phase) {
    case 'starting':
    case 'resuming':
      return startCompletion(view, restore, context);
    case 'loading':
      return enter(restore, { Phase: 'restarting' }, now, [replicaHold(view, restore, now)]);
    case 'restarting':
      return enter(restore, { Phase: 'resuming' }, now, holdRelease(view, restore.ID));
    case 'reverting': {
      const failure = { Error: `${restore.Status.Failure}; the volumes are as they were before`, NeedsCleanup: true };
      return allOf([restoreFailure(view, restore, failure, now), ...recordReversal(view, restore, true, context)]);
    }
    default:
      return unreachable(phase);
  }
}

function startCompletion(view: View, restore: VolumeRestore, context: WriteContext): Transaction | undefined {
  const { now } = context;
  const { Phase, KeptVolumes = [] } = restore.Status;
  const start = startOfReplica(view, restore, now);
  const fail = (reason: string) =>
    reversal(view, restore, `${Phase === 'starting' ? 'before' : 'after'} the dump was loaded, ${reason}`, now);
  if (start.state === 'failed') return fail(start.reason);
  if (start.state === 'waiting') return undefined;
  if (Phase === 'starting') return enter(restore, { Phase: 'loading', ContainerID: start.containerId }, now);
  return allOf([monitoringStart(view, restore, KeptVolumes, now), ...memberResets(view, restore, context)]);
}

/** The other members keep their data until the restore can no longer fail, and they lose it in the transaction that releases them. */
function memberResets(view: View, restore: VolumeRestore, context: WriteContext): Transaction[] {
  const service = view.get('service', dumpOf(restore).ServiceID);
  if (service === undefined || !rebuildsVolumes(service.Spec)) return [];
  const { NodeID, Volumes } = restore.Spec;
  const loaded = Volumes.flatMap(({ Volume }) => findVolumeRecord(view, NodeID, Volume.Name) ?? []);
  const writes = new RecordWrites(view, context);
  emptyOtherCopies(writes, service, loaded);
  return writes.transactions();
}

/** Ends a restore whose node cannot put the previous data back. No task accepts what that node has now. */
export function dumpAbandonment(
  view: View,
  restore: VolumeRestore,
  reason: string,
  context: WriteContext,
): Transaction {
  const { KeptVolumes = [] } = restore.Status;
  const kept = KeptVolumes.length === 0 ? '' : `; the previous data was moved to ${describeVolumes(KeptVolumes)}`;
  const failure = restoreFailure(view, restore, { Error: reason + kept, NeedsCleanup: false }, context.now);
  return allOf([failure, ...recordReversal(view, restore, false, context)]);
}

/** Returns the records to their former nodes and claims. A replica whose data was lost waits for it again. */
function recordReversal(view: View, restore: VolumeRestore, isReverted: boolean, context: WriteContext): Transaction[] {
  const { NodeID, Volumes } = restore.Spec;
  const { FormerRecords = [] } = restore.Status;
  const writes = new RecordWrites(view, context);
  const names = Volumes.map(({ Volume }) => Volume.Name);
  const loaded = names.flatMap((name) => findVolumeRecord(view, NodeID, name) ?? []);
  // The node has no mark of this generation, so it accepts a volume only if the record is unmarked.
  const Generation = 1 + Math.max(...[...loaded, ...FormerRecords].map((record) => record.Generation));
  const stateOf = ({ State, Problem }: VolumeRecord): VolumeRecord['State'] => {
    if (!isReverted || Problem !== undefined) return 'marked';
    return State === 'new' ? 'new' : 'unmarked';
  };
  for (const record of loaded.filter(({ ID }) => !FormerRecords.some((former) => former.ID === ID))) {
    if (isReverted) writes.remove(record);
    else writes.update(record, { Generation, State: 'marked' });
  }
  // A record that was displaced can return only after the one in its place has left.
  const isDisplaced = ({ ID }: VolumeRecord) => view.get('volumeRecord', ID) === undefined;
  for (const former of FormerRecords.toSorted((a, b) => Number(isDisplaced(a)) - Number(isDisplaced(b)))) {
    const { Internal: _internal, Version: _version, OldCopies = [], ...fields } = former;
    const wasSwapped = former.NodeID === NodeID && names.includes(former.Name);
    const restored = { ...fields, OldCopies, ...(wasSwapped && { Generation, State: stateOf(former) }) } as const;
    if (isDisplaced(former)) writes.create(restored);
    else writes.update(former, { Released: undefined, ...restored });
  }
  return writes.transactions();
}
