/**
 * Rolling updates bring the slots of a service to its current spec a few at a time, monitor the new tasks, and pause or
 * roll back when too many fail.
 *
 * - Only changes that affect containers replace tasks (see `isDirty`). Replicas, labels and update settings do not.
 * - An update creates one new task per slot. The restart policy handles any restarts of that task.
 * - The state that a new leader needs is stored on the service (`UpdateStatus`, `Internal.Rollout`) and on its tasks
 *   (`Internal.ByUpdate`).
 */
export { isDirty } from '../../replicas/tasks/index.ts';
export { budgetOverride, updateObstacle } from './budget.ts';
export { awaitsStableReplica, canaryPromotion, hasFailingCanary, promotionTime, requireCanary } from './canary.ts';
export { type AwaitedChange, changeProgress } from './change-progress.ts';
export { describeFailedUpdate } from './failure.ts';
export { updateLoop } from './loop.ts';
export { monitoredTask } from './monitored-task.ts';
export { nextReplacementStep } from './replace-slot.ts';
export { withRolledBackImage } from './rolled-back-images.ts';
export { mayKeepPreviousSpec, rollBackSpec, specToRestore, updateSpec } from './spec-change.ts';
export { hasFallenBack, isUpdateUnfinished } from './status.ts';
