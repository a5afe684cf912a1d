import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import { ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

/**
 * How long a container may keep running after its task is gone. This covers the longest timeouts of consecutive hanging
 * calls, plus the longest retry backoff.
 */
const STOPPED_WITHIN = ms(200_000);

/** Checks that every running container belongs to a task of that node and to a service that still exists. */
export const noStrayContainer: Invariant = {
  name: 'no-stray-container',
  description: 'a container is stopped in time after its task or service is removed',
  observe: (world) => {
    const straySince = new Map<string, number>();
    const check = (host: Host, isExpected: (task: string) => boolean) => {
      for (const container of host.engine.containers()) {
        const key = `${host.name} ${container.id}`;
        if (!container.isRunning || isExpected(container.create.Labels?.[TASK_ID_LABEL] ?? '')) {
          straySince.delete(key);
          continue;
        }
        const first = straySince.get(key) ?? world.timeline.now;
        straySince.set(key, first);
        if (world.timeline.now - Math.max(first, world.faultFreeSince(host)) > STOPPED_WITHIN)
          world.fail('no-stray-container', `${container.name} still runs on ${host.name}`);
      }
    };
    return {
      onTick: (view) => {
        if (view === undefined) return;
        for (const host of world.hosts.values()) {
          check(host, (id) => {
            const task = view.get('task', id);
            return task?.NodeID === host.nodeId && view.get('service', task.ServiceID) !== undefined;
          });
        }
      },
    };
  },
};
