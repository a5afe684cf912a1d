/** Runs the upgrades of databases with which a deployment starts, one at a time. See docs/design/databases.md. */
import { assert, formatBytes, type Instant, plainMessageOf, RucheError } from '../../../../base/index.ts';
import {
  type DataUpgrade,
  type Explanation,
  endedOnItsOwn,
  joinAdvice,
  keptCopyId,
  type RevisionService,
  type StoredStack,
  sourceAs,
  stackId,
  type TakenSnapshot,
  type TaskTemplate,
  taskSpecOf,
  type VolumeOperation,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isKnownReady, isLive } from '../../../replicas/tasks/index.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack, withLatestRecord } from '../revisions/lookup.ts';
import { describeDataRollback, failDeployment, stopDeployment, withNote } from './fail-deployment.ts';
import { withDeployment, withPause, withState } from './progress.ts';
import { followOperation, type OperationContext, startOperation } from './run-operation.ts';
import { writeService } from './write-service.ts';

/** A failed or canceled upgrade waits at most this long for the old server. */
const MAX_RESTART_MS = 120_000;

/** Returns the version of a service to which an operation upgrades its data, unless the deployment has dropped it. */
function upgradedServiceOf(
  view: View,
  { ID, Spec }: Pick<VolumeOperation, 'ID' | 'Spec'>,
): RevisionService | undefined {
  const stack = view.get('stack', stackId(Spec.Stack ?? ''));
  const upgrade = stack?.Deployment.Upgrades?.find(({ OperationID }) => OperationID === ID);
  if (stack === undefined || upgrade === undefined) return undefined;
  const { Services } = contentOf(view, stack, latestRecord(stack).Number);
  return Services.find((service) => nameOfSpec(service.Spec) === upgrade.Service);
}

/** Returns the template that the tasks of an upgraded service will have. It is `undefined` for any other operation. */
export function templateOfUpgrade(
  view: View,
  operation: Pick<VolumeOperation, 'ID' | 'Spec'>,
): TaskTemplate | undefined {
  const { Source } = operation.Spec;
  const old = Source.Kind === 'upgrade' ? view.template(Source.ServiceID, Source.SpecVersion) : undefined;
  const upgraded = old && upgradedServiceOf(view, operation);
  if (old === undefined || upgraded === undefined) return undefined;
  const { Spec, Pin, Credentials } = upgraded;
  return {
    ServiceID: old.ServiceID,
    SpecVersion: 0,
    ServiceName: old.ServiceName,
    ServiceLabels: Spec.Labels ?? {},
    Spec: taskSpecOf(Spec),
    ...(Credentials && { Credentials }),
    ...(Pin && { Image: { State: 'pinned', Pin } }),
    Internal: old.Internal,
  };
}

export function startUpgrade(stack: StoredStack, upgrade: DataUpgrade, step: OperationContext): StoredStack {
  const planned = stack.Deployment.Services.find(({ Name }) => Name === upgrade.Service);
  if (servicesOfStack(step.view, stack.Spec.Name).get(upgrade.Service)?.Version.Index !== planned?.Version)
    return fail(stack, upgrade, 'someone else changed or removed the service', step);
  const start = startOperation(stack, { kind: 'upgrade', upgrade }, step);
  assert(start.state !== 'needless', 'an upgrade always has work to do');
  if (start.state === 'started') return withFirst(stack, { ...upgrade, OperationID: start.id });
  return start.state === 'waiting' ? withPause(stack, start.reason) : fail(stack, upgrade, start.reason, step);
}

/**
 * Follows the operation of an upgrade. This continues after a cancellation, because the operation may already be
 * replacing the data, and the service must then get the image that can open it.
 */
export function awaitUpgrade(stack: StoredStack, upgrade: DataUpgrade, step: OperationContext): StoredStack {
  const result = followOperation(step.view, upgrade.OperationID);
  if (result.state === 'failed') {
    if (result.operation !== undefined && !upgrade.IsSwitched && isRestarting(step.view, result.operation, step.now))
      return withPause(stack, `waiting until ${upgrade.Service} is ready again with ${upgrade.From}`);
    return fail(stack, upgrade, result.reason, step);
  }
  const { operation } = result;
  if (operation.Status.Phase === 'switching' && !upgrade.IsSwitched)
    return switchService(stack, upgrade, operation, step);
  if (result.state === 'running') return withPause(stack, describeProgress(upgrade, operation));
  return withDeployment(withFirst(stack, undefined), { ProgressAt: step.now });
}

/** Reports whether the old server, which a failed operation has stopped, is still on its way back. */
function isRestarting(view: View, operation: VolumeOperation, now: Instant): boolean {
  const { StoppedAt, FinishedAt = 0 } = operation.Status;
  const isNodeReady = view.get('node', operation.Spec.Target.NodeID)?.Status.State === 'ready';
  if (StoppedAt === undefined || !isNodeReady || now > FinishedAt + MAX_RESTART_MS) return false;
  const { ServiceID, Slot } = sourceAs('upgrade', operation);
  const tasks = [...view.tasksOfSlot(ServiceID, Slot)];
  const hasFailed = tasks.some((task) => endedOnItsOwn(task) && task.Internal.AppliedAt > FinishedAt);
  const live = tasks.filter(isLive);
  return !hasFailed && live.length > 0 && !live.some((task) => isKnownReady(view, task));
}

