import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import { finishLimits, isLastOfVersion } from '../../../control/index.ts';
import {
  hasHttpRoutes,
  isIngressNode,
  LAST_TASK_ASSETS_MS,
  type NodeId,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** How often the tasks that wait for their requests are examined, in milliseconds. */
const CHECK_INTERVAL_MS = 250;

/** A proxy notices the end of `LAST_TASK_ASSETS_MS` up to a second late, and its last request must finish. */
const ASSETS_MARGIN_MS = 2_000;

export interface StoppingTask {
  readonly taskId: TaskId;
  readonly nodeId: NodeId;
  /** When this manager began to drain the task. */
  readonly since: Instant;
  /** The result of `currentOperationOf` at that time. */
  readonly operation: string;
}

interface WaitingTask extends StoppingTask {
  /** When all nodes had taken the task out of service. */
  readonly releasedAt: Instant;
}

/** With `streams`, all that a task is still working on are responses that may never end. */
type TaskLoad = 'requests' | 'streams';

export interface BusyTasksOptions {
  readonly view: View;
  readonly clock: Clock;
  /** Notifies a node that these tasks have been drained. Does nothing if the node has no session with this manager. */
  readonly notifyDrained: (nodeId: NodeId, tasks: readonly TaskId[]) => void;
}

/** The last stage of a drain. It delays the stop of a task while a proxy reports a request in progress on it, or may ask it for an asset. */
export class BusyTasks {
  readonly #options: BusyTasksOptions;
  readonly #waiting = new Map<TaskId, WaitingTask>();
  #cancelTimer: Cancel | undefined;

  constructor(options: BusyTasksOptions) {
    this.#options = options;
  }

  /** Takes tasks that get no new connections, and notifies their nodes at once or when their requests have ended. */
  release(tasks: readonly StoppingTask[]): void {
    const { view, clock, notifyDrained } = this.#options;
    const loads = reportedLoads(view);
    const isLast = cachedIsLastOfVersion(view);
    for (const task of tasks) {
      // A new session repeats the drain, which must not extend the wait.
      const first = this.#waiting.get(task.taskId) ?? { ...task, releasedAt: clock.now() };
      if (this.#mayWait(first, loads.get(task.taskId), isLast)) this.#waiting.set(task.taskId, first);
      else this.#waiting.delete(task.taskId);
    }
    const drained = tasks.filter(({ taskId }) => !this.#waiting.has(taskId));
    for (const [nodeId, ofNode] of Map.groupBy(drained, (task) => task.nodeId)) {
      const ids = ofNode.map(({ taskId }) => taskId);
      notifyDrained(nodeId, ids);
    }
    if (this.#waiting.size === 0) return;
    this.#cancelTimer ??= clock.after(CHECK_INTERVAL_MS, () => {
      this.#cancelTimer = undefined;
      this.release([...this.#waiting.values()]);
    });
  }

  clear(): void {
    this.#waiting.clear();
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #mayWait(waiting: WaitingTask, load: TaskLoad | undefined, isLast: (task: Task) => boolean): boolean {
    const { view, clock } = this.#options;
    const task = view.get('task', waiting.taskId);
    const mayBeAsked = clock.now() < waiting.releasedAt + LAST_TASK_ASSETS_MS + ASSETS_MARGIN_MS;
    if (task?.Status.State !== 'running') return false;
    const hasRoutes = hasHttpRoutes(view.template(task.ServiceID, task.Internal.SpecVersion)?.ServiceLabels);
    const servesAssets = mayBeAsked && hasRoutes && isLast(task);
    const limits = load !== undefined || servesAssets ? finishLimits(view, task, waiting.operation) : undefined;
    if (limits === undefined) return false;
    if (servesAssets && limits.mayServeAssets) return true;
    return (
      load !== undefined && clock.now() < waiting.since + (load === 'requests' ? limits.requestsMs : limits.streamsMs)
    );
  }
}

/** Returns what the proxies report about the tasks that are still working. */
function reportedLoads(view: View): ReadonlyMap<TaskId, TaskLoad> {
  const spec = view.cluster()?.Spec;
  const loads = new Map<TaskId, TaskLoad>();
  for (const node of view.find('node', 'has', 'busyTasks')) {
    if (node.Status.State === 'down' || !isIngressNode(spec, node)) continue;
    const { BusyTasks = [], StreamingTasks = [] } = node.Description?.Internal?.Proxy ?? {};
    for (const id of BusyTasks) {
      if (!StreamingTasks.includes(id)) loads.set(id, 'requests');
      else if (!loads.has(id)) loads.set(id, 'streams');
    }
  }
  return loads;
}

/** Like `isLastOfVersion`, but it reads the tasks of a service once for each version. */
function cachedIsLastOfVersion(view: View): (task: Task) => boolean {
  const results = new Map<string, boolean>();
  return (task) => {
    const key = `${task.ServiceID} ${task.Internal.SpecVersion}`;
    const result = results.get(key) ?? isLastOfVersion(view, task);
    results.set(key, result);
    return result;
  };
}
