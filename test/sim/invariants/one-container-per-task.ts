import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/** A task has at most one container that runs, over all machines. */
export const oneContainerPerTask: Invariant = {
  name: 'one-container-per-task',
  about: 'at most one container of a task runs, wherever, whatever has crashed',
  observe: (world) => {
    const running = new Map<string, string>();
    return {
      container: (host, { kind, id, labels }) => {
        const task = labels[TASK_ID_LABEL];
        if (task === undefined) return;
        const own = `${host.name} ${id}`;
        if (kind === 'started') {
          const other = running.get(task);
          if (other !== undefined && other !== own)
            world.fail('one-container-per-task', `task ${task} runs on ${host.name} and already ran as ${other}`);
          running.set(task, own);
        } else if ((kind === 'died' || kind === 'removed') && running.get(task) === own) running.delete(task);
      },
    };
  },
};
