import { isTerminal, type Service, type ServiceId, type Task, type TaskId } from '../../../model/index.ts';
import type { Changed, Transaction } from '../../../store/index.ts';
import { taskCooldownEnd } from '../../network/allocator/index.ts';
import { isLive, isRolling, parseSlotKey, type SlotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { HistoryTrimmer } from './capacity.ts';
import { deleteTask, shouldDelete, surplusHistory } from './decide.ts';

/**
 * Creates the loop that deletes removed tasks after they terminate, and history beyond the retention limit.
 *
 * It checks only slots that gained or lost a task, and the slots of a rolling update when the update ends. A task is
 * kept while its addresses are in cooldown, because it is the only record of that cooldown. When the managers run short of
 * memory for tasks, it checks every slot that has history.
 */
export function reapLoop(): Loop {
  const slots = new Worklist<SlotKey>('reap');
  const tasks = new Worklist<TaskId>('reap');
  const trimmer = new HistoryTrimmer();

  /** Slots that were checked during a rolling update, which may have kept more history than the limit allows. */
  const duringRollout = new Map<ServiceId, Set<SlotKey>>();

  const markService = (id: ServiceId, service: Service | undefined) => {
    if (service !== undefined && isRolling(service)) return;
    for (const key of duringRollout.get(id) ?? []) slots.mark(key);
    duringRollout.delete(id);
  };

  const markTask = (task: Task) => {
    if (task.DesiredState === 'remove' || isTerminal(task.Status.State)) tasks.mark(task.ID);
    if (!isLive(task)) slots.mark(slotKeyOf(task));
  };

  const markChanged = (changed: Changed) => {
    trimmer.mark(changed);
    if (changed.table === 'service') markService(changed.id as ServiceId, changed.after);
    if (changed.table !== 'task' || changed.after === undefined) return;
    markTask(changed.after);
    if (changed.before === undefined) slots.mark(slotKeyOf(changed.after));
  };

  return {
    name: 'reap',
    start(view) {
      tasks.clear();
      slots.clear();
      duringRollout.clear();
      trimmer.clear();
      // Pick up any history that the previous leader did not prune.
      return eachInSteps(view.list('task'), markTask);
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    reconcile(view, context) {
      const hasStartedTrimming = trimmer.update(view);
      if (hasStartedTrimming) for (const task of view.list('task')) markTask(task);
      const out: Transaction[] = [];
      tasks.decide(context, out, (id) => {
        const task = view.get('task', id);
        if (task === undefined || !shouldDelete(view, task)) return settled;
        const until = taskCooldownEnd(task) ?? context.now;
        return until > context.now ? { transactions: [], recheckAt: until } : { transactions: [deleteTask(task)] };
      });
      const deleted = new Set(
        out.flatMap(({ changes }) => changes.flatMap((c) => (c.kind === 'remove' ? [c.id] : []))),
      );
      slots.decide(context, out, (key) => {
        const { serviceId, slotRef } = parseSlotKey(key);
        const service = view.get('service', serviceId);
        if (service === undefined) return settled;
        if (isRolling(service))
          duringRollout.set(serviceId, (duringRollout.get(serviceId) ?? new Set<SlotKey>()).add(key));
        const surplus = surplusHistory(view, service, slotRef, trimmer.isTrimming).filter(
          (task) => !deleted.has(task.ID),
        );
        const cooldownEnds = surplus.map(taskCooldownEnd).filter((until) => until !== undefined && until > context.now);
        const deletable = surplus.filter((task) => (taskCooldownEnd(task) ?? context.now) <= context.now);
        return { transactions: deletable.map(deleteTask), recheckAt: earliest(...cooldownEnds) };
      });
      return out;
    },
    nextDeadline: () => earliest(tasks.nextDeadline(), slots.nextDeadline()),
  };
}
