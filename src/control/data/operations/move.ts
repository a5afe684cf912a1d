/**
 * The decisions of a move, which is an operation whose source is another node.
 *
 * One transaction hands the data over to the target. Before it, no task has used the copy, so after any failure the
 * tasks restart on the source. After it, a task may have written to the copy, so the data stays on the target;
 * `findFallback` has the one exception.
 */
import { type Instant, RucheError } from '../../../base/index.ts';
import {
  equalCanonical,
  isJob,
  isPromotion,
  type NodeId,
  nameOf,
  nodesOfOperation,
  sourceAs,
  type Task,
  type VolumeOperation,
  volumeAffinityOf,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { VOLUME_WAIT_MS } from '../../placement/scheduler/index.ts';
import { isFinished, specUnchanged } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import {
  dataRelocation,
  findVolumeLocations,
  findVolumeRecord,
  hasRun,
  oldCopyOf,
  type RelocatedVolume,
} from '../../volumes/records/index.ts';
import { budgetGuard, budgetRejection } from './move-budget.ts';
import { type MovePlan, planMove } from './move-plan.ts';
import { directReaders } from './readers.ts';
import * as start from './start.ts';
import type { Verdict } from './steps.ts';

/**
 * How long a target may be down before tasks that never ran there go back to the source. This is shortly before the
 * scheduler would stop waiting for the target and start them anywhere.
 */
const FALLBACK_DELAY_MS = VOLUME_WAIT_MS - 10_000;

const failed = (reason: string): Verdict => ({ state: 'failed', reason });

/** Describes a node or a service that the move needs, and that is gone. A verified copy no longer needs its source. */
export function findLoss(view: View, move: VolumeOperation): string | undefined {
  if (view.get('service', sourceAs('node', move).ServiceID) === undefined) return 'the service was removed';
  for (const { NodeID, Hostname } of move.Status.Phase === 'swapping' ? [move.Spec.Target] : nodesOfOperation(move)) {
    const node = view.get('node', NodeID);
    if (node === undefined) return `${Hostname} was removed`;
    if (node.Status.State === 'down') return `${Hostname} is down`;
  }
  return undefined;
}

/** Plans the move again, because services and nodes can change during a long copy. Returns a verdict if it cannot continue. */
function replan(view: View, { Spec }: VolumeOperation): MovePlan | Verdict {
  const { ServiceID, Slot: slot } = sourceAs('node', { Spec });
  const service = view.get('service', ServiceID);
  const target = view.get('node', Spec.Target.NodeID);
  // Wait for a target that is not ready, because it may only be reconnecting after an election, and the plan would
  // fail. `findLoss` aborts the move if the problem lasts.
  if (service === undefined || target?.Status.State !== 'ready') return { state: 'waiting' };
  let plan: MovePlan;
  try {
    plan = planMove(view, { service, slot, target, previous: Spec });
  } catch (error) {
    if (error instanceof RucheError && error.code === 'volume-operation-impossible') return failed(error.message);
    throw error;
  }
  if (!equalCanonical(essenceOf(plan.spec), essenceOf(Spec)))
    return failed('the volumes or the tasks that use them have changed in the meantime');
  return plan.rejection === undefined ? plan : failed(plan.rejection);
}

function essenceOf(Spec: VolumeOperation['Spec']) {
  const { NodeID, ServiceIDs } = sourceAs('node', { Spec });
  return { NodeID, ServiceIDs, Volumes: volumesOfOperation({ Spec }), HeldSlots: Spec.HeldSlots };
}

/** Lets the tasks stop if the plan still holds, and the availability budgets allow it. */
export function checkStop(view: View, move: VolumeOperation, { now }: WriteContext): Verdict {
  const plan = replan(view, move);
  if ('state' in plan) return plan;
  const obstacle = budgetRejection(view, plan.replicas, now);
  return obstacle === undefined ? { state: 'settled', writes: [budgetGuard(view, plan.replicas)] } : failed(obstacle);
}

/** Ties the tasks to the target in the transaction that releases them, so that none starts anywhere else. */
export function handOver(view: View, move: VolumeOperation, context: WriteContext): Verdict {
  const plan = replan(view, move);
  if ('state' in plan) return plan;
  const { node: target, spec } = plan;
  const source = sourceAs('node', move);
  const ranOnSource = (task: Task) =>
    task.NodeID === source.NodeID && (start.isSinceStop(task, move) || !isFinished(task));
  const writes: Transaction[] = [{ preconditions: [unchanged('node', target)], changes: [] }];
  for (const { service } of plan.replicas) {
    // A move stops only the jobs that were active at its stop, so another may have written to the source after the copy was verified.
    if (isJob(service.Spec) && [...view.tasksOfService(service.ID)].some(ranOnSource))
      return failed(`the job ${nameOf('service', service)} has run in the meantime`);
    writes.push({ preconditions: [specUnchanged(service)], changes: [] });
  }
  const relocated = arrivalsFrom(view, source.NodeID, move);
  const arrival = { nodeId: target.ID, relocated, slots: spec.MovedSlots, isPromotion: isPromotion(source) };
  writes.push(...directReaders(view, spec), dataRelocation(view, arrival, context));
  const OldCopies = volumesOfOperation(move).map((Name) => {
    const record = relocated.find(({ volume }) => volume.Name === Name)?.record;
    return record === undefined ? { Name, Hostname: source.Hostname } : oldCopyOf(view, record);
  });
  return { state: 'settled', status: { OldCopies }, writes };
}

/**
 * Returns the volumes whose records a move takes from a node. A volume that the tasks only read is not among them: it
 * is copied, and the original stays valid.
 */
function arrivalsFrom(view: View, nodeId: NodeId, { Spec }: VolumeOperation): RelocatedVolume[] {
  return Spec.Volumes.flatMap(({ Volume: volume }) => {
    const record = findVolumeRecord(view, nodeId, volume.Name);
    return record === undefined ? [] : [{ volume, record: record.Claims.length > 0 ? record : undefined }];
  });
}

/**
 * Returns the slots that go back to the source because the target is down, and the store time at which they do.
 *
 * With the default volume affinity, the scheduler eventually stops waiting for a target that stays down, and starts the
 * tasks anywhere. If none of them has run on the target, the source still has their current data, and is the better
 * choice. With the affinity `require`, the user has chosen to wait for the node.
 */
function findFallback(view: View, move: VolumeOperation) {
  const { NodeID: nodeId, ServiceIDs } = sourceAs('node', move);
  const target = view.get('node', move.Spec.Target.NodeID);
  if (view.get('node', nodeId) === undefined || target?.Status.State !== 'down') return undefined;
  const moved = volumesOfOperation(move);
  const slots = ServiceIDs.flatMap((id) => view.get('service', id) ?? []).flatMap(({ ID: ServiceID, Spec }) =>
    findVolumeLocations(view, ServiceID)
      .filter(({ NodeID, Volumes }) => NodeID === target.ID && Volumes.some((name) => moved.includes(name)))
      .map(({ Slot }) => ({ ServiceID, Slot, affinity: volumeAffinityOf(Spec) })),
  );
  const hasUsedCopy = (task: Task) => start.isSinceStop(task, move) && hasRun(task);
  const mayReturn = slots.every(
    ({ ServiceID, Slot, affinity }) =>
      affinity === 'prefer' && ![...view.tasksOfSlot(ServiceID, Slot)].some(hasUsedCopy),
  );
  if (slots.length === 0 || !mayReturn) return undefined;
  return { at: (target.Internal.DownSince ?? 0) + FALLBACK_DELAY_MS, nodeId, slots };
}

export function startDueAt(view: View, move: VolumeOperation): Instant {
  return Math.min(start.dueAt(view, move), findFallback(view, move)?.at ?? Number.POSITIVE_INFINITY);
}

export function concludeStart(view: View, move: VolumeOperation, context: WriteContext): Verdict {
  const verdict = start.conclude(view, move, context);
  const fallback = verdict.state === 'waiting' ? findFallback(view, move) : undefined;
  if (fallback === undefined || context.now < fallback.at) return verdict;
  const { NodeID, Hostname } = move.Spec.Target;
  const writes = [dataRelocation(view, { ...fallback, relocated: arrivalsFrom(view, NodeID, move) }, context)];
  return { state: 'aborted', reason: `${Hostname} went down before the tasks ran there`, writes };
}
