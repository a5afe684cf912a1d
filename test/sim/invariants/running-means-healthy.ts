import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/**
 * Checks that a task with a health check is only reported running after its container has been healthy. `convergence`
 * checks that unhealthy containers are stopped.
 */
export const runningMeansHealthy: Invariant = {
  name: 'running-means-healthy',
  description: 'a task whose container has a health check is not reported running before the container was healthy',
  observe: (world) => {
    /** Whether each task's container has ever been healthy. Only contains containers that have a health check. */
    const wasHealthy = new Map<string, boolean>();
    return {
      onContainerEvent: (host, { id, kind, labels }) => {
        const task = labels[TASK_ID_LABEL] ?? '';
        const status = host.engine.container(id)?.inspect().State.Health?.Status;
        if (status === 'healthy') wasHealthy.set(task, true);
        else if (kind === 'started' && status !== undefined && !wasHealthy.has(task)) wasHealthy.set(task, false);
      },
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.Status.State !== 'running') continue;
          if (changed.before?.Status.State !== 'running' && wasHealthy.get(changed.id) === false)
            world.fail('running-means-healthy', `task ${changed.id} is reported running but was never healthy`);
        }
      },
    };
  },
};
