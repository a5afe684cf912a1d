import { compareStates, isTerminal, type Payload, payloadFiles, payloadOf, type TaskId } from '../../../model/index.ts';
import type { AssignedTask } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { AssignmentContent } from './chunks.ts';

/**
 * Tracks the secrets and configs that have been sent to one agent. An agent has only the payloads of its tasks that may
 * still start. Each payload is sent with the first such task and removed with the last.
 */
export class SentPayloads {
  readonly #payloadsByTask = new Map<TaskId, readonly string[]>();
  /** The number of task files that reference each payload, keyed by payload ID. */
  readonly #refCounts = new Map<string, number>();
  readonly #unsent = new Map<string, Payload>();
  readonly #unused = new Set<string>();

  /** Updates the references of a task. `task` is `undefined` if the task is no longer assigned to this node. */
  updateTask(view: View, taskId: TaskId, task: AssignedTask | undefined): void {
    if (task === undefined || !mayStart(task)) this.#release(taskId);
    else if (!this.#payloadsByTask.has(taskId)) this.#retain(view, task);
  }

  /** Returns the payloads to add and remove since the last call, and clears them. */
  takeChanges(): Pick<AssignmentContent, 'payloads' | 'removedPayloads'> {
    const changes = { payloads: [...this.#unsent.values()], removedPayloads: [...this.#unused] };
    this.#unsent.clear();
    this.#unused.clear();
    return changes;
  }

  #retain(view: View, { ID, ServiceID, SpecVersion }: AssignedTask): void {
    const container = view.template(ServiceID, SpecVersion)?.Spec.ContainerSpec;
    if (container?.Secrets === undefined && container?.Configs === undefined) return;
    const ids: string[] = [];
    for (const { kind, id } of payloadFiles(container)) {
      const stored = view.get(kind, id);
      // The payload was deleted after the task was created from an older spec. The agent reports the error.
      if (stored === undefined) continue;
      const refCount = this.#refCounts.get(id) ?? 0;
      if (refCount === 0 && !this.#unused.delete(id)) this.#unsent.set(id, payloadOf(stored));
      this.#refCounts.set(id, refCount + 1);
      ids.push(id);
    }
    this.#payloadsByTask.set(ID, ids);
  }

  #release(taskId: TaskId): void {
    for (const id of this.#payloadsByTask.get(taskId) ?? []) {
      const refCount = (this.#refCounts.get(id) ?? 1) - 1;
      if (refCount > 0) this.#refCounts.set(id, refCount);
      else if (this.#refCounts.delete(id) && !this.#unsent.delete(id)) this.#unused.add(id);
    }
    this.#payloadsByTask.delete(taskId);
  }
}

/**
 * A running task may be started again after a reboot. A `rejected` state may have been set by the leader, and the agent
 * does not see that, so it keeps working on the task until the desired state tells it to stop.
 */
export function mayStart({ DesiredState, Status: { State } }: AssignedTask): boolean {
  return compareStates(DesiredState, 'complete') <= 0 && (State === 'rejected' || !isTerminal(State));
}
