import { type Instant, isRetryable, unreachable } from '../../../base/index.ts';
import {
  type DumpPhase,
  isDumpPhase,
  isImport,
  isRestoreFinished,
  type VolumeRecord,
  type VolumeRestore,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { slotKey } from '../../replicas/tasks/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { dataRelocation, findVolumeRecord, isOfGlobalService, recordsOfSlot } from '../../volumes/records/index.ts';
import { dumpAbandonment, emptyStart, phaseCompletion, reversal, startOfReplica } from './dump-restore.ts';
import { storedError } from './errors.ts';
import { monitoringDueAt, monitoringEnd, monitoringStart } from './restore-monitor.ts';
import { findOriginal } from './restore-plan.ts';
import { hasStoppingTasks, restoreFailure, restoreUpdate } from './restore-status.ts';
import { stagingCompletion, stagingFailure } from './writes.ts';

const HOUR_MS = 3_600_000;
const RESTORE_HISTORY_MS = 24 * HOUR_MS;
/** Staging is repeated after a lost connection, but each attempt reads the snapshots again. */
const MAX_STAGING_ATTEMPTS = 3;

type Restore = Pick<VolumeRestore, 'ID' | 'Spec'>;

/** A node refuses a swap only if it has changed nothing. */
export type SwapResult = { readonly keptVolumes: readonly string[] } | { readonly refusal: string };

/** The I/O of restores. Each method is safe to repeat. */
export interface RestoreIo {
  /** Unpacks and verifies the snapshots on the node, or reads a dump and prepares empty volumes. Returns a receipt for each volume. */
  stage(restore: Restore, signal: AbortSignal): Promise<readonly string[]>;
  /** If it rejects, the outcome is unknown. */
  swap(restore: Restore, receipts: readonly string[], signal: AbortSignal): Promise<SwapResult>;
  discard(restore: Restore, signal: AbortSignal): Promise<void>;
  /** Commits `loadStart`, and then passes the dump to the restore command in a container. */
  load(restore: Restore, containerId: string, signal: AbortSignal): Promise<void>;
  /** Undoes a swap that has returned `keptVolumes`. */
  revert(restore: Restore, keptVolumes: readonly string[], signal: AbortSignal): Promise<void>;
}

type Step =
  | 'stage'
  | 'await-upload'
  | 'await-stop'
  | 'swap'
  | DumpPhase
  | 'monitor'
  | 'interrupt'
  | 'abandon'
  | 'discard'
  | 'expire';

interface RestoreInput {
  readonly step: Step;
  readonly restore: Restore;
  readonly receipts: readonly string[];
  readonly containerId: string;
  readonly keptVolumes: readonly string[];
}

interface StepResult {
  readonly receipts?: readonly string[];
  readonly swap?: SwapResult;
}

/**
 * Drives each restore through its phases. Storing the outcome of a step changes the input, which starts the next step without delay.
 *
 * The tasks stay held until the node has confirmed or refused the swap, however long that takes. Otherwise, a task could start with
 * half of its volumes replaced, or away from data that is already in place.
 */
export function restoreJob(io: RestoreIo): LeaderJob<RestoreInput, StepResult> {
  const keys = (view: View) => Array.from(view.list('volumeRestore'), ({ ID }) => ID);
  return {
    name: 'volume-restores',
    timeoutMs: 24 * HOUR_MS,
    backoff: { initialMs: 2_000, maxMs: 60_000 },
    // Each stack can have only a few restores.
    concurrency: Number.POSITIVE_INFINITY,
    keys,
    changedKeys: (commit, view) => (view.count('volumeRestore') === 0 ? [] : changedRestores(commit, view)),
    input(view, id) {
      const restore = view.get('volumeRestore', id);
      if (restore === undefined) return undefined;
      const { ID, Spec, Status } = restore;
      const { Receipts: receipts = [], ContainerID: containerId = '', KeptVolumes: keptVolumes = [] } = Status;
      return { step: stepOf(view, restore), restore: { ID, Spec }, receipts, containerId, keptVolumes };
    },
    dueAt(view, id) {
      const restore = view.get('volumeRestore', id);
      return restore && dueTimeOf(view, restore);
    },
    async perform({ step, restore, receipts, containerId, keptVolumes }, signal) {
      if (step === 'stage') return { receipts: await io.stage(restore, signal) };
      if (step === 'swap') return { swap: await io.swap(restore, receipts, signal) };
      if (step === 'loading') await io.load(restore, containerId, signal);
      if (step === 'reverting') await io.revert(restore, keptVolumes, signal);
      if (step === 'discard') await io.discard(restore, signal);
      return {};
    },
    record(view, id, outcome, context) {
      const restore = view.get('volumeRestore', id);
      return restore && recordStep(view, restore, outcome, context);
    },
  };
}

function dueTimeOf(view: View, restore: VolumeRestore): Instant | undefined {
  const { Spec, Status } = restore;
  const step = stepOf(view, restore);
  if (step === 'await-upload') return Status.UploadDeadline;
  if (step === 'monitor') return monitoringDueAt(view, restore);
  if (step === 'expire') return (Status.FinishedAt ?? 0) + RESTORE_HISTORY_MS;
  if (step === 'discard' && view.get('node', Spec.NodeID)?.Status.State === 'down') return undefined;
  if (step === 'starting' || step === 'resuming') {
    const start = startOfReplica(view, restore, view.storeTime);
    return start.state === 'waiting' ? start.recheckAt : 0;
  }
  const needsStop = step === 'await-stop' || step === 'restarting' || step === 'reverting';
  return needsStop && hasStoppingTasks(view, restore) ? undefined : 0;
}

function changedRestores({ changes }: Commit, view: View): string[] {
  const changed = changes.filter(({ table }) => table === 'volumeRestore').map(({ id }) => id);
  if (!changes.some(({ table }) => table === 'task' || table === 'node' || table === 'service')) return changed;
  const waiting = [...view.list('volumeRestore')].filter((one) => stepOf(view, one) !== 'expire');
  return [...changed, ...waiting.map(({ ID }) => ID)];
}

function stepOf(view: View, restore: VolumeRestore): Step {
  const { Phase, NeedsCleanup } = restore.Status;
  const node = view.get('node', restore.Spec.NodeID);
  const hasNode = node !== undefined;
  if (Phase === 'complete' || Phase === 'failed') return NeedsCleanup && hasNode ? 'discard' : 'expire';
  if (Phase === 'monitoring') return 'monitor';
  if (!hasNode) return 'abandon';
  // The connection to a node that has lost power can stay open for a long time.
  if (Phase === 'loading' && node.Status.State === 'down') return 'interrupt';
  if (isDumpPhase(Phase)) return Phase;
  if (Phase === 'staging') return isImport(restore.Spec) ? 'await-upload' : 'stage';
  return Phase === 'stopping' ? 'await-stop' : 'swap';
}

function recordStep(
  view: View,
  restore: VolumeRestore,
  outcome: JobOutcome<StepResult>,
  context: WriteContext,
): Transaction | undefined {
  const { now } = context;
  const { ID, Spec, Status } = restore;
  const step = stepOf(view, restore);
  const failUnchanged = (reason: string) => stagingFailure(view, restore, reason, now);
  if (outcome.kind === 'failed') {
    const reason = storedError(outcome.error);
    const isFinal = !isRetryable(outcome.error) || outcome.failures >= MAX_STAGING_ATTEMPTS;
    if (step === 'stage' && isFinal) return failUnchanged(reason);
    if (step === 'loading') return reversal(view, restore, reason, now);
    if (isRestoreFinished(restore) || Status.Error === reason) return undefined;
    return restoreUpdate(restore, { ...Status, Error: reason });
  }
  const { receipts = Status.Receipts ?? [], swap } = outcome.result;
  switch (step) {
    case 'stage':
      return stagingCompletion(view, restore, receipts, now);
    case 'await-upload':
      return now < (Status.UploadDeadline ?? 0) ? undefined : failUnchanged('the upload was interrupted');
    case 'await-stop':
      return restoreUpdate(restore, { ...Status, Phase: 'swapping', Receipts: receipts });
    case 'swap':
      if (swap === undefined) return undefined;
      if ('refusal' in swap) return failUnchanged(storedError(swap.refusal));
      return completion(view, restore, swap.keptVolumes, context);
    case 'starting':
    case 'loading':
    case 'restarting':
    case 'resuming':
    case 'reverting':
      return phaseCompletion(view, restore, step, context);
    case 'monitor':
      return monitoringEnd(view, restore, now);
    case 'interrupt':
      return reversal(view, restore, `${Spec.Hostname} went down while it loaded the dump`, now);
    case 'abandon':
      if (isDumpPhase(Status.Phase)) return dumpAbandonment(view, restore, `${Spec.Hostname} was removed`, context);
      return restoreFailure(view, restore, { Error: `${Spec.Hostname} was removed`, NeedsCleanup: false }, now);
    case 'discard':
      return restoreUpdate(restore, { ...Status, NeedsCleanup: false });
    case 'expire':
      return { preconditions: [], changes: [{ kind: 'remove', table: 'volumeRestore', id: ID }] };
    default:
      return unreachable(step);
  }
}

/** Releases the tasks and ties them to the node in one transaction, so that none starts anywhere else. */
function completion(
  view: View,
  restore: VolumeRestore,
  KeptVolumes: readonly string[],
  context: WriteContext,
): Transaction {
  const { Spec } = restore;
  const update = monitoringStart(view, restore, KeptVolumes, context.now);
  const node = view.get('node', Spec.NodeID);
  if (node === undefined) return update;
  const slots = Spec.MovedSlots.flatMap(({ ServiceID, Slot: slot }) => {
    const service = view.get('service', ServiceID);
    return service === undefined ? [] : [{ service, slot }];
  });
  const relocated = Spec.Volumes.map(({ Volume, RecordID }) => ({
    volume: Volume,
    record: continuedRecord(view, Spec, Volume.Name, RecordID),
    formerId: RecordID,
  }));
  const relocation = dataRelocation(view, { node, relocated, slots }, context);
  if (Spec.Dump !== undefined) return emptyStart(view, restore, KeptVolumes, relocation, context.now);
  return allOf([update, relocation]);
}

/** Returns the record whose data a restored volume replaces: that of its replicas, or else the one that a later deployment would use. */
function continuedRecord(
  view: View,
  { NodeID, Stack, MovedSlots }: VolumeRestore['Spec'],
  name: string,
  id: string | undefined,
): VolumeRecord | undefined {
  const keys = MovedSlots.map(({ ServiceID, Slot }) => slotKey(ServiceID, { kind: 'slot', slot: Slot }));
  const hasName = ({ Name }: VolumeRecord) => Name === name;
  const confirmed = keys.flatMap((key) => recordsOfSlot(view, key)).filter(hasName);
  // A replica that has not run yet, as after a rename, has only a pending claim on its data.
  const pending = keys.flatMap((key) => [...view.find('volumeRecord', 'slot', key)]).filter(hasName);
  const claimed = confirmed.length > 0 ? confirmed : pending;
  const original = findOriginal(view, name, id, Stack);
  // A global service has no slot that could move with its data.
  if (original !== undefined && isOfGlobalService(original) && view.get('node', original.NodeID) === undefined)
    return original;
  const unclaimed = original?.Claims.length === 0 ? original : undefined;
  return (
    claimed.find((record) => record.NodeID !== NodeID) ??
    claimed[0] ??
    unclaimed ??
    findVolumeRecord(view, NodeID, name)
  );
}
