import { formatMs, type Instant } from '../../../base/index.ts';
import {
  type CronRun,
  endedOnItsOwn,
  labelValue,
  maxConcurrent,
  type NodeId,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { describeLostTask, isLive, mayRunGlobal, newestOf, type SlotRef } from '../../replicas/tasks/index.ts';
import type { RunResult, ScheduledJob } from './runs.ts';

export type RunProgress =
  | { readonly kind: 'ended'; readonly result: RunResult }
  /** `toStart` has the slots or nodes that should get their first task now. `limitAt` is in store time. */
  | { readonly kind: 'active'; readonly toStart: readonly SlotRef[]; readonly limitAt: Instant | undefined };

/**
 * Determines how far an active run is. It ends when each of its slots or nodes has completed or has no attempt left.
 *
 * The reaper keeps the completion of a slot, or else its last task. A slot without a task has therefore never started.
 *
 * @param tasks The tasks of this run.
 */
export function progressOf(
  view: View,
  job: ScheduledJob,
  run: CronRun,
  tasks: readonly Task[],
  now: Instant,
): RunProgress {
  const { Slots } = run;
  const byPlace = Map.groupBy(tasks, (task) => (Slots === undefined ? task.NodeID : task.Slot));
  const unfinished = [...byPlace.values()].filter((own) => !own.some(({ Status }) => Status.State === 'complete'));
  const [busy, failed] = [unfinished.filter((own) => own.some(isLive)), unfinished.filter((own) => !own.some(isLive))];
  const unstarted: SlotRef[] =
    Slots === undefined
      ? eligibleNodes(view, job)
          .filter((nodeId) => !byPlace.has(nodeId))
          .map((nodeId) => ({ kind: 'node', nodeId }))
      : Array.from({ length: Slots.Count }, (_, offset) => Slots.First + offset)
          .filter((slot) => !byPlace.has(slot))
          .map((slot) => ({ kind: 'slot', slot }));

  if (busy.length === 0 && unstarted.length === 0) {
    const [firstFailure] = failed;
    if (firstFailure !== undefined) return ended({ State: 'failed', ...describeFailure(view, firstFailure) });
    return ended(
      byPlace.size > 0 ? { State: 'succeeded' } : { State: 'failed', Message: 'no node is eligible for it' },
    );
  }
  const timeoutMs = labelValue(job.Spec, 'ruche.cron.timeout');
  const limitAt = timeoutMs === undefined ? undefined : run.Since + timeoutMs;
  if (limitAt !== undefined && now >= limitAt) {
    const task = busy[0]?.find(isLive);
    const cause = task?.Status.Err === undefined ? '' : `: ${task.Status.Err}`;
    const Message = `it exceeded its time limit of ${formatMs(limitAt - run.Since)}${cause}`;
    return ended({ State: 'failed', Message, ...(task && { TaskID: task.ID }) });
  }
  const capacity = Slots === undefined ? unstarted.length : Math.max(0, maxConcurrent(job.Spec) - busy.length);
  return { kind: 'active', toStart: unstarted.slice(0, capacity), limitAt };
}

const ended = (result: RunResult): RunProgress => ({ kind: 'ended', result });

function eligibleNodes(view: View, job: ScheduledJob): NodeId[] {
  return [...view.list('node')].filter((node) => mayRunGlobal(job, node)).map(({ ID }) => ID);
}

function describeFailure(view: View, tasks: readonly Task[]): Pick<RunResult, 'Message' | 'TaskID'> {
  const task = newestOf(tasks);
  if (task === undefined) return {};
  if (endedOnItsOwn(task)) return { Message: task.Status.Err ?? task.Status.Message, TaskID: task.ID };
  return { Message: describeLostTask(view, task), TaskID: task.ID };
}