function describeProgress({ Service, To }: DataUpgrade, { Status }: VolumeOperation): string {
  const { Phase, ProgressBytes, TotalBytes = 0, Error: problem } = Status;
  const amount =
    ProgressBytes === undefined ? '' : `, ${formatBytes(ProgressBytes)} of a database of ${formatBytes(TotalBytes)}`;
  const activities: Partial<Record<typeof Phase, string>> = {
    staging: 'trying the new image, while the old one serves',
    stopping: 'stopping the writers',
    upgrading: `copying and comparing the data${amount}`,
    starting: 'waiting until it is stable, and any standby has the new data',
  };
  return `upgrading ${Service} to ${To}: ${problem ?? activities[Phase] ?? 'switching'}`;
}

function switchService(
  before: StoredStack,
  upgrade: DataUpgrade,
  operation: VolumeOperation,
  step: OperationContext,
): StoredStack {
  const { view, batch, now } = step;
  const live = servicesOfStack(view, before.Spec.Name).get(upgrade.Service);
  const desired = upgradedServiceOf(view, operation);
  assert(desired !== undefined, 'an upgraded service is in the revision', { service: upgrade.Service });
  const Services = before.Deployment.Services.map((entry) =>
    entry.Name === upgrade.Service
      ? ({ ...withState(entry, 'rolling'), StartedAt: now, HasTouchedData: true } as const)
      : entry,
  );
  const switched = withFirst(withDeployment(before, { Services }), { ...upgrade, IsSwitched: true });
  const restorable = withRestorableData(switched, upgrade, operation);
  const stack = withNote(restorable, describeResult(restorable, upgrade));
  const stop = (Message: string) =>
    stopDeployment(stack, { Service: upgrade.Service, Message }, 'The stack was not rolled back.');
  if (live === undefined) return stop('someone else removed it during the deployment');
  try {
    // The write is that of a rollback, which has no canary.
    batch.add(writeService(view, { live, desired, restarts: false, isRollback: true }, step).transaction);
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return stop(`its data is upgraded, but it cannot be updated: ${plainMessageOf(error)}`);
  }
  return isActive(stack) ? stack : stop('its data had already been upgraded');
}

function describeResult(stack: StoredStack, { Service, From, To }: DataUpgrade): Explanation {
  const result = `${Service} has the data in ${To}, with the same number of rows in each table. That of ${From} stays in the trash for seven days.`;
  return joinAdvice([result, describeDataRollback(stack) ?? []].flat(), ' ');
}

/**
 * Lets `ruche rollback --data` restore the replaced volume, which has every write up to the switch, and needs no
 * snapshots. If the release has a snapshot of a larger group, that stays, because it shows all volumes at one instant.
 */
function withRestorableData(
  stack: StoredStack,
  { Volume: Name }: DataUpgrade,
  operation: VolumeOperation,
): StoredStack {
  const { Snapshots = [] } = latestRecord(stack);
  const { FormerRecords = [], PhaseStartedAt: At = 0 } = operation.Status;
  const covering = Snapshots.find((snapshot) => volumesOfSnapshot(snapshot).includes(Name));
  const record = FormerRecords.find((former) => former.Name === Name);
  if (record === undefined || (covering !== undefined && covering.Volumes.length > 1)) return stack;
  const { ID: RecordID, NodeID, Generation } = record;
  const IDs = [keptCopyId(Name, operation.ID)];
  const replaced: TakenSnapshot = { State: 'taken', NodeID, Volumes: [{ Name, RecordID, Generation }], At, IDs };
  return withLatestRecord(stack, { Snapshots: [...Snapshots.filter((each) => each !== covering), replaced] });
}

function isActive({ Deployment }: StoredStack): boolean {
  return Deployment.Phase === 'rollout' && Deployment.Rollback === undefined;
}

function fail(
  before: StoredStack,
  { Service, To }: DataUpgrade,
  reason: string,
  { view, now }: OperationContext,
): StoredStack {
  const stack = withDeployment(before, { Upgrades: [], ProgressAt: now });
  if (!isActive(stack)) return stack;
  return failDeployment(view, stack, { Service, Message: `the upgrade to ${To} failed: ${reason}` }, now);
}

/** Replaces or removes the first of the remaining upgrades. */
function withFirst(stack: StoredStack, upgrade: DataUpgrade | undefined): StoredStack {
  const { Upgrades: [, ...rest] = [] } = stack.Deployment;
  return withDeployment(stack, { Upgrades: upgrade === undefined ? rest : [upgrade, ...rest] });
}
