import type { TaskId } from '../ids.ts';

/** What the message of an update says beyond its state. All fields can apply to a rollback. */
export interface UpdateReason {
  /** The task whose failure paused the update or started the rollback. */
  readonly FailedTask?: TaskId;
  /** An old task was stopped first, against the update's order, because it blocked its replacement. */
  readonly FellBack?: true;
  /** Why the availability budget holds the update back, and the message to restore afterward. */
  readonly Blocked?: { readonly Cause: string; readonly FormerMessage: string };
}

/** Returns the reason for an update's message. If none is stored, it comes from the wording of Ruche 0.2 and 0.3. */
export function updateReasonOf(
  status: { readonly Message: string; readonly Reason?: UpdateReason } | undefined,
): UpdateReason {
  if (status === undefined) return {};
  if (status.Reason !== undefined) return status.Reason;
  const taskId = /(?:termination of|because) task (\w+)/.exec(status.Message)?.[1];
  const hasFallenBack = status.Message.includes('(start-first fell back to stop-first');
  return { ...(taskId !== undefined && { FailedTask: taskId as TaskId }), ...(hasFallenBack && { FellBack: true }) };
}
