import type { ServiceId, Task } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, Worklist } from '../../runtime/worklist.ts';
import { allOf } from '../../runtime/writes.ts';
import { claimsPrimary, isLive, replaceTask } from '../tasks/index.ts';

/** Creates the loop that keeps `IsPrimary` on at most one task of each service. */
export function primaryLoop(): Loop {
  const services = new Worklist<ServiceId>('primary');
  /** The services in which a task claims the role without having it. Only their choice depends on nodes. */
  const contested = new Set<ServiceId>();

  const affectedServices = (changed: Changed): readonly ServiceId[] => {
    if (changed.table === 'node') return [...contested];
    const task = changed.table === 'task' ? [changed.before, changed.after].find(isInvolved) : undefined;
    return task === undefined ? [] : [task.ServiceID];
  };

  const decide = (view: View, id: ServiceId): Decision => {
    const tasks = [...view.tasksOfService(id)];
    const claimants = tasks.filter((task) => claimsPrimary(view, task));
    const chosen = choosePrimary(view, claimants);
    if (claimants.some((task) => task !== chosen)) contested.add(id);
    else contested.delete(id);
    const writes = tasks.flatMap((task) => setRole(task, task === chosen));
    // One transaction moves the role, so that no state has two primaries.
    return { transactions: writes.length > 0 ? [allOf(writes)] : [], more: writes.length > 0, scanned: tasks.length };
  };

  const loop = keyedLoop({
    name: 'primary',
    keys: services,
    start(view) {
      contested.clear();
      return eachInSteps(view.list('task'), (task) => {
        if (isInvolved(task)) services.mark(task.ServiceID);
      });
    },
    mark(changed) {
      for (const id of affectedServices(changed)) services.mark(id);
    },
    decide,
  });
  return { ...loop, dependsOn: (changed) => affectedServices(changed).length > 0 };
}

function isInvolved(task: Task | undefined): boolean {
  return task?.Internal.IsPrimary === true || task?.Status.Probes?.Primary?.State === 'passing';
}

/**
 * The current primary wins while it is reachable, so a former one that returns with an outdated claim gets nothing. Without a
 * successor, it stays in any case: its node may have lost only its daemon.
 */
function choosePrimary(view: View, claimants: readonly Task[]): Task | undefined {
  const current = claimants.find(({ Internal }) => Internal.IsPrimary);
  const reachable = claimants.filter((task) => isReachable(view, task)).sort((a, b) => a.Slot - b.Slot);
  if (current !== undefined && reachable.includes(current)) return current;
  return reachable.find(isLive) ?? reachable[0] ?? current;
}

function isReachable(view: View, { NodeID, Status }: Task): boolean {
  const node = view.get('node', NodeID ?? '');
  if (node === undefined || node.Status.State === 'down' || node.Internal.IsIsolated) return false;
  return Status.Probes?.Primary?.CannotRun !== true;
}

function setRole(task: Task, isChosen: boolean): Transaction[] {
  const { IsPrimary: wasChosen = false, ...others } = task.Internal;
  if (wasChosen === isChosen) return [];
  return [replaceTask(task, { ...task, Internal: isChosen ? { ...others, IsPrimary: true } : others })];
}
