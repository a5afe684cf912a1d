import { type ContainerId, hasComposeStartup, type TaskTemplate } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';

/** The container of a task that is about to be removed. */
export interface RemovedContainer {
  readonly id: ContainerId;
  /** The name of its service. */
  readonly service: string;
  /** The labels of its service. */
  readonly labels: Readonly<Record<string, string>>;
}

export interface AnonymousVolumes {
  /** Moves the data in the anonymous volumes of a stopped container to the node's trash. It is safe to repeat. */
  moveToTrash(container: RemovedContainer, signal: AbortSignal): Promise<void>;
}

/**
 * Reports whether the anonymous volumes of a task may be the only copy of some data. A deployment has named all volumes
 * with data. A job and a global service have no first replica, and a service with several has no single copy.
 */
export function mayHaveAnonymousData({ Slot, HasSlot }: AssignedTask, { ServiceLabels }: TaskTemplate): boolean {
  return Slot === 1 && !HasSlot && !hasComposeStartup({ Labels: ServiceLabels });
}
