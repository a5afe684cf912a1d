import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import { ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

/**
 * How long a container may run on when nobody wants it any more: the longest deadlines of calls that hang, one after another, and the
 * longest pause between tries.
 */
const STOPPED_WITHIN = ms(200_000);

/** What runs is wanted: of a task of this node, of a service that is there. */
export const noStrayContainer: Invariant = {
  name: 'no-stray-container',
  about: 'no container runs longer than it takes to stop it once its task or service is gone',
  observe: (world) => {
    const since = new Map<string, number>();
    const check = (host: Host, isWanted: (task: string) => boolean) => {
      for (const container of host.engine.containers()) {
        const key = `${host.name} ${container.id}`;
        if (!container.isRunning || isWanted(container.create.Labels?.[TASK_ID_LABEL] ?? '')) {
          since.delete(key);
          continue;
        }
        const first = since.get(key) ?? world.timeline.now;
        since.set(key, first);
        if (world.timeline.now - Math.max(first, world.calmSince(host)) > STOPPED_WITHIN)
          world.fail('no-stray-container', `${container.name} still runs on ${host.name}`);
      }
    };
    return {
      looked: (view) => {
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
