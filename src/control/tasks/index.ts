/**
 * What the loops for services share about tasks: slots, creation, orders to stop, holds. Pure, no state; every write of an existing
 * task carries the revision that was read, every new task the service's version.
 */
export { type AttachmentRequest, attach, describe, detach, refuseUnattachable } from './attachment.ts';
export { constraintsOf } from './constraints.ts';
export { isDirty } from './dirty.ts';
export { holdFor, holdForLast, holdOver, mayStillRun, STOP_WAIT_MS } from './start-delay.ts';
export { isLeaving, mayLeaveLater } from './migration.ts';
export { isGlobal, isGlobalJob, isLarge, isOfRun, isReplicated, isReplicatedJob, LARGE_SERVICE } from './mode.ts';
export { createOnNode, createTask, createTogether, type Hold, type NewTask, startedState } from './new-task.ts';
export { placementChanged } from './node-change.ts';
export { wishChanged } from './service-change.ts';
export { ServiceSurvey } from './service-survey.ts';
export {
  isAliveAgain,
  isAssigned,
  isLive,
  isOfSpec,
  isOrderLost,
  isOver,
  isYounger,
  newestOf,
  type Place,
  parseSlotKey,
  placeOf,
  type SlotKey,
  slotKey,
  slotKeyOf,
  tasksOfPlace,
} from './slot.ts';
export {
  desire,
  nodeUnchanged,
  observe,
  provided,
  put,
  replaceTask,
  specUnchanged,
  stopTask,
  taskUnchanged,
} from './write.ts';
