import { isTerminal, type TaskId, taskIdOf } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { secretText } from '../workload/secrets.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

const name = 'secrets-where-needed';

/** As long as its container may take to end: see `no-stray-container`. */
const GONE_WITHIN = ms(200_000);

export const secretsWhereNeeded: Invariant = {
  name,
  about: 'a container starts with the secrets of its task, and no node keeps those of a task that is over',
  observe: (world) => {
    const overSince = new Map<TaskId, Micros>();
    const check = (host: Host, view: View) => {
      const { now } = world.timeline;
      for (const [taskId, files] of host.files.ofTasks) {
        const task = view.get('task', taskId);
        if (task !== undefined && (files.length === 0 || !isTerminal(task.Status.State))) continue;
        const since = overSince.get(taskId) ?? now;
        overSince.set(taskId, since);
        // An agent that tells of the end has emptied them before.
        const isItsWord = task?.Status.State === 'complete';
        if (isItsWord || now - Math.max(since, world.calmSince(host)) > GONE_WITHIN)
          world.fail(name, `${host.name} still has the secrets of task ${taskId}`);
      }
    };
    return {
      container: (host, { kind, id, labels }) => {
        const taskId = taskIdOf(labels);
        if (kind !== 'started' || taskId === undefined) return;
        // A start that was given up may still happen.
        if (world.view()?.get('task', taskId)?.DesiredState !== 'running') return;
        for (const [place, { Target = '' }] of (host.engine.container(id)?.create.HostConfig?.Mounts ?? []).entries()) {
          const found = Buffer.from(host.files.ofTasks.get(taskId)?.[place]?.bytes ?? []).toString();
          if (found !== secretText(Target.replace('/run/secrets/', '')))
            world.fail(name, `task ${taskId} starts on ${host.name} with "${found}" in ${Target}`);
        }
      },
      looked: (view) => {
        if (view !== undefined) for (const host of world.hosts.values()) check(host, view);
      },
    };
  },
};
