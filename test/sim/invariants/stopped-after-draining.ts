import { compareStates, hasHttpRoutes } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { isQuiescentSince } from './quiescence.ts';

/** How long a stop may wait for responsive nodes to update their load balancers. A kernel update takes 0.15 s. */
const MAX_DRAIN_TIME: Micros = ms(3_000);
/** The last task of a version with routes stays this much longer, to serve its assets. */
const MAX_ASSET_TIME: Micros = ms(5_250);

/**
 * Checks that a task is only stopped after its endpoint is drained, and that draining is fast when all nodes respond.
 */
export const stoppedAfterDraining: Invariant = {
  name: 'stopped-after-draining',
  description: 'a running task gets its stop signal only after all load balancers have removed it, and soon afterward',
  observe: (world) => {
    const stopRequestedAt = new Map<string, Micros>();
    const routed = new Set<string>();
    return {
      onCommit: ({ changes }, view) => {
        for (const { table, id, before, after } of changes) {
          if (table !== 'task') continue;
          const template = after && view.template(after.ServiceID, after.Internal.SpecVersion);
          if (hasHttpRoutes(template?.ServiceLabels)) routed.add(id);
          else routed.delete(id);
          if (after === undefined) stopRequestedAt.delete(id);
          else if (
            isStopRequested(after.DesiredState) &&
            !(before !== undefined && isStopRequested(before.DesiredState))
          )
            stopRequestedAt.set(id, world.timeline.now);
        }
      },
      onTaskStopping: (host, taskId) => {
        const since = stopRequestedAt.get(taskId);
        // Only check the first attempt. A failed stop is retried much later.
        stopRequestedAt.delete(taskId);
        if (since === undefined || !isQuiescentSince(world, since)) return;
        const routingHost = [...world.hosts.values()].find(({ loadBalancers }) => loadBalancers.backends.has(taskId));
        if (routingHost !== undefined)
          world.fail(
            'stopped-after-draining',
            `task ${taskId} was stopped on ${host.name} while ${routingHost.name} still routed connections to it`,
          );
        const waited = world.timeline.now - since;
        if (waited > MAX_DRAIN_TIME + (routed.has(taskId) ? MAX_ASSET_TIME : 0))
          world.fail('stopped-after-draining', `task ${taskId} waited ${waited / 1000} ms for its stop signal`);
      },
    };
  },
};

function isStopRequested(desired: Parameters<typeof compareStates>[0]): boolean {
  return compareStates(desired, 'complete') > 0;
}
