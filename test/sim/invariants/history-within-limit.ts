import { retryLimit } from '../../../src/control/replicas/tasks/index.ts';
import {
  ADDRESS_COOLDOWN_MS,
  isTerminal,
  restartPolicy,
  runningSince,
  type Service,
  type Task,
  taskHistoryLimit,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { hasSlot } from './slots.ts';

/** How long a slot may exceed the limit. The reaper normally runs on the next commit. */
const REAPED_WITHIN = ms(10_000);

/**
 * Checks that the reaper deletes terminated tasks beyond the history limit, and all terminated tasks of a removed
 * service.
 */
export const historyWithinLimit: Invariant = {
  name: 'history-within-limit',
  description: "terminated tasks are deleted if they exceed a slot's history limit or their service was removed",
  observe: (world) => {
    const since = new Map<string, number>();
    return {
      onTick: (view) => {
        if (view === undefined) return;
        const now = world.timeline.now;
        const overLimit = slotsOverLimit(view);
        for (const slot of since.keys()) if (!overLimit.has(slot)) since.delete(slot);
        for (const [slot, text] of overLimit) {
          const first = since.get(slot) ?? now;
          since.set(slot, first);
          if (now - Math.max(first, world.faultFreeSince()) > REAPED_WITHIN) world.fail('history-within-limit', text);
        }
      },
    };
  },
};

function slotsOverLimit(view: View): ReadonlyMap<string, string> {
  const slots = new Map<string, Task[]>();
  for (const task of view.list('task')) {
    if (mayBeInCooldown(view, task)) continue;
    const slot = `${task.ServiceID} ${hasSlot(task) ? task.Slot : task.NodeID}`;
    const tasks = slots.get(slot) ?? [];
    tasks.push(task);
    slots.set(slot, tasks);
  }
  const overLimit = new Map<string, string>();
  for (const [slot, tasks] of slots) {
    const [{ ServiceID } = { ServiceID: '' }] = tasks;
    const service = view.get('service', ServiceID);
    const terminated = tasks.filter(isHistorical).length;
    if (service === undefined) {
      const remaining = tasks.filter(({ Status }) => isTerminal(Status.State)).length;
      if (remaining > 0) overLimit.set(slot, `${remaining} terminated tasks of a removed service still exist: ${slot}`);
      continue;
    }
    const { maxAttempts } = restartPolicy(service.Spec.TaskTemplate ?? {});
    // The reaper retains each counted restart together with the task that it replaced. In a numbered slot, the restarts
    // form a chain with one task before it. In a global service, other tasks can lie in between. If no task is live,
    // the last one is retained instead.
    const live = Math.max(1, tasks.length - terminated);
    const retries = Math.min(maxAttempts, countUpdateRetries(service, tasks));
    const restartHistoryLimit = (tasks.some(hasSlot) ? maxAttempts + 1 : 2 * maxAttempts) + retries + live;
    const limit = maxAttempts > 0 ? restartHistoryLimit : limitWithoutPolicy(view, service, live);
    // The last task of a finished slot is retained regardless of the limit.
    if (tasks.length > limit && terminated > (hasAbandonedAttempt(service, tasks) ? 2 : 1))
      overLimit.set(
        slot,
        `${service.Spec.Name}: a slot has ${tasks.length} tasks, ${terminated} of them terminated, but the limit is ${limit}`,
      );
  }
  return overLimit;
}

/** A scheduled job has a retry limit even without a policy, so the reaper leaves room for those retries. */
function limitWithoutPolicy(view: View, service: Service, live: number): number {
  const clusterLimit = taskHistoryLimit(view.cluster()?.Spec ?? {});
  return service.Internal.Cron === undefined ? clusterLimit : Math.max(clusterLimit, retryLimit(service, 0) + live);
}

/**
 * Returns whether an update in progress shut down its task in this slot before it ran. The reaper retains that task,
 * and also the task that the updater evaluates instead.
 */
function hasAbandonedAttempt({ UpdateStatus, Internal: { SpecVersion } }: Service, tasks: readonly Task[]): boolean {
  if (UpdateStatus?.State !== 'updating' && UpdateStatus?.State !== 'rollback_started') return false;
  const attempts = tasks.filter(({ Internal }) => Internal.ByUpdate === true && Internal.SpecVersion === SpecVersion);
  return attempts.some((task) => task.Status.State === 'shutdown' && runningSince(task) === undefined);
}

/**
 * Counts the failed attempts of a resumed update that followed earlier tasks of the same spec. Each attempt starts its
 * own restart chain.
 */
function countUpdateRetries(service: Service, tasks: readonly Task[]): number {
  const terminated = tasks.filter(
    (task) => isHistorical(task) && task.Internal.SpecVersion === service.Internal.SpecVersion,
  );
  const first = Math.min(...terminated.map(({ Version }) => Version.Index));
  return terminated.filter(({ Internal, Version }) => Internal.ByUpdate === true && Version.Index > first).length;
}

/**
 * Returns whether the task's addresses may still be in cooldown. The reaper retains the task until the cooldown ends.
 */
function mayBeInCooldown(view: View, { Status, Internal, NetworksAttachments = [] }: Task): boolean {
  if (NetworksAttachments.length === 0 || !isTerminal(Status.State)) return false;
  return view.storeTime < Internal.AppliedAt + 2 * ADDRESS_COOLDOWN_MS;
}

function isHistorical({ DesiredState, Status }: Task): boolean {
  return DesiredState !== 'running' && DesiredState !== 'ready' && isTerminal(Status.State);
}
