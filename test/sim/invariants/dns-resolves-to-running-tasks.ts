import { type TaskId, taskIdOf } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';
import { CALM } from './quiescence.ts';

/** From the end of a container until no node names it: report, commit, message and kernel take half a second. */
const TOLD_WITHIN: Micros = ms(3_000);

/** An engine that hangs or is mute loses its events. The agent's next list shows the end: it asks every 30 s, and gives one up after as long. */
const NEXT_LIST: Micros = ms(30_000);

/** What nodes answer for names, and where their balancers lead, is somebody who is there. Faults of either node or of a manager put that off, and no others. */
export const namesLeadToWhoRuns: Invariant = {
  name: 'names-lead-to-who-runs',
  about: 'no node names a task, or sends it connections, for long after its container ended',
  observe: (world) => {
    const endedAt = new Map<TaskId, { readonly at: Micros; readonly on: Host }>();
    return {
      container: (host, { kind, labels }) => {
        const taskId = taskIdOf(labels);
        if (taskId === undefined) return;
        if (kind === 'started') endedAt.delete(taskId);
        else if (kind === 'died') endedAt.set(taskId, { at: world.timeline.now, on: host });
      },
      looked: () => {
        const { now } = world.timeline;
        for (const [taskId, { at, on }] of endedAt) {
          if (now - at < TOLD_WITHIN) continue;
          const naming = [...world.hosts.values()].filter(({ balancers }) => balancers.chosen.has(taskId));
          if (naming.length === 0) endedAt.delete(taskId);
          const knownFrom = at > on.calmFrom + CALM ? 0 : on.calmFrom + NEXT_LIST;
          const late = naming.find((host) => now > Math.max(world.calmSince(host), knownFrom) + CALM + TOLD_WITHIN);
          if (late !== undefined)
            world.fail('names-lead-to-who-runs', `${late.name} still names task ${taskId}, whose container has ended`);
        }
      },
    };
  },
};
