/**
 * The decisions of an operation that moves PostgreSQL to a new major version. See docs/design/databases.md.
 *
 * The operation belongs to a deployment. It fills a staged volume, so the old data stays untouched until the swap. The
 * deployment then gives the service its new spec, while the operation still holds the tasks.
 */
import type { Instant } from '../../../base/index.ts';
import {
  type DataUpgrade,
  isJob,
  isTerminal,
  STACK_LABEL,
  type StoredStack,
  sourceAs,
  stackId,
  type Task,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { dependentsOf } from '../../replicas/state/index.ts';
import { isDirty, isKnownReady, isLive } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { START_TIMEOUT_MS } from '../../volumes/holds/index.ts';
import { findVolumeRecord, replicasOf, replicasWithVolumes } from '../../volumes/records/index.ts';
import { backupRequest, backupStateOf, findRepository } from '../backups/index.ts';
import { impossible } from './errors.ts';
import { whenStopped } from './holds.ts';
import { findDownTarget } from './restore.ts';
import { planReplacement } from './restore-plan.ts';
import type { OperationPlan, Verdict } from './steps.ts';

/** @throws {RucheError} `volume-operation-impossible` */
export function planUpgrade(
  view: View,
  stack: StoredStack,
  { Service: name, Volume, Path }: DataUpgrade,
): OperationPlan {
  const [service] = view.byName('service', name);
  const [replica] = service === undefined ? [] : replicasOf(view, service);
  const node = view.get('node', replica?.runningTask?.NodeID ?? '');
  const record = node && findVolumeRecord(view, node.ID, Volume);
  if (service === undefined || replica?.slot === undefined || node === undefined || record === undefined)
    throw impossible(`${name} is not running`);

  const clients = dependentsOf(view, stack, name).flatMap((client) => view.byName('service', client));
  const ClientSlots = clients
    .filter(({ Spec }) => !isJob(Spec))
    .flatMap((client) => replicasOf(view, client).map(({ key }) => key));
  const { SpecVersion } = service.Internal;
  const plan = planReplacement(view, replicasWithVolumes(view), {
    source: { Kind: 'upgrade', ServiceID: service.ID, Slot: replica.slot, SpecVersion, Path, ClientSlots },
    node,
    origins: [],
    stack: stack.Spec.Name,
    volumes: [{ name: Volume, RecordID: record.ID }],
  });
  // A deployment has no caller who could be authorized for another stack.
  if (plan.services.some(({ Spec }) => Spec.Labels?.[STACK_LABEL] !== stack.Spec.Name))
    throw impossible(`a service outside the stack uses volume ${Volume}`);
  return plan;
}

/** Returns the deployment's entry for an operation, and whether that deployment is still active. */
function requestOf(view: View, { ID, Spec }: VolumeOperation) {
  const { Upgrades = [], Phase, Rollback } = view.get('stack', stackId(Spec.Stack ?? ''))?.Deployment ?? {};
  const upgrade = Upgrades.find(({ OperationID }) => OperationID === ID);
  return upgrade && { upgrade, isActive: Phase === 'rollout' && Rollback === undefined };
}

/** Returns why the operation must not replace the data. */
export function findLoss(view: View, operation: VolumeOperation): string | undefined {
  const { ServiceID, SpecVersion } = sourceAs('upgrade', operation);
  if (!requestOf(view, operation)?.isActive) return 'its deployment was canceled';
  if (view.get('service', ServiceID)?.Internal.SpecVersion !== SpecVersion) return 'the service was changed or removed';
  return findDownTarget(view, operation);
}

function tasksOf(view: View, operation: VolumeOperation): Task[] {
  const { ServiceID, Slot } = sourceAs('upgrade', operation);
  return [...view.tasksOfSlot(ServiceID, Slot)];
}

/** The old image must not start with the new data, so the tasks stay held until all of them have the new spec. */
export function whenSwitched(view: View, operation: VolumeOperation): Instant | undefined {
  const request = requestOf(view, operation);
  if (request !== undefined && !request.upgrade.IsSwitched) return undefined;
  const service = view.get('service', sourceAs('upgrade', operation).ServiceID);
  const waiting = tasksOf(view, operation).filter((task) => isLive(task) && !isTerminal(task.Status.State));
  if (service !== undefined && waiting.some((task) => isDirty(view, service, task))) return undefined;
  return whenStopped(view, operation);
}

/** The clients stay held until the new server is ready or has failed, because they would crash without it. */
export function whenOpen(view: View, operation: VolumeOperation): Instant {
  const { PhaseStartedAt: since = 0 } = operation.Status;
  const tasks = tasksOf(view, operation);
  const hasEnded = ({ Status, Internal }: Task) => isTerminal(Status.State) && Internal.AppliedAt > since;
  const isDecided =
    !tasks.some(isLive) || tasks.some((task) => hasEnded(task) || (isLive(task) && isKnownReady(view, task)));
  return isDecided ? 0 : since + START_TIMEOUT_MS;
}

/** Requests a backup, because the new image cannot open the files in the earlier ones. */
export function requestBackup(view: View, operation: VolumeOperation, { now }: WriteContext): Verdict {
  const { service, schedule, pendingRequest } = backupStateOf(view, sourceAs('upgrade', operation).ServiceID) ?? {};
  const isScheduled = service !== undefined && schedule !== undefined && findRepository(view) !== undefined;
  if (!isScheduled || pendingRequest !== undefined) return { state: 'settled' };
  const request = { ID: operation.ID, CopiesFiles: false, FollowsUpgrade: true } as const;
  return { state: 'settled', writes: [backupRequest(view, service, request, now)] };
}
