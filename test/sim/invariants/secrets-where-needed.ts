import { isTerminal, type TaskId, taskIdOf } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { ROTATED, secretContent } from '../workload/secrets.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

const name = 'secrets-where-needed';

/** Matches the time that a container may take to stop. See `no-stray-container`. */
const REMOVED_WITHIN = ms(200_000);

/** Checks that secrets are on a node when a task's container starts, and are removed after the task terminates. */
export const secretsWhereNeeded: Invariant = {
  name,
  description: "a container starts with its task's secrets, and no node keeps the secrets of a terminated task",
  observe: (world) => {
    const terminatedSince = new Map<TaskId, Micros>();
    const check = (host: Host, view: View) => {
      const { now } = world.timeline;
      for (const [taskId, files] of host.files.filesByTask) {
        const task = view.get('task', taskId);
        if (task !== undefined && (files.length === 0 || !isTerminal(task.Status.State))) continue;
        const since = terminatedSince.get(taskId) ?? now;
        terminatedSince.set(taskId, since);
        // Only the agent reports `complete`, and it clears the files before it does.
        const isReportedByAgent = task?.Status.State === 'complete';
        if (isReportedByAgent || now - Math.max(since, world.faultFreeSince(host)) > REMOVED_WITHIN)
          world.fail(name, `${host.name} still has the secrets of task ${taskId}`);
      }
    };
    return {
      onContainerEvent: (host, { kind, id, labels }) => {
        const taskId = taskIdOf(labels);
        if (kind !== 'started' || taskId === undefined) return;
        // A canceled start may still take effect.
        if (world.view()?.get('task', taskId)?.DesiredState !== 'running') return;
        const mounts = host.engine.container(id)?.create.HostConfig?.Mounts ?? [];
        for (const [index, { Target = '' }] of mounts.filter(({ Type }) => Type !== 'volume').entries()) {
          const content = Buffer.from(host.files.filesByTask.get(taskId)?.[index]?.bytes ?? []).toString();
          if (content !== secretContent(Target.replace('/run/secrets/', '')) && !content.startsWith(ROTATED))
            world.fail(name, `task ${taskId} starts on ${host.name} with "${content}" in ${Target}`);
        }
      },
      onTick: (view) => {
        if (view !== undefined) for (const host of world.hosts.values()) check(host, view);
      },
    };
  },
};
