import { compareStates, isTerminal, type Payload, payloadFiles, payloadOf, type TaskId } from '../../../model/index.ts';
import type { AssignedTask } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { AssignmentContent } from './chunks.ts';

/**
 * The secrets and configs that one agent holds: those of its tasks that may still be started, and no others. Each is sent once, with
 * the first such task, and withdrawn with the last.
 */
export class SentPayloads {
  readonly #ofTask = new Map<TaskId, readonly string[]>();
  /** Files of tasks, by the payload's id. */
  readonly #uses = new Map<string, number>();
  readonly #unsent = new Map<string, Payload>();
  readonly #unused = new Set<string>();

  /** The task as it is now; `undefined` when it is not the node's. */
  follow(view: View, taskId: TaskId, task: AssignedTask | undefined): void {
    if (task === undefined || !mayStart(task)) this.#release(taskId);
    else if (!this.#ofTask.has(taskId)) this.#hold(view, task);
  }

  /** What the agent is to be told of all that was followed since the last call. */
  take(): Pick<AssignmentContent, 'payloads' | 'removedPayloads'> {
    const news = { payloads: [...this.#unsent.values()], removedPayloads: [...this.#unused] };
    this.#unsent.clear();
    this.#unused.clear();
    return news;
  }

  #hold(view: View, { ID, ServiceID, SpecVersion }: AssignedTask): void {
    const container = view.template(ServiceID, SpecVersion)?.Spec.ContainerSpec;
    if (container?.Secrets === undefined && container?.Configs === undefined) return;
    const ids: string[] = [];
    for (const { kind, id } of payloadFiles(container)) {
      const stored = view.get(kind, id);
      // Removed since the task was made of an earlier spec: its agent says so.
      if (stored === undefined) continue;
      const uses = this.#uses.get(id) ?? 0;
      if (uses === 0 && !this.#unused.delete(id)) this.#unsent.set(id, payloadOf(stored));
      this.#uses.set(id, uses + 1);
      ids.push(id);
    }
    this.#ofTask.set(ID, ids);
  }

  #release(taskId: TaskId): void {
    for (const id of this.#ofTask.get(taskId) ?? []) {
      const uses = (this.#uses.get(id) ?? 1) - 1;
      if (uses > 0) this.#uses.set(id, uses);
      else if (this.#uses.delete(id) && !this.#unsent.delete(id)) this.#unused.add(id);
    }
    this.#ofTask.delete(taskId);
  }
}

/**
 * One that runs may be started again, after a reboot. `rejected` may be the leader's word, which the agent does not hear: it goes on with
 * the task until that is told to stop.
 */
function mayStart({ DesiredState, Status: { State } }: AssignedTask): boolean {
  return compareStates(DesiredState, 'complete') <= 0 && (State === 'rejected' || !isTerminal(State));
}
