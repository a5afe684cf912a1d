/**
 * The leader's decisions: view in, transactions out. Pure; each folder is one loop.
 * replicate, global, job (how many) · update (roll-outs) · restart (what ended) · enforce (what no longer fits) · allocate (with what)
 * · schedule (where) · reap (history) · members (who shares the log).
 * - No loop calls another; they meet in the store. A loop that dies is rebuilt from it.
 * - Work is proportional to what changed, never to the cluster; what walks more says so.
 * - `act` is called again only when the outcome of all it returned is known.
 */

export {
  attachedTo,
  blockOver,
  type NodeBlock,
  networkRemoval,
  networkUsage,
  newOverlaps,
  nodeBlocks,
  type Overlap,
  overlapsOf,
  restOf,
  type SubnetUsage,
  taskInTheWay,
  tasksInNetwork,
  WAITING_MESSAGE,
  type Writes,
} from './allocator/index.ts';
export { controlError } from './errors.ts';
export { type Brake, staysUntil } from './eviction-pause/index.ts';
export { createLoops, serviceLoops } from './loops.ts';
export {
  concernsMembers,
  demotion,
  demotionConditions,
  type LogMembers,
  type MemberChange,
  type MemberPlan,
  nodeRemoval,
  planMembers,
} from './members/index.ts';
export type { Loop, LoopContext, Quarantined } from './runtime/loop.ts';
export { takenBack } from './runtime/reverted-changes.ts';
export { type Steps, takeAll } from './runtime/steps.ts';
export { explainNode, type NodeAnswer } from './scheduler/index.ts';
export { type AttachmentRequest, attach, describe, detach, refuseUnattachable } from './tasks/index.ts';
export { isDirty } from './update/index.ts';
