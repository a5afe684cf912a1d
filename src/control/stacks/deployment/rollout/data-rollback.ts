/**
 * Restores snapshots before a rollback writes its services. Each service is kept stopped from before the restore until
 * it has only tasks of the older revision, so neither version runs with the data of the other.
 */
import { assert } from '../../../../base/index.ts';
import {
  advise,
  type DataRollback,
  databaseMountOf,
  databaseOf,
  describeVolumes,
  type Explanation,
  findDataObstacle,
  isTerminal,
  oldCopiesOf,
  type ServiceSpec,
  type StoredStack,
  type TakenSnapshot,
  undoCommandOf,
  type VolumeOperation,
  volumesOfOperation,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isDirty, isLive, slotKeyOf } from '../../../replicas/tasks/index.ts';
import { holdCreation, holdReduction, holdStatus } from '../../../volumes/holds/index.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack } from '../revisions/lookup.ts';
import { restoredServices, stopDeployment, withNote } from './fail-deployment.ts';
import { describeUnusable, observePreReleaseSnapshots } from './pre-release-snapshots.ts';
import { activeProgress, withDeployment, withPause } from './progress.ts';
import { followOperation, type OperationContext, startOperation } from './run-operation.ts';
import type { Batch } from './write-batch.ts';

/** Advances a data rollback that is not done. */
export function advanceDataRollback(stack: StoredStack, data: DataRollback, step: OperationContext): StoredStack {
  if (data.Phase === 'requested') return holdServices(stack, data, step);
  if (data.Phase === 'stopping') return awaitStop(stack, data, step);
  if (data.Phase === 'checking' || data.Phase === 'comparing')
    return withPause(stack, 'checking whether the release has changed the data');
  const [snapshot] = data.Remaining;
  if (snapshot === undefined) return withDeployment(stack, { Data: { ...data, Phase: 'done' }, ProgressAt: step.now });
  return (data.OperationID === undefined ? startRestore : awaitRestore)(stack, data, snapshot, step);
}

function holdServices(stack: StoredStack, data: DataRollback, { view, batch, now }: OperationContext): StoredStack {
  const services = [...servicesOfStack(view, stack.Spec.Name)].filter(([name]) => data.Services.includes(name));
  const slots = new Set(services.flatMap(([, { ID }]) => Array.from(view.tasksOfService(ID), slotKeyOf)));
  const spec = { Slots: [...slots], UpdatesTasks: true, Reason: `the rollback of ${stack.Spec.Name}` } as const;
  batch.add({ preconditions: [], changes: [holdCreation(view, stack.ID, spec, now)] });
  return withDeployment(observePreReleaseSnapshots(view, stack), { Data: { ...data, Phase: 'stopping' } });
}

/**
 * Waits until the failed tasks have stopped, and only then decides whether their pre-release snapshots may be restored.
 * Until it has stopped, a task could still become ready and accept writes.
 */
function awaitStop(before: StoredStack, data: DataRollback, { view }: OperationContext): StoredStack {
  const stack = observePreReleaseSnapshots(view, before);
  const objections = describeUnusable(stack, restoredServices(data));
  if (objections.length > 0) return fail(objections.reduce(withNote, stack), 'it could have discarded writes');
  if (holdStatus(view, stack.ID)?.stopping.length) return withPause(stack, 'stopping the tasks of the release');
  return withDeployment(stack, {
    Data: { ...data, Phase: data.OnlyCompares || data.Compared ? 'comparing' : 'restoring' },
  });
}

function startRestore(
  stack: StoredStack,
  data: DataRollback,
  snapshot: TakenSnapshot,
  step: OperationContext,
): StoredStack {
  const start = startOperation(stack, { kind: 'rollback', snapshot }, step);
  assert(start.state !== 'needless', 'the restore of a snapshot always has work to do');
  if (start.state === 'started') return withDeployment(stack, { Data: { ...data, OperationID: start.id } });
  if (start.state === 'waiting') return withPause(stack, start.reason);
  return fail(stack, `cannot restore ${describeVolumes(volumesOfSnapshot(snapshot))}: ${start.reason}`);
}

