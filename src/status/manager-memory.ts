import { formatBytes } from '../base/index.ts';
import type { ClusterStatus } from '../contract/index.ts';
import { taskCapacity } from '../control/index.ts';
import { HEAP_FULL_PERCENT, HEAP_PROBLEM_PERCENT, type NodeId, nameOf } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** The warning leaves time to act. It is below the level that trimming leaves, so trimming is never silent. */
const TASKS_WARNING_SHARE = 0.7;

/** Warns that the task history is being trimmed, or soon will be. */
export function taskCapacityWarnings(view: View): ClusterStatus['Warnings'] {
  const capacity = taskCapacity(view);
  const tasks = view.count('task');
  if (capacity === undefined || tasks < capacity.tasks * TASKS_WARNING_SHARE) return [];
  const { manager } = capacity;
  const memory = formatBytes(capacity.memoryBytes);
  const usage = `the cluster stores ${tasks} tasks, including those that have stopped`;
  const limit = `manager ${nameOf('node', manager)} has ${memory} of memory, which is enough for ${capacity.tasks}`;
  const effect = 'Above that, most stopped tasks and their logs are deleted early';
  return [{ Message: `${usage}, and ${limit}. ${effect}: give the managers more memory to keep them` }];
}

/**
 * Reports each manager whose heap is nearly full. Its daemon would exit at the limit.
 *
 * @param heapPercents The share of each manager's heap limit that is in use.
 */
export function heapProblems(view: View, heapPercents: ReadonlyMap<NodeId, number>): ClusterStatus['Warnings'] {
  return [...heapPercents].flatMap(([id, percent]) => {
    const manager = view.get('node', id);
    if (manager === undefined || percent < HEAP_PROBLEM_PERCENT) return [];
    const usage = `manager ${nameOf('node', manager)} uses ${percent}% of the memory that its daemon may use`;
    const advice = 'give the machine more memory, or remove unused services, configs and secrets';
    const effect = `New configs and secrets are rejected from ${HEAP_FULL_PERCENT}%, and the daemon cannot run at 100%`;
    return { Key: `manager-memory/${id}`, Message: `${usage}. ${effect}: ${advice}` };
  });
}
