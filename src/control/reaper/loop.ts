import { isTerminal, type Service, type ServiceId, type Task, type TaskId } from '../../model/index.ts';
import type { Changed, Transaction } from '../../store/index.ts';
import { restingUntil } from '../allocator/index.ts';
import type { Loop } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isLive, parseSlotKey, type SlotKey, slotKeyOf } from '../tasks/index.ts';
import { isRolling } from '../update/index.ts';
import { earliest, settled, Worklist } from '../runtime/worklist.ts';
import { isUnwanted, remove, surplusHistory } from './decide.ts';

/**
 * Deletes tasks: unwanted ones once they ended, history beyond the limit. Looks only at slots that got a task or lost one, and at those of a
 * roll-out when it ends. A task whose addresses rest stays until they have: it is what says so.
 */
export function reapLoop(): Loop {
  const slots = new Worklist<SlotKey>('reap');
  const tasks = new Worklist<TaskId>('reap');

  /** Slots that were looked at during a roll-out, which may have needed more of their history than the limit. */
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
      // Once a leadership: history that the last leader did not come to.
      return eachInSteps(view.list('task'), markTask);
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    act(view, context) {
      const out: Transaction[] = [];
      tasks.decide(context, out, (id) => {
        const task = view.get('task', id);
        if (task === undefined || !isUnwanted(view, task)) return settled;
        const until = restingUntil(task) ?? context.now;
        return until > context.now ? { transactions: [], again: until } : { transactions: [remove(task)] };
      });
      const gone = new Set(out.flatMap(({ changes }) => changes.flatMap((c) => (c.kind === 'remove' ? [c.id] : []))));
      slots.decide(context, out, (key) => {
        const { serviceId, place } = parseSlotKey(key);
        const service = view.get('service', serviceId);
        if (service === undefined) return settled;
        if (isRolling(service))
          duringRollout.set(serviceId, (duringRollout.get(serviceId) ?? new Set<SlotKey>()).add(key));
        const surplus = surplusHistory(view, service, place).filter((task) => !gone.has(task.ID));
        const resting = surplus.map(restingUntil).filter((until) => until !== undefined && until > context.now);
        const rested = surplus.filter((task) => (restingUntil(task) ?? context.now) <= context.now);
        return { transactions: rested.map(remove), again: earliest(...resting) };
      });
      return out;
    },
    nextDeadline: () => earliest(tasks.nextDeadline(), slots.nextDeadline()),
  };
}
