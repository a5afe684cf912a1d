import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/** A task with a health check runs only once its container has been healthy. (That an unhealthy one goes, convergence sees.) */
export const runningMeansHealthy: Invariant = {
  name: 'running-means-healthy',
  about: 'a task whose container has a health check is not reported running before the container was healthy',
  observe: (world) => {
    /** By task: whether its container has ever been healthy; of containers with a check alone. */
    const wasHealthy = new Map<string, boolean>();
    return {
      container: (host, { id, kind, labels }) => {
        const task = labels[TASK_ID_LABEL] ?? '';
        const status = host.engine.container(id)?.inspect().State.Health?.Status;
        if (status === 'healthy') wasHealthy.set(task, true);
        else if (kind === 'started' && status !== undefined && !wasHealthy.has(task)) wasHealthy.set(task, false);
      },
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.Status.State !== 'running') continue;
          if (changed.before?.Status.State !== 'running' && wasHealthy.get(changed.id) === false)
            world.fail('running-means-healthy', `task ${changed.id} is said to run and was never healthy`);
        }
      },
    };
  },
};
