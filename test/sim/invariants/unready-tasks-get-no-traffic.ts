import { failsReadiness, type Task, type TaskId } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { QUIESCENCE_DELAY } from './quiescence.ts';

/** The limit from the commit of a loss of readiness until all nodes have applied it. */
const REMOVED_WITHIN: Micros = ms(3_000);

/** Checks that load balancers drop a task that is not ready. Only a fault on that node or a manager may delay that. */
export const unreadyTasksGetNoTraffic: Invariant = {
  name: 'unready-tasks-get-no-traffic',
  description: 'no node load-balances to a task for long after it has lost its readiness',
  observe: (world) => {
    const unreadySince = new Map<TaskId, Micros>();
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const id = changed.id as TaskId;
          if (!isUnready(changed.after)) {
            unreadySince.delete(id);
          } else if (!unreadySince.has(id)) {
            unreadySince.set(id, world.timeline.now);
            world.count('branch task lost its readiness');
          }
        }
      },
      // Entries that are committed during a leader change are not observed one by one.
      onLeaderServing: (_before, view) => {
        for (const id of unreadySince.keys()) if (!isUnready(view.get('task', id))) unreadySince.delete(id);
      },
      onTick: () => {
        for (const [id, since] of unreadySince)
          for (const host of world.hosts.values()) {
            const dueAt = Math.max(since, world.faultFreeSince(host) + QUIESCENCE_DELAY) + REMOVED_WITHIN;
            if (host.loadBalancers.backends.has(id) && world.timeline.now > dueAt)
              world.fail('unready-tasks-get-no-traffic', `${host.name} still routes to task ${id}, which is not ready`);
          }
      },
    };
  },
};

function isUnready(task: Task | undefined): boolean {
  return task?.Status.State === 'running' && failsReadiness(task.Status);
}
