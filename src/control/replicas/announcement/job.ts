import { isAwaitedReplacement, type NetworkId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { replaceTask } from '../tasks/index.ts';

/** A node that is silent or far behind is skipped earlier, so only a round that was canceled takes this long. */
const TIMEOUT_MS = 30_000;
const MAX_CONCURRENT_ROUNDS = 16;

/** Resolves when the nodes on these networks have applied all that the store has now, apart from those that time out. */
export type WaitForNetworks = (ids: readonly NetworkId[], signal: AbortSignal) => Promise<void>;

/**
 * Removes `IsPlanned` from a running task once the nodes on its networks have acknowledged its endpoint. A key is a task's ID.
 *
 * Each node applies the endpoint by itself. If a proxy let its requests continue as soon as it saw that a database runs, they
 * could reach an application whose node does not have that database in its load balancer or its DNS yet.
 */
export function announcementJob(waitForNetworks: WaitForNetworks): LeaderJob<readonly NetworkId[], void> {
  return {
    name: 'announcement',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 100, maxMs: 1_000 },
    concurrency: MAX_CONCURRENT_ROUNDS,
    *keys(view) {
      for (const service of view.list('service'))
        for (const { ID } of view.find('task', 'awaitedIn', service.ID)) yield ID;
    },
    *changedKeys({ changes }) {
      for (const { table, id, before, after } of changes)
        if (table === 'task' && (before?.Internal.IsPlanned ?? after?.Internal.IsPlanned)) yield id;
    },
    input(view, key) {
      const task = unannouncedTask(view, key);
      const networks = task && (task.NetworksAttachments ?? []).map(({ Network }) => Network);
      // All nodes are on the ingress network, and no task calls another through it.
      return networks?.filter((id) => view.get('network', id)?.Spec.Ingress !== true);
    },
    dueAt: () => 0,
    perform: waitForNetworks,
    // A failure ends the wait too, because the task runs and most nodes can reach it.
    record(view, key) {
      const task = unannouncedTask(view, key);
      if (task === undefined) return undefined;
      const { IsPlanned: _announced, ...Internal } = task.Internal;
      return replaceTask(task, { ...task, Internal });
    },
  };
}

function unannouncedTask(view: View, id: string): Task | undefined {
  const task = view.get('task', id);
  return task?.Status.State === 'running' && isAwaitedReplacement(task) ? task : undefined;
}
