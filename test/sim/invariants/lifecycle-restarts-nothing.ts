import { ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** A fault can get a node marked down until this long after it ends. See `node-status-accurate.ts`. */
const FAULT_RECOVERY_TIME = ms(45_000);

const NAME = 'lifecycle-restarts-nothing';

/**
 * Checks that joins, promotions, demotions, certificate renewals, graceful restarts and leaves harm no task. They could
 * do so in two ways: the node is marked down, which replaces all its tasks, or its agent stops a task on its own.
 */
export const lifecycleRestartsNothing: Invariant = {
  name: NAME,
  description: 'routine node operations mark no node down and stop no task, except on a node that leaves',
  observe: (world) => ({
    onCommit: ({ changes }) => {
      for (const changed of changes) {
        if (changed.table !== 'node' || changed.after?.Status.State !== 'down') continue;
        if (changed.before?.Status.State === 'down' || !hasOnlyRoutineOperations(world)) continue;
        const host = [...world.hosts.values()].find(({ nodeId }) => nodeId === changed.id);
        if (host?.isLeaving === false) world.fail(NAME, `${host.name} was marked down during routine operations`);
      }
    },
    onTaskStopping: (host, taskId) => {
      const task = world.view()?.get('task', taskId);
      if (task?.DesiredState !== 'running' || task.NodeID !== host.nodeId || host.isLeaving) return;
      if (!hasOnlyRoutineOperations(world)) return;
      const container = host.engine.container(task.Status.ContainerStatus?.ContainerID ?? '')?.inspect();
      if (container?.State.Running === true && container.State.Health?.Status !== 'unhealthy')
        world.fail(NAME, `${host.name} stopped the healthy task ${taskId}, which should keep running`);
    },
    onLeft: (host) => {
      const { length } = host.engine.containers();
      if (length > 0 && hasOnlyRoutineOperations(world))
        world.fail(NAME, `${host.name} still has ${length} containers after it left`);
    },
  }),
};

function hasOnlyRoutineOperations({ hosts, timeline }: World): boolean {
  return [...hosts.values()].every(({ disruptedUntil }) => timeline.now > disruptedUntil + FAULT_RECOVERY_TIME);
}
