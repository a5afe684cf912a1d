import { INGRESS, isAwaitedReplacement, type NetworkId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { awaitsCallers, replaceTask } from '../tasks/index.ts';

/** A node that is silent or far behind is skipped earlier, so only a round that was canceled takes this long. */
const TIMEOUT_MS = 30_000;
const MAX_CONCURRENT_ROUNDS = 16;

/** Resolves when the nodes on these networks have applied all that the store has now, apart from those that time out. */
export type WaitForNetworks = (ids: readonly NetworkId[], signal: AbortSignal) => Promise<void>;

/**
 * Orders the start and the end of a wait for a dependency, because each node applies a change by itself. A key is a task's ID.
 *
 * - The old task loses `AwaitsCallers` once the proxies have acknowledged the wait. Otherwise, a request that has just passed
 *   a proxy would find its database gone.
 * - The new task loses `IsPlanned` once the nodes on its networks have acknowledged its endpoint. Otherwise, a request could
 *   reach an application whose node does not have that database in its load balancer or its DNS yet.
 */
export function announcementJob(waitForNetworks: WaitForNetworks): LeaderJob<readonly NetworkId[], void> {
  return {
    name: 'announcement',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 100, maxMs: 1_000 },
    concurrency: MAX_CONCURRENT_ROUNDS,
    *keys(view) {
      for (const task of view.list('task')) if (isInPlannedChange(task)) yield task.ID;
    },
    *changedKeys({ changes }) {
      for (const { table, id, before, after } of changes)
        if (table === 'task' && (isInPlannedChange(before) || isInPlannedChange(after))) yield id;
    },
    input(view, key) {
      const task = unannouncedTask(view, key);
      if (task === undefined) return undefined;
      if (awaitsCallers(task)) return Array.from(view.find('network', 'role', INGRESS), ({ ID }) => ID);
      const networks = (task.NetworksAttachments ?? []).map(({ Network }) => Network);
      // All nodes are on the ingress network, and no task calls another through it.
      return networks.filter((id) => view.get('network', id)?.Spec.Ingress !== true);
    },
    dueAt: () => 0,
    perform: waitForNetworks,
    // A failure ends the wait too, because the task runs and most nodes can reach it.
    record(view, key) {
      const task = unannouncedTask(view, key);
      if (task === undefined) return undefined;
      const { IsPlanned: _announced, AwaitsCallers: _held, ...Internal } = task.Internal;
      return replaceTask(task, { ...task, Internal });
    },
  };
}

function unannouncedTask(view: View, id: string): Task | undefined {
  const task = view.get('task', id);
  return task?.Status.State === 'running' && (isAwaitedReplacement(task) || awaitsCallers(task)) ? task : undefined;
}

function isInPlannedChange(task: Task | undefined): boolean {
  return task?.Internal.IsPlanned ?? task?.Internal.AwaitsCallers ?? false;
}
