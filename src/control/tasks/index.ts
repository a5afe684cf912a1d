/**
 * What the loops for services share about tasks: slots, creation, orders to stop, holds. Pure, no state; every write of an existing
 * task carries the revision that was read, every new task the service's version.
 */
export { type AttachmentRequest, attach, describe, detach, refuseUnattachable } from './attachment.ts';
export { isDirty } from './dirty.ts';
export { isLeaving, mayLeaveLater } from './migration.ts';
export { createOnNode, createTask, createTogether, type Hold, type NewTask, startedState } from './new-task.ts';
export { constraintsOf, placementChanged } from './placement.ts';
export {
  isGlobal,
  isGlobalJob,
  isLarge,
  isOfRun,
  isReplicated,
  isReplicatedJob,
  LARGE_SERVICE,
  wishChanged,
} from './service.ts';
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
export { holdFor, holdForLast, holdOver, mayStillRun, STOP_WAIT_MS } from './start-delay.ts';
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
