import { type NodeId, restartPolicy, type ServiceId, type Task, volumeAffinityOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { cachedToleratedConditions, slotRefOf } from '../tasks/index.ts';
import { findVolumeSite } from '../volumes/index.ts';
import { Candidate } from './candidate.ts';
import { createEntry } from './node-set.ts';
import { rejectionReasons } from './reasons.ts';
import { type Request, ServiceStates, withTolerated } from './request.ts';

/** What a drain would do to one task. */
export interface DrainOutcome {
  readonly serviceId: ServiceId;
  readonly outcome: 'moves' | 'moves-without-data' | 'stops' | 'pending';
  readonly reason: string;
}

/**
 * Predicts what a drain does to each active task of a node. It places the tasks one after another with the scheduler's
 * filters, so their reservations add up. The scheduler may use another order. Scans all nodes and their tasks.
 */
export function previewDrain(view: View, nodeId: NodeId): readonly DrainOutcome[] {
  const services = new ServiceStates();
  const candidates = [...view.list('node')]
    .map((node, index) => new Candidate(node, index))
    .filter(({ node, isReady }) => isReady && node.ID !== nodeId);
  for (const candidate of candidates)
    for (const task of view.tasksOfNode(candidate.node.ID)) {
      const entry = createEntry(view, task, services);
      if (entry !== undefined) candidate.reserve(entry);
    }
  return [...view.tasksOfNode(nodeId)].flatMap((task) => {
    const entry = createEntry(view, task, services);
    return entry?.active ? [{ serviceId: task.ServiceID, ...move(view, task, entry.request, candidates) }] : [];
  });
}

/** Reserves a place for the replacement of a task, if it gets one. */
function move(
  view: View,
  task: Task,
  request: Request,
  candidates: readonly Candidate[],
): Omit<DrainOutcome, 'serviceId'> {
  const service = view.get('service', task.ServiceID);
  if (service === undefined) return { outcome: 'stops', reason: 'the service was removed' };
  if (slotRefOf(task).kind !== 'slot') return { outcome: 'stops', reason: 'the service is global' };
  if (restartPolicy(view.template(service.ID, task.Internal.SpecVersion)?.Spec ?? {}).condition === 'none')
    return { outcome: 'stops', reason: 'the restart condition is none' };
  const hasData = findVolumeSite(view, service.ID, task.Slot)?.NodeID === task.NodeID;
  if (hasData && volumeAffinityOf(service.Spec) === 'require')
    return { outcome: 'pending', reason: 'the service requires its volumes on this node' };

  const preferred = candidates.toSorted(
    (a, b) => request.service.activeOn(a) - request.service.activeOn(b) || a.activeTasks - b.activeTasks,
  );
  const lastResort = withTolerated(request, cachedToleratedConditions(view));
  let fewest: readonly string[] | undefined;
  for (const candidate of preferred) {
    const reasons = rejectionReasons(candidate, lastResort);
    if (reasons.length === 0) {
      const generic = candidate.chooseGeneric(request.requirements);
      candidate.reserve({ request, active: true, generic });
      return hasData
        ? { outcome: 'moves-without-data', reason: 'the volumes stay on this node' }
        : { outcome: 'moves', reason: 'another node has room' };
    }
    if (fewest === undefined || reasons.length < fewest.length) fewest = reasons.map(({ text }) => text);
  }
  return { outcome: 'pending', reason: fewest?.join('; ') ?? 'no other node is available' };
}
