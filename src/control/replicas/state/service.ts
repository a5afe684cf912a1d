import { desiredReplicas, type Service, serviceModeKind, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isInCurrentIteration, mayRunGlobal, slotKeyOf } from '../tasks/index.ts';
import { type Observation, type ReplicaState, replicaState } from './state.ts';

interface Slots {
  /** The tasks of each replica that has any. A replica that was scaled away, or whose node is not eligible, is left out. */
  readonly slots: ReadonlyArray<readonly Task[]>;
  /** The number of replicas that the service should have. */
  readonly desired: number;
  /** The number of tasks and nodes that were read. */
  readonly scanned: number;
}

/** Groups the tasks of a service by replica. Reads all its tasks, and all nodes if it is global. */
export function slotsOf(view: View, service: Service): Slots {
  const { Cron, SkippedRun } = service.Internal;
  if (Cron !== undefined || SkippedRun === 'iteration' || SkippedRun === 'no-tasks')
    return { slots: [], desired: 0, scanned: 0 };
  const tasks = [...view.tasksOfService(service.ID)];
  const nodes = serviceModeKind(service.Spec).startsWith('global') ? eligibleNodes(view, service) : undefined;
  const isOnEligibleNode = (task: Task) => nodes === undefined || nodes.has(task.NodeID ?? '');
  const relevant = tasks.filter(
    (task) => task.DesiredState !== 'remove' && isInCurrentIteration(service, task) && isOnEligibleNode(task),
  );
  return {
    slots: [...Map.groupBy(relevant, slotKeyOf).values()],
    desired: nodes?.size ?? desiredReplicas(service.Spec),
    scanned: tasks.length + (nodes === undefined ? 0 : view.count('node')),
  };
}

/** Like `slotsOf`, but with the state of each replica. There are fewer than `desired` while some have no task yet. */
export function replicasOf(
  view: View,
  service: Service,
  observation: Observation,
): Omit<Slots, 'slots'> & { readonly replicas: readonly ReplicaState[] } {
  const { slots, ...counts } = slotsOf(view, service);
  return { ...counts, replicas: slots.map((slot) => replicaState(view, service, slot, observation)) };
}

function eligibleNodes(view: View, service: Service): ReadonlySet<string> {
  return new Set([...view.list('node')].filter((node) => mayRunGlobal(service, node)).map(({ ID }) => ID));
}
