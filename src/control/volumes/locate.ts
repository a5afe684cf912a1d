import { RucheError } from '../../base/index.ts';
import {
  expandContainer,
  localVolumeMounts,
  type Node,
  runningSince,
  type ServiceId,
  type Task,
  type TaskTemplate,
  type VolumeSite,
  volumeLocationId,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isNewer, newestOf, slotRefOf } from '../tasks/index.ts';

/**
 * Returns where a slot last ran with local volumes, or `undefined` if it never did. The slot's tasks are consulted
 * too, because the stored record lags behind them.
 */
export function findVolumeSite(view: View, serviceId: ServiceId, slot: number): VolumeSite | undefined {
  const stored = view.get('volumeLocation', volumeLocationId(serviceId, slot));
  const last = newestOf([...view.tasksOfSlot(serviceId, slot)].filter((task) => hasUsedLocalVolumes(view, task)));
  const template = last && view.template(serviceId, last.Internal.SpecVersion);
  if (last?.NodeID === undefined || template === undefined) return stored;
  if (stored !== undefined && stored.TaskVersion >= last.Version.Index) return stored;
  const node = view.get('node', last.NodeID);
  return {
    NodeID: last.NodeID,
    Hostname: node?.Description?.Hostname ?? last.NodeID,
    Volumes: volumeNames(template, last, node),
    TaskVersion: last.Version.Index,
  };
}

/**
 * Reports whether a task ran with local volumes. A task that never reached the running state received no traffic, so
 * it does not tie its slot to a node on which it may be unable to start.
 */
export function hasUsedLocalVolumes(view: View, task: Task): boolean {
  if (!hasRun(task) || slotRefOf(task).kind !== 'slot') return false;
  return localVolumeMounts(view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec).length > 0;
}

/** A short job may complete before its agent reports it as running. */
export function hasRun(task: Task): boolean {
  return runningSince(task) !== undefined || task.Status.State === 'complete';
}

/** Reports whether a task's slot had an earlier task, which may have left data on a node. */
export function hasSlotHistory(view: View, task: Task): boolean {
  const stored = view.get('volumeLocation', volumeLocationId(task.ServiceID, task.Slot));
  if (stored !== undefined && (task.Version.Index === 0 || task.Version.Index > stored.TaskVersion)) return true;
  for (const other of view.tasksOfSlot(task.ServiceID, task.Slot)) if (isNewer(task, other)) return true;
  return false;
}

/** Returns the names of a task's local volumes as its node expanded them. */
function volumeNames(template: TaskTemplate, task: Task, node: Node | undefined): readonly string[] {
  const unexpanded = localVolumeMounts(template.Spec).map(({ Source = '' }) => ({ Source }));
  const distinct = (mounts: readonly { Source?: string }[]) => [...new Set(mounts.map(({ Source = '' }) => Source))];
  const { Hostname = '', Platform: { Architecture = '', OS = '' } = {} } = node?.Description ?? {};
  const nodeId = task.NodeID ?? '';
  const context = {
    Service: { ID: task.ServiceID, Name: template.ServiceName, Labels: template.ServiceLabels ?? {} },
    Node: { ID: nodeId, Hostname, Platform: { Architecture, OS } },
    Task: { ID: task.ID, Name: '', Slot: task.Slot === 0 ? nodeId : String(task.Slot) },
  };
  try {
    return distinct(expandContainer({ Mounts: unexpanded }, context).Mounts ?? []);
  } catch (error) {
    // The template may use a service label that has since been removed. The names only appear in messages.
    if (error instanceof RucheError && error.code === 'template-invalid') return distinct(unexpanded);
    throw error;
  }
}
