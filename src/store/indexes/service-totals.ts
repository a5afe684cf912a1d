import { IdMap } from '../../base/index.ts';
import { failsReadiness, type ServiceId, type Task } from '../../model/index.ts';

/** The numbers of a service's tasks, including its task history. */
export interface TaskTotals {
  /** Tasks that are running on a node that exists and is not down. */
  readonly running: number;
  /** The running tasks that fail their readiness probe. */
  readonly unready: number;
  /** Tasks whose desired state is `running`. */
  readonly desiredRunning: number;
  readonly complete: number;
}

type Counters = { -readonly [Name in keyof TaskTotals]: number };

const noTasks: TaskTotals = { running: 0, unready: 0, desiredRunning: 0, complete: 0 };

/** Counts the tasks of each service incrementally, so that listing services does not read their tasks. */
export class ServiceTotals {
  readonly #totals = new IdMap<ServiceId, Counters>();
  readonly #isOnLiveNode: (task: Task) => boolean;

  constructor(isOnLiveNode: (task: Task) => boolean) {
    this.#isOnLiveNode = isOnLiveNode;
  }

  of(id: ServiceId): TaskTotals {
    return { ...(this.#totals.get(id) ?? noTasks) };
  }

  replace(before: Task | undefined, after: Task | undefined): void {
    const isUnaffected =
      before !== undefined &&
      after !== undefined &&
      before.DesiredState === after.DesiredState &&
      !isCountedByState(before) &&
      !isCountedByState(after) &&
      before.ServiceID === after.ServiceID;
    if (isUnaffected) return;
    if (after !== undefined) this.#count(after, 1);
    if (before !== undefined) this.#count(before, -1);
  }

  /** Counts the running tasks of a node again when it comes up, and stops counting them when it is down or removed. */
  onNodeChange(tasks: Iterable<Task>, isLive: boolean): void {
    for (const task of tasks) if (task.Status.State === 'running') this.#countRunning(task, isLive ? 1 : -1);
  }

  #count(task: Task, delta: 1 | -1): void {
    const { ServiceID, Status, DesiredState } = task;
    if (Status.State === 'running' && this.#isOnLiveNode(task)) this.#countRunning(task, delta);
    if (DesiredState === 'running') this.#add(ServiceID, 'desiredRunning', delta);
    if (Status.State === 'complete') this.#add(ServiceID, 'complete', delta);
  }

  #countRunning({ ServiceID, Status }: Task, delta: 1 | -1): void {
    this.#add(ServiceID, 'running', delta);
    if (failsReadiness(Status)) this.#add(ServiceID, 'unready', delta);
  }

  #add(id: ServiceId, counter: keyof TaskTotals, delta: 1 | -1): void {
    let totals = this.#totals.get(id);
    if (totals === undefined) {
      totals = { ...noTasks };
      this.#totals.set(id, totals);
    }
    totals[counter] += delta;
    if (totals.running + totals.unready + totals.desiredRunning + totals.complete === 0) this.#totals.delete(id);
  }
}

function isCountedByState({ Status }: Task): boolean {
  return Status.State === 'running' || Status.State === 'complete';
}
