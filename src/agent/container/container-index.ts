import { messageOf } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import { type ContainerId, NODE_ID_LABEL, type NodeId, type TaskId, taskIdOf } from '../../model/index.ts';
import type { AgentLog } from '../dependencies.ts';
import type { StopGroup } from '../task/abort-group.ts';
import type { StepRunner } from '../task/step-runner.ts';

export interface KnownContainersOptions {
  readonly nodeId: NodeId;
  readonly log: AgentLog;
  readonly runner: StepRunner;
  /** Ends the removals. */
  readonly stopping: StopGroup;
  readonly onRemoved: (taskId: TaskId) => void;
}

/** The engine's containers of this node by task, as of the last list and what happened since; and the end of those without task. */
export class KnownContainers {
  readonly #options: KnownContainersOptions;
  #byTask: Map<TaskId, ContainerInspect> | undefined;

  constructor(options: KnownContainersOptions) {
    this.#options = options;
  }

  /** Whether the engine was ever asked. */
  get isListed(): boolean {
    return this.#byTask !== undefined;
  }

  /** Whose container it is, when this node's agent made it. */
  ownerOf(labels: Readonly<Record<string, string>> | undefined): TaskId | undefined {
    return labels?.[NODE_ID_LABEL] === this.#options.nodeId ? taskIdOf(labels) : undefined;
  }

  replace(containers: readonly ContainerInspect[]): void {
    this.#byTask = new Map();
    for (const container of containers) {
      const taskId = this.ownerOf(container.Config.Labels);
      if (taskId !== undefined) this.#byTask.set(taskId, container);
    }
  }

  of(taskId: TaskId): ContainerInspect | undefined {
    return this.#byTask?.get(taskId);
  }

  forget(taskId: TaskId): void {
    this.#byTask?.delete(taskId);
  }

  /** Removes all whose task is not known. Walks all containers: for lists and complete sets. */
  removeStrays(isKnown: (taskId: TaskId) => boolean): void {
    for (const [taskId, { Id }] of this.#byTask ?? []) if (!isKnown(taskId)) this.removeStray(taskId, Id);
  }

  removeStray(taskId: TaskId, id: ContainerId): void {
    const { log, runner, stopping, onRemoved } = this.#options;
    log.info({ taskId, container: id }, 'removing stale container');
    this.forget(taskId);
    const removed = stopping.run((signal) => runner.removeStray(id, signal));
    removed.then(
      () => onRemoved(taskId),
      // It is in the next list again.
      (error: unknown) => log.warn({ taskId, container: id, reason: messageOf(error) }, 'stale container not removed'),
    );
  }
}
