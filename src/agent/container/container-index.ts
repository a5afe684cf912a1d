import { messageOf } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import {
  type ContainerId,
  NODE_ID_LABEL,
  type NodeId,
  SERVICE_NAME_LABEL,
  type TaskId,
  taskIdOf,
} from '../../model/index.ts';
import type { AgentLog } from '../dependencies.ts';
import type { AbortGroup } from '../task/abort-group.ts';
import type { StepRunner } from '../task/step-runner.ts';
import { hasNameOfTask } from './task-name.ts';

export interface ContainerIndexOptions {
  readonly nodeId: NodeId;
  readonly log: AgentLog;
  readonly runner: StepRunner;
  /** Cancels removals that are in flight. */
  readonly stopping: AbortGroup;
  readonly onRemoved: (taskId: TaskId, service: string | undefined) => void;
}

/** Indexes this node's containers by task, and removes containers that have no task. */
export class ContainerIndex {
  readonly #options: ContainerIndexOptions;
  #byTask: Map<TaskId, ContainerInspect> | undefined;

  constructor(options: ContainerIndexOptions) {
    this.#options = options;
  }

  /** Whether a container list has been received from the engine. */
  get isListed(): boolean {
    return this.#byTask !== undefined;
  }

  /** Returns the ID of the task that owns a container, according to its labels. See `hasNameOfTask`. */
  ownerOf(labels: Readonly<Record<string, string>> | undefined): TaskId | undefined {
    return labels?.[NODE_ID_LABEL] === this.#options.nodeId ? taskIdOf(labels) : undefined;
  }

  /** @param knownIdOf Returns the container that a task already has. It stays the task's if a user renames it. */
  replace(containers: readonly ContainerInspect[], knownIdOf: (taskId: TaskId) => ContainerId | undefined): void {
    this.#byTask = new Map();
    for (const container of containers) {
      const taskId = this.ownerOf(container.Config.Labels);
      if (taskId === undefined) continue;
      if (hasNameOfTask(container, taskId) || container.Id === knownIdOf(taskId)) this.#byTask.set(taskId, container);
    }
  }

  get(taskId: TaskId): ContainerInspect | undefined {
    return this.#byTask?.get(taskId);
  }

  delete(taskId: TaskId): void {
    this.#byTask?.delete(taskId);
  }

  /** Removes the containers of unknown tasks. It scans them all, so call it only after a listing or a full sync. */
  removeStrays(isKnown: (taskId: TaskId) => boolean): void {
    for (const [taskId, { Id }] of this.#byTask ?? []) if (!isKnown(taskId)) this.removeStray(taskId, Id);
  }

  removeStray(taskId: TaskId, id: ContainerId): void {
    const { log, runner, stopping, onRemoved } = this.#options;
    const service = this.get(taskId)?.Config.Labels?.[SERVICE_NAME_LABEL];
    const fields = { service, taskId, container: id };
    log.info(fields, 'removing stale container');
    this.delete(taskId);
    const removed = stopping.run((signal) => runner.removeContainer(id, signal));
    removed.then(
      () => onRemoved(taskId, service),
      // The next container list includes the container again, which retries the removal.
      (error: unknown) => log.warn({ ...fields, reason: messageOf(error) }, 'failed to remove stale container'),
    );
  }
}
