import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/** Checks that a task has at most one running container across all hosts. */
export const oneContainerPerTask: Invariant = {
  name: 'one-container-per-task',
  description: 'a task has at most one running container across all hosts, even after crashes',
  observe: (world) => {
    const running = new Map<string, string>();
    return {
      onContainerEvent: (host, { kind, id, labels }) => {
        const task = labels[TASK_ID_LABEL];
        if (task === undefined) return;
        const containerKey = `${host.name} ${id}`;
        if (kind === 'started') {
          const other = running.get(task);
          if (other !== undefined && other !== containerKey)
            world.fail(
              'one-container-per-task',
              `task ${task} started on ${host.name} while it was already running as ${other}`,
            );
          running.set(task, containerKey);
        } else if ((kind === 'died' || kind === 'removed') && running.get(task) === containerKey) running.delete(task);
      },
    };
  },
};
