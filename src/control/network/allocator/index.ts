/**
 * The allocator assigns cluster-wide resources to networks, services, tasks and nodes: subnets, VXLAN IDs, VIPs,
 * published ports and IP addresses. A task stays in state `new`, with the reason in its status, until it has everything
 * it needs. It then becomes `pending`.
 *
 * - Every address, port, subnet and VXLAN ID has one owner.
 * - A released address can be reused after a cooldown, and a VXLAN ID after the last task of its network has stopped.
 *   Ports have no cooldown, so a recreated service gets its port immediately.
 * - The store is the only record of allocations. A new leader loads all of them before it allocates anything.
 */

export { cooldownWrites, type Writes } from './address-cooldown.ts';
export { allocateLoop } from './allocator.ts';
export {
  addressUsage,
  addressWarning,
  missingIngressAddress,
  NEARLY_FULL,
  networksOfService,
  serviceAddressWarnings,
} from './capacity.ts';
export { networkExhaustedReason, WAITING_MESSAGE } from './messages.ts';
export { freesAddressForTask } from './node-reserve.ts';
export { describeOverlaps, newOverlaps } from './overlap.ts';
export { findOverlappingBlock, nodeBlocks } from './subnet-choice.ts';
export { taskCooldownEnd } from './task-addresses.ts';
export { findBlockingTask, networkUsage, standaloneAttachments, tasksInNetwork } from './usage.ts';
export { networkRemoval } from './vxlan-cooldown.ts';
