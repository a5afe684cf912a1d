import { type TaskId, taskIdOf } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';
import { QUIESCENCE_DELAY } from './quiescence.ts';

/**
 * Limit from a container's exit until all nodes have removed its endpoint. The report, commit, message and kernel
 * update normally take 0.5 s.
 */
const REMOVED_WITHIN: Micros = ms(3_000);

/**
 * An engine that hangs or drops events hides the exit until the agent next lists containers. The agent lists every 30
 * s, with a 30 s timeout.
 */
const RESYNC_INTERVAL: Micros = ms(30_000);

/**
 * Checks that DNS records and load balancers only point to running containers. Only a fault on one of the two nodes or
 * on a manager may delay the removal.
 */
export const dnsResolvesToRunningTasks: Invariant = {
  name: 'dns-resolves-to-running-tasks',
  description: 'no node resolves or load-balances to a task for long after its container has exited',
  observe: (world) => {
    const exits = new Map<TaskId, { readonly at: Micros; readonly on: Host }>();
    return {
      onContainerEvent: (host, { kind, labels }) => {
        const taskId = taskIdOf(labels);
        if (taskId === undefined) return;
        if (kind === 'started') exits.delete(taskId);
        else if (kind === 'died') exits.set(taskId, { at: world.timeline.now, on: host });
      },
      onTick: () => {
        const { now } = world.timeline;
        for (const [taskId, { at, on }] of exits) {
          if (now - at < REMOVED_WITHIN) continue;
          const routingHosts = [...world.hosts.values()].filter(({ loadBalancers }) =>
            loadBalancers.backends.has(taskId),
          );
          if (routingHosts.length === 0) exits.delete(taskId);
          const detectedBy = at > on.faultFreeFrom + QUIESCENCE_DELAY ? 0 : on.faultFreeFrom + RESYNC_INTERVAL;
          const staleHost = routingHosts.find(
            (host) => now > Math.max(world.faultFreeSince(host), detectedBy) + QUIESCENCE_DELAY + REMOVED_WITHIN,
          );
          if (staleHost !== undefined)
            world.fail(
              'dns-resolves-to-running-tasks',
              `${staleHost.name} still routes to task ${taskId}, whose container has exited`,
            );
        }
      },
    };
  },
};
