/**
 * The last two phases of a deployment: removing the services that its revision lacks, and then the unused objects. A
 * volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */
import { assert, formatList, type Instant, RucheError } from '../../../../base/index.ts';
import {
  type DeploymentState,
  dataNameOf,
  isHostPath,
  pinOf,
  potentialDataMounts,
  type RevisionContent,
  type RevisionPayload,
  type RevisionRecord,
  type ServiceProgress,
  type StoredStack,
  stackRevisionId,
  stackVariablesId,
  type VolumeRecord,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { dependentsOf } from '../../../replicas/state/index.ts';
import { timeOfDay } from '../../../runtime/write-context.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { payloadRemoval, serviceRemoval, unusedNetworkRemoval } from '../../../services/writes/index.ts';
import { recordRemoval, servicesOfRecord } from '../../../volumes/records/index.ts';
import { matchesDuringDeployment } from '../revisions/compare.ts';
import {
  contentOf,
  lastRunningRecord,
  latestRecord,
  nameOfSpec,
  servicesOfStack,
  withLatestRecord,
} from '../revisions/lookup.ts';
import { stackVolumeLocations, volumesUsedOutside } from '../revisions/stack-volumes.ts';
import { withNote, withResult } from './fail-deployment.ts';
import { withKillNotes } from './kill-notes.ts';
import { activeProgress, isOverdue, withActiveProgress, withDeployment, withState } from './progress.ts';
import { monitorRemaining } from './removal-monitor.ts';
import { saveToTrash } from './save-to-trash.ts';
import { stoppingTasks } from './stopping-tasks.ts';
import type { Batch } from './write-batch.ts';
import { hasStopped } from './write-service.ts';

/**
 * One step of the `removal` phase. It removes the services that are not in the revision, and waits for their tasks. A service
 * stays until those that depend on it have stopped or are overdue, so that their last writes succeed. A preview's data does not matter.
 */
export function removeServices(view: View, stack: StoredStack, batch: Batch, now: Instant): StoredStack {
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  const isLate = isOverdue(stack.Deployment, now, stoppingTasks(view, stack).graceMs);
  const isPending = ({ Action, State }: ServiceProgress) =>
    Action === 'remove' && State !== 'done' && State !== 'failed';
  const pending = new Set(activeProgress(stack).flatMap((entry) => (isPending(entry) ? entry.Name : [])));
  const keepsOrder = !isLate && stack.Preview === undefined;

  const entries = activeProgress(stack).map((entry): ServiceProgress => {
    if (!isPending(entry)) return entry;
    if (entry.RemovedID !== undefined) return hasStopped(view, entry.RemovedID) ? withState(entry, 'done') : entry;
    const live = liveServices.get(entry.Name);
    if (live === undefined) return withState(entry, 'done');
    const dependents = keepsOrder ? dependentsOf(view, stack, entry.Name).filter((name) => pending.has(name)) : [];
    if (dependents.length > 0)
      return withState(entry, 'waiting', { message: `waiting for ${formatList(dependents)} to stop` });
    if (batch.isFull) return entry;
    batch.add(serviceRemoval(batch.view, live, now));
    return { ...withState(entry, 'rolling', { message: 'the tasks are stopping' }), RemovedID: live.ID };
  });
  const updated = withActiveProgress(stack, entries);
  const stopping = entries.filter(({ State }) => State === 'waiting' || State === 'rolling').map(({ Name }) => Name);
  const result = resultOf(stack);
  if (stopping.length === 0) return monitorRemaining(view, updated, now) ?? withResult(updated, result);
  if (!batch.isEmpty) return withDeployment(updated, { ProgressAt: now });
  if (!isLate) return updated;
  return withResult(withNote(updated, `The tasks of ${formatList(stopping)} have not stopped yet.`), result);
}

/** A rollback that skips the leftovers of an earlier failure does not bring the stack back to a revision. */
function resultOf(stack: StoredStack): DeploymentState {
  if (latestRecord(stack).State !== 'rolling-back') return 'succeeded';
  return stack.Deployment.Leftovers === undefined ? 'rolled-back' : 'failed';
}

/**
 * One step of the `cleanup` phase. It removes what no kept revision needs, and then ends the deployment. New revisions
 * are refused until then, so nothing that one has prepared can be removed here.
 *
 * @returns The updated stack, or `undefined` if it has been removed and has no volumes to remember.
 */
export function cleanUp(view: View, stack: StoredStack, batch: Batch, now: Instant): StoredStack | undefined {
  const { Result } = stack.Deployment;
  assert(Result !== undefined, 'the result is decided before the cleanup', { id: stack.ID });
  const record = latestRecord(stack);
  const ended = withDeployment(
    withLatestRecord(withKillNotes(view, stack), { State: Result, EndedAt: timeOfDay(view, now) }),
    {
      Phase: 'ended',
    },
  );
  if (record.Origin === 'removal' && Result === 'succeeded') return cleanUpRemoval(view, { stack, ended }, batch, now);

  const running = runningRevision(record, Result);
  const all = contentsOf(view, stack, stack.History);
  if (running !== undefined) removeNetworks(stack, all, contentOf(view, stack, running), false, batch, now);
  removePayloads(stack, { all, kept: all }, false, batch);
  if (!batch.isEmpty) return stack;
  recordPins(view, stack, batch);
  return running === undefined ? ended : { ...ended, Current: running };
}

function cleanUpRemoval(
  view: View,
  { stack, ended }: Record<'stack' | 'ended', StoredStack>,
  batch: Batch,
  now: Instant,
): StoredStack | undefined {
  const { ForgetsVolumes, VolumeRemoval } = stack.Deployment;
  // A preview stays in the store for now. A leader job deletes its volumes first, and then the preview itself.
  const isPreview = stack.Preview !== undefined;
  const forgotten = ForgetsVolumes && !isPreview ? deletedVolumes(view, stack) : undefined;
  saveToTrash(view, stack, forgotten, batch, now);
  // `volumeRemovalJob` continues from here. The revision and its secrets are in the trash before the data goes there.
  if (!batch.isEmpty || (VolumeRemoval?.State === 'requested' && !isPreview)) return stack;

  // The data of a removed stack still needs its passwords, which may exist nowhere else.
  const hasProblems = VolumeRemoval?.State === 'done' && VolumeRemoval.Problems.length > 0;
  const hasVolumes =
    hasProblems || stackVolumeLocations(view, stack.Spec.Name).length > 0 || hasRotationForOtherData(view, stack);
  const keepsData = hasVolumes && forgotten === undefined && !isPreview;
  const History = [...(keepsData ? recordsForData(view, stack) : []), latestRecord(ended)];
  const all = contentsOf(view, stack, stack.History);
  removeNetworks(stack, all, contentOf(view, stack, latestRecord(stack).Number), true, batch, now);
  removePayloads(stack, { all, kept: contentsOf(view, stack, History) }, !keepsData, batch);
  if (forgotten !== undefined) {
    for (const volume of forgotten) if (!batch.isFull) batch.add(recordRemoval(view, volume, now));
    removeVariables(view, stack, batch);
  }
  if (!batch.isEmpty) return stack;

  const remains = keepsData || isPreview;
  const kept = new Set(remains ? History.map((record) => record.Number) : []);
  for (const dropped of stack.History.filter((record) => !kept.has(record.Number))) {
    const id = stackRevisionId(stack.Spec.Name, dropped.Number);
    batch.add({ preconditions: [], changes: [{ kind: 'remove', table: 'stackRevision', id }] });
  }
  const { Current: _removed, ...rest } = ended;
  return remains ? { ...rest, History } : undefined;
}

/** Reports whether the last release had a rotated secret or config, and data that is not the stack's own, such as an external volume. */
function hasRotationForOtherData(view: View, stack: StoredStack): boolean {
  const release = lastRunningRecord(stack);
  if (release === undefined) return false;
  const { Services, Payloads } = contentOf(view, stack, release.Number);
  const hasRotation = Payloads.some(({ Kind, ID, External }) => !External && view.get(Kind, ID)?.Internal.Rotation);
  const names = Services.flatMap(({ Spec }) => potentialDataMounts(Spec).map(dataNameOf));
  return hasRotation && names.some((name) => [...view.find('volumeRecord', 'volume', name)].length > 0);
}

/**
 * Returns the revisions that a removed stack keeps with its volumes: the one that last used them, and one for each rotated
 * version that this one lacks. Only such a version knows the contents that must not return.
 */
function recordsForData(view: View, stack: StoredStack): RevisionRecord[] {
  const release = lastRunningRecord(stack);
  if (release === undefined) return [];
  const keeperByVersion = new Map<string, RevisionRecord>();
  for (const record of [...stack.History, release]) {
    const payloads = contentOf(view, stack, record.Number).Payloads.filter(({ External }) => !External);
    for (const { Kind, ID } of payloads) if (view.get(Kind, ID)?.Internal.Rotation) keeperByVersion.set(ID, record);
  }
  const kept = new Set([release, ...keeperByVersion.values()]);
  return stack.History.filter((record) => kept.has(record));
}

function contentsOf(view: View, stack: StoredStack, records: readonly RevisionRecord[]): RevisionContent[] {
  return records.map((record) => contentOf(view, stack, record.Number));
}

/**
 * Returns the volume records to delete when a stack is removed with its volumes. A volume that a service of another
 * stack still uses stays, and so does its record.
 */
function deletedVolumes(view: View, stack: StoredStack): VolumeRecord[] {
  const records = [...view.find('volumeRecord', 'stack', stack.Spec.Name)];
  const usedOutside = volumesUsedOutside(view, stack.Spec.Name);
  const isUsed = (record: VolumeRecord) => usedOutside.has(record.Name) || servicesOfRecord(view, record).length > 0;
  return records.filter((record) => !isHostPath(record.Name) && !isUsed(record));
}

/**
 * Removes the stored variables of a removed stack, which have been copied to the trash with its volumes: they may have
 * the only copy of a database's password.
 */
function removeVariables(view: View, stack: StoredStack, batch: Batch): void {
  const id = stackVariablesId(stack.Spec.Name);
  if (view.get('stackVariables', id) !== undefined && !batch.isFull)
    batch.add({ preconditions: [], changes: [{ kind: 'remove', table: 'stackVariables', id }] });
}

/** Returns the revision that runs after a deployment. After a failure without a complete rollback, none does. */
function runningRevision(record: RevisionRecord, result: RevisionRecord['State']): number | undefined {
  if (result === 'succeeded') return record.Number;
  return result === 'rolled-back' ? record.RollbackTo : undefined;
}

function removeNetworks(
  stack: StoredStack,
  kept: readonly RevisionContent[],
  running: RevisionContent,
  isRemoved: boolean,
  batch: Batch,
  now: Instant,
): void {
  const listed = kept.flatMap(({ Networks }) => Networks);
  const known = new Set(listed.map(({ ID }) => ID));
  const external = listed.filter(({ Spec }) => Spec === undefined);
  const spared = new Set([...running.Networks, ...external].map(({ ID }) => ID));
  for (const network of [...batch.view.find('network', 'stack', stack.Spec.Name)])
    if ((isRemoved || known.has(network.ID)) && !spared.has(network.ID))
      removeUnlessUsed(batch, () => unusedNetworkRemoval(batch.view, network, now));
}

/**
 * Removes the secrets and configs that no kept revision needs. Like `docker stack rm`, the removal of a stack without
 * data covers everything with its label, but it spares what was declared external.
 */
function removePayloads(
  stack: StoredStack,
  { all, kept }: Record<'all' | 'kept', readonly RevisionContent[]>,
  removesAll: boolean,
  batch: Batch,
): void {
  const isHidden = ({ Kind, ID }: RevisionPayload) => batch.view.get(Kind, ID)?.Internal.IsHidden;
  const external = all.flatMap(({ Payloads }) => Payloads).filter((each) => each.External && !isHidden(each));
  const spared = new Set([...external, ...kept.flatMap(({ Payloads }) => Payloads)].map(({ ID }) => ID));
  for (const kind of ['secret', 'config'] as const)
    for (const payload of [...batch.view.find(kind, 'stack', stack.Spec.Name)])
      if ((removesAll || payload.Internal.VersionOf !== undefined) && !spared.has(payload.ID))
        removeUnlessUsed(batch, () => payloadRemoval(batch.view, kind, payload));
}

/**
 * Adds a removal to the batch, unless a service or a container still uses the object. A later cleanup then tries again.
 */
export function removeUnlessUsed(batch: Batch, decide: () => Transaction): void {
  if (batch.isFull) return;
  try {
    batch.add(decide());
  } catch (error) {
    if (!(error instanceof RucheError) || !error.code.endsWith('-in-use')) throw error;
  }
}

/**
 * Adds the images that tags were resolved to during the deployment to its revision, so that a rollback restores them.
 */
function recordPins(view: View, stack: StoredStack, batch: Batch): void {
  if (stack.Deployment.Rollback !== undefined) return;
  const revision = view.get('stackRevision', stackRevisionId(stack.Spec.Name, latestRecord(stack).Number));
  if (revision === undefined) return;
  const { Content } = revision.Internal;
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  const Services = Content.Services.map((service) => {
    const live = liveServices.get(nameOfSpec(service.Spec));
    const isUnpinned = service.Pin === undefined && matchesDuringDeployment(live, service);
    const Pin = isUnpinned ? pinOf(live?.Internal.Image) : undefined;
    return Pin === undefined ? service : { ...service, Pin };
  });
  if (Services.every((service, index) => service === Content.Services[index])) return;
  const object = { ...revision, Internal: { ...revision.Internal, Content: { ...Content, Services } } };
  batch.add({
    preconditions: [unchanged('stackRevision', revision)],
    changes: [{ kind: 'put', table: 'stackRevision', object }],
  });
}
