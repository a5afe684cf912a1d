import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import { hasSubstitute } from '../../../control/index.ts';
import {
  effectiveTaskSpec,
  isIngressNode,
  isTerminal,
  type NodeId,
  stopGraceMs,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** How often the tasks that wait for their requests are examined, in milliseconds. */
const CHECK_INTERVAL_MS = 250;

export interface StoppingTask {
  readonly taskId: TaskId;
  readonly nodeId: NodeId;
  /** When this manager began to drain the task. */
  readonly since: Instant;
}

export interface BusyTasksOptions {
  readonly view: View;
  readonly clock: Clock;
  /** Notifies a node that these tasks have been drained. Does nothing if the node has no session with this manager. */
  readonly notifyDrained: (nodeId: NodeId, tasks: readonly TaskId[]) => void;
}

/** The last stage of a drain. It delays the stop of a task while a proxy reports a request in progress on it. */
export class BusyTasks {
  readonly #options: BusyTasksOptions;
  readonly #waiting = new Map<TaskId, StoppingTask>();
  #cancelTimer: Cancel | undefined;

  constructor(options: BusyTasksOptions) {
    this.#options = options;
  }

  /** Takes tasks that get no new connections, and notifies their nodes at once or when their requests have ended. */
  release(tasks: readonly StoppingTask[]): void {
    const { view, clock, notifyDrained } = this.#options;
    const spec = view.cluster()?.Spec;
    const proxies = [...view.find('node', 'has', 'busyTasks')].filter(
      (node) => node.Status.State !== 'down' && isIngressNode(spec, node),
    );
    const busy = new Set(proxies.flatMap(({ Description }) => Description?.Internal?.Proxy?.BusyTasks ?? []));
    for (const task of tasks) {
      // A new session repeats the drain, which must not extend the wait.
      const first = this.#waiting.get(task.taskId) ?? task;
      if (busy.has(task.taskId) && this.#mayWait(first)) this.#waiting.set(task.taskId, first);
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

  /** Without another task for the route, the wait would prolong an outage for the sake of a few requests. */
  #mayWait({ taskId, since }: StoppingTask): boolean {
    const { view, clock } = this.#options;
    const task = view.get('task', taskId);
    if (task === undefined || isTerminal(task.Status.State)) return false;
    const template = view.template(task.ServiceID, task.Internal.SpecVersion);
    if (template === undefined) return false;
    const graceMs = stopGraceMs(effectiveTaskSpec(template).ContainerSpec ?? {});
    return clock.now() < since + graceMs && hasSubstitute(view, task);
  }
}
