import type { Instant } from '../../base/index.ts';
import type { NodeId, TaskId } from '../ids.ts';

/** The number of moves that one rebalancing of a service can have. They are stored on the service. */
export const MAX_MOVES = 500;

/** The planned move of a running task to another node. */
export interface TaskMove {
  readonly Task: TaskId;
  readonly To: NodeId;
  /** The task that takes over. It is set once the move has started. */
  readonly Replacement?: TaskId;
}

/**
 * A user can cancel a rebalancing. It is `interrupted` if the cluster no longer matches the plan, and it has `failed`
 * if a new task did not work.
 */
export const rebalanceStates = ['moving', 'completed', 'canceled', 'interrupted', 'failed'] as const;
export type RebalanceState = (typeof rebalanceStates)[number];

/** The current or last rebalancing of a service. */
export interface Rebalance {
  readonly State: RebalanceState;
  /** The service's `Version.Index` at the start. A new spec interrupts the rebalancing. */
  readonly Version: number;
  /** The moves that have not finished, in order. Those that have started come first. */
  readonly Moves: readonly TaskMove[];
  /** The numbers of moves that were planned, and that have finished. */
  readonly Planned: number;
  readonly Moved: number;
  /** The store time at which the rebalancing started, advanced or ended. */
  readonly ChangedAt: Instant;
  /** Why the rebalancing ended before all moves had finished. */
  readonly Reason?: string;
}
