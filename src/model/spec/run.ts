import type { Instant } from '../../base/index.ts';
import type { ServiceId, TaskId } from '../ids.ts';

/** How long a run outlives the last renewal by its client, in milliseconds. */
export const RUN_LEASE_MS = 30_000;

/**
 * The replica that a run stands in for. Templates expand to its values, so that a volume such as `data-{{.Task.Slot}}`
 * is the one that the replica uses.
 */
export interface RunOrigin {
  readonly ID: ServiceId;
  readonly Name: string;
  readonly Labels: Readonly<Record<string, string>>;
  /** The slot number. It is absent for a global service, whose slot is the ID of the node. */
  readonly Slot?: number;
}

/** Marks the temporary job that `ruche run` creates. See docs/design/tasks.md#one-off-tasks. */
export interface Run {
  readonly Origin: RunOrigin;
  /** The store time at which the leader removes the job, unless its client renews it. */
  readonly ExpiresAt: Instant;
  /** The only task that was ever allowed to start. All others stay in the desired state `ready`. */
  readonly StartedTask?: TaskId;
}