function awaitRestore(
  stack: StoredStack,
  { OperationID, ...data }: DataRollback,
  snapshot: TakenSnapshot,
  { view }: OperationContext,
): StoredStack {
  const result = followOperation(view, OperationID);
  const volumes = describeVolumes(volumesOfSnapshot(snapshot));
  if (result.state === 'failed') return fail(stack, `cannot restore ${volumes}: ${result.reason}`);
  const { operation } = result;
  const { Phase, Error: problem } = operation.Status;
  // In the phase `starting`, the data is in place. The rollout decides whether the services work with it.
  if (result.state === 'running' && Phase !== 'starting')
    return withPause(stack, problem === undefined ? `restoring ${volumes}` : `restoring ${volumes}: ${problem}`);
  const noted = withNote(stack, describeRestore(view, stack, operation));
  return withDeployment(noted, { Data: { ...data, Remaining: data.Remaining.slice(1) } });
}

/** After an automatic rollback, the replaced data is that of a failed release, so no command leads back to it. */
function describeRestore(view: View, stack: StoredStack, operation: VolumeOperation): Explanation {
  const copies = oldCopiesOf(operation);
  const kept = copies.filter(({ IsTrashed }) => !IsTrashed).map(({ Name }) => Name);
  const undo = latestRecord(stack).Origin === 'rollback' ? undoCommandOf(operation) : undefined;
  const sentences = [`The data of ${describeVolumes(volumesOfOperation(operation))} is back as before the release.`];
  if (kept.length > 0) sentences.push(`The replaced data stays in ${describeVolumes(kept)} until you remove it.`);
  else if (copies.length > 0) sentences.push('The replaced data stays in the trash for seven days.');
  if (undo === undefined) return sentences.join(' ');
  const Services = outdatedDatabases(view, stack, volumesOfOperation(operation));
  const stop = Services.length === 0 ? '' : advise`"${{ Kind: 'stop-services', Services }}", then `;
  return advise`${sentences.join(' ')} To restore it, run ${stop}"${undo}", and deploy the version that wrote it again.`;
}

/**
 * Returns the names of the databases whose image after the rollback cannot open the replaced data of some volumes. A
 * restore of that data is refused while they run. The live services must still have the specs from before the rollback.
 */
function outdatedDatabases(view: View, stack: StoredStack, volumes: readonly string[]): string[] {
  const live = [...servicesOfStack(view, stack.Spec.Name).values()].map(({ Spec }) => Spec);
  const earlier = contentOf(view, stack, latestRecord(stack).Number).Services.map(({ Spec }) => Spec);
  return volumes.flatMap((volume) => {
    const hasVolume = (spec: ServiceSpec) => databaseMountOf(spec)?.Source === volume;
    const spec = earlier.find(hasVolume) ?? {};
    const [server, writer] = [databaseOf(spec), databaseOf(live.find(hasVolume) ?? {})];
    if (server === undefined || writer === undefined) return [];
    return findDataObstacle(server, writer) === undefined ? [] : nameOfSpec(spec);
  });
}

function fail(stack: StoredStack, Message: string): StoredStack {
  return stopDeployment(stack, { Message }, 'The services were not rolled back, and they start again.');
}

/**
 * Lets each stopped service start once the rollback has reached it, and all of them when the deployment finishes with
 * any result.
 */
export function releaseServices(view: View, stack: StoredStack, batch: Batch): void {
  const { Phase, Data } = stack.Deployment;
  const isActive = Data !== undefined && (Phase === 'rollout' || Phase === 'removal');
  if (isActive && Data.Phase !== 'done') return;
  const changes = holdReduction(view, stack.ID, (serviceId) => isActive && hasRejectedVersion(view, stack, serviceId));
  if (changes.length > 0) batch.add({ preconditions: [], changes });
}

function hasRejectedVersion(view: View, stack: StoredStack, serviceId: string): boolean {
  const service = view.get('service', serviceId);
  if (service === undefined) return false;
  const entry = activeProgress(stack).find(({ Name }) => Name === nameOfSpec(service.Spec));
  if (entry?.State === 'waiting') return true;
  return [...view.tasksOfService(service.ID)].some(
    (task) => isLive(task) && !isTerminal(task.Status.State) && isDirty(view, service, task),
  );
}
