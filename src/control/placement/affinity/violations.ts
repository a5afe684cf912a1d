import { isJob, restartPolicy, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isReplicated, slotRefOf } from '../../replicas/tasks/index.ts';
import { findVolumeLocation } from '../../volumes/records/index.ts';
import { type Relations, relationsOf } from '../groups/index.ts';
import { AffinityCheck, type Unmet } from './check.ts';
import { dataLocations, isActive, keepsTasks, type Locate, locateInStore } from './locate.ts';

/** An active task on a node that a required rule excludes. */
export interface Violation extends Unmet {
  readonly service: Service;
  readonly task: Task;
  /** Why the task must stay where it is, or `undefined` if it can be replaced. */
  readonly obstacle: string | undefined;
}

/** Returns the tasks of a service that violate a required rule. Reads the tasks of all related services. */
export function affinityViolations(view: View, service: Service): readonly Violation[] {
  const relations = relationsOf(view, service);
  return relations === undefined ? [] : findViolations(view, relations, locateInStore(view));
}

export function findViolations(view: View, relations: Relations, locate: Locate): readonly Violation[] {
  const { service } = relations;
  const check = new AffinityCheck(view, relations, locate);
  const followsData = dataLocations(view, service).length > 0;
  const violations: Violation[] = [];
  for (const task of view.tasksOfService(service.ID)) {
    // A global task has no other node to go to, so its conflicts are reported on the other service.
    if (!isActive(task) || slotRefOf(task).kind !== 'slot') continue;
    const node = view.get('node', task.NodeID ?? '');
    const unmet = node !== undefined && keepsTasks(node) ? check.violated(node) : undefined;
    if (unmet === undefined) continue;
    const hasData = followsData && findVolumeLocation(view, service.ID, task.Slot)?.NodeID === task.NodeID;
    violations.push({ ...unmet, service, task, obstacle: hasData ? HAS_DATA : lifecycleObstacle(service) });
  }
  return violations;
}

const HAS_DATA = 'its local volumes are there';

function lifecycleObstacle(service: Service): string | undefined {
  if (isJob(service.Spec) || !isReplicated(service)) return 'a job is not interrupted';
  const runsOnce = restartPolicy(service.Spec.TaskTemplate ?? {}).condition === 'none';
  return runsOnce ? 'its restart condition is none' : undefined;
}
