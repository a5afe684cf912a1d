import type { TaskId } from '../ids.ts';

/** What the message of an update says beyond its state. All fields can apply to a rollback. */
export interface UpdateReason {
  /** The task whose failure paused the update or started the rollback. */
  readonly FailedTask?: TaskId;
  /** An old task was stopped first, against the update's order, because it blocked its replacement. */
  readonly FellBack?: true;
  /** Why the availability budget or a disconnected node holds the update back, and the message to restore afterward. */
  readonly Blocked?: { readonly Cause: string; readonly FormerMessage: string };
}
