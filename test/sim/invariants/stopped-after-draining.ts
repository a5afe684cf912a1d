import { compareStates } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { isCalmSince } from './quiescence.ts';

/** What a stop may wait for the balancers of nodes that answer: their kernels take 0.15 s. */
const PROMPT: Micros = ms(3_000);

/** Nobody begins a connection to a task that is being stopped, and no stop waits for those who answer for long. */
export const stoppedWhenWithdrawn: Invariant = {
  name: 'stopped-when-withdrawn',
  about: 'a task that ran gets its stop signal when no node sends it connections any more, and soon after that',
  observe: (world) => {
    const wantedSince = new Map<string, Micros>();
    return {
      committed: ({ changes }) => {
        for (const { table, id, before, after } of changes) {
          if (table !== 'task') continue;
          if (after === undefined) wantedSince.delete(id);
          else if (isToStop(after.DesiredState) && !(before !== undefined && isToStop(before.DesiredState)))
            wantedSince.set(id, world.timeline.now);
        }
      },
      stopping: (host, taskId) => {
        const since = wantedSince.get(taskId);
        // An engine that failed to stop it is asked again, much later.
        wantedSince.delete(taskId);
        if (since === undefined || !isCalmSince(world, since)) return;
        const chooser = [...world.hosts.values()].find(({ balancers }) => balancers.chosen.has(taskId));
        if (chooser !== undefined)
          world.fail(
            'stopped-when-withdrawn',
            `task ${taskId} is stopped on ${host.name}, and ${chooser.name} sends it connections`,
          );
        const waited = world.timeline.now - since;
        if (waited > PROMPT)
          world.fail('stopped-when-withdrawn', `task ${taskId} waited ${waited / 1000} ms for its stop`);
      },
    };
  },
};

function isToStop(desired: Parameters<typeof compareStates>[0]): boolean {
  return compareStates(desired, 'complete') > 0;
}
